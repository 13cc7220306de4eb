package queuelayout

import (
	"context"
	"maps"
	"slices"
	"time"

	"example.com/gstate/tree"
)

// Directory lists the workers of all queues outside the tree, by the text of their paths. See presence.Directory for the methods.
type Directory interface {
	Add(queue string, count int, ttl time.Duration) (remove func(context.Context))
	Counts(queue string) map[string]int
	Version() uint64
}

// Worker says how many jobs a node runs at a time.
type Worker struct {
	Node  string
	Count int
}

// WorkersOf converts a result of Directory.Counts to one element for each node, ordered by node.
func WorkersOf(counts map[string]int) (workers []Worker) {
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		workers = append(workers, Worker{node, counts[node]})
	}
	return workers
}

// Listed returns the number of workers by node that the directory has for the queue at path.
func (h *Host[Op]) Listed(path tree.Path) map[string]int {
	if h.Workers == nil {
		return nil
	}
	return h.Workers.Counts(path.String())
}
