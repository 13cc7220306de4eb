package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// One insert in duplicateEvery is a deliberate duplicate.
	duplicateEvery = 10
	// rememberedInserts is the number of acknowledged inserts kept for duplicates. It is enough to
	// reach back over several faults.
	rememberedInserts = 1000
	// setSize is the number of items per set. One operation in readSetEvery reads the whole current
	// set.
	setSize      = 300
	readSetEvery = 40
)

// Inserts inserts unique items through all nodes, and sometimes inserts an existing one again.
// Create one with NewInserts.
type Inserts struct {
	mu struct {
		sync.Mutex
		// made counts the items so far, and names the next one.
		made int
		// kept holds the newest acknowledged items, and acknowledged counts all.
		kept         []string
		acknowledged int
	}
}

// NewInserts returns the workload.
func NewInserts() *Inserts { return new(Inserts) }

func (w *Inserts) Name() string { return "inserts" }

// Needs returns the code for a duplicate.
func (w *Inserts) Needs() []string { return []string{history.Exists} }

// Next returns an insert of a new or an acknowledged item, or a read of the current set.
func (w *Inserts) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Inserts) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	request := history.Request{Workload: w.Name(), Function: history.Insert, Node: node}
	if subset.Choose(random, "read", 1, readSetEvery-1) == 0 {
		request.Function, request.Item, request.Linearizable = history.Get, w.setLocked(), true
		return request
	}
	if len(w.mu.kept) > 0 && subset.Choose(random, "duplicate", 1, duplicateEvery-1) == 0 {
		request.Item = w.mu.kept[random.IntN(len(w.mu.kept))]
		return request
	}
	request.Item = fmt.Sprintf("%s/s%d", w.setLocked(), w.mu.made)
	w.mu.made++
	return request
}

// setLocked returns the set for new items. Sets are small to keep reads cheap.
func (w *Inserts) setLocked() string { return fmt.Sprintf("set%d", w.mu.made/setSize) }

// Run performs the insert and remembers the item if it was acknowledged.
func (w *Inserts) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	if kind == history.OK && request.Function == history.Insert {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.mu.kept) < rememberedInserts {
			w.mu.kept = append(w.mu.kept, request.Item)
		} else {
			w.mu.kept[w.mu.acknowledged%rememberedInserts] = request.Item // replaces the oldest
		}
		w.mu.acknowledged++
	}
	return kind, answer
}

// Check reports lost, duplicated and unexpected items, and incomplete reads of sets.
func (w *Inserts) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	_, findings := checker.Set(calls, dumps)
	inserts := slices.DeleteFunc(slices.Clone(calls), func(c history.Call) bool { return c.Function != history.Insert })
	return slices.Concat(findings, checker.Inserts(inserts, dumps), checker.Items(inserts, dumps))
}
