package queuelayout

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/tree"
)

// Directory lists the workers of all queues outside the tree, by the text of their paths. See presence.Directory for the methods.
type Directory interface {
	Add(queue string, count int, ttl time.Duration) (remove func(context.Context))
	Counts(queue string) map[string]int
	Version() uint64
	Supported() context.Context
}

// Worker says how many jobs a node runs at a time.
type Worker struct {
	Node  string
	Count int
}

// Value returns the stored form of w.
func (w Worker) Value() tree.Value { return tree.StringValue(strconv.Itoa(w.Count) + "|" + w.Node) }

// WorkersOf returns the workers of a queue with one element for each node, ordered by node. listed is the result
// of Directory.Counts, and the queue's entries add the other nodes.
func WorkersOf(queue tree.Item, listed map[string]int) (workers []Worker) {
	counts := map[string]int{}
	for _, entry := range At(queue, Workers).Children() {
		digits, node, _ := strings.Cut(entry.Value().Str(), "|")
		if count, err := strconv.ParseUint(digits, 10, 16); err == nil && count > 0 {
			counts[node] += int(count)
		}
	}
	maps.Copy(counts, listed)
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
