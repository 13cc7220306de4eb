package account

import (
	"cmp"
	"runtime"
	"runtime/metrics"
	"slices"
	"time"
	"weak"

	"example.com/gstate/tree"
)

// oldTrees measures what kept trees cost. Each is charged for what the next newer one does not
// share, so that memory common to several counts once.
type oldTrees struct {
	// known has the trees of the last round. It must not keep them alive.
	known map[weak.Pointer[tree.Tree]]treeCost
	// next is the earliest time for more measurements, which may take a tenth of one CPU.
	next time.Time
}

// treeCost is the memory of a tree that another, the successor, does not share.
type treeCost struct {
	successor weak.Pointer[tree.Tree]
	bytes     int64
}

// measure returns the cost of each kept tree, and whether some are yet to be measured. It skips
// a tree in the first round, after which most readers have finished.
func (o *oldTrees) measure(kept []*tree.Tree, current *tree.Tree) (costs map[*tree.Tree]int64, pending bool) {
	slices.SortFunc(kept, func(a, b *tree.Tree) int { return cmp.Compare(b.Revision(), a.Revision()) })
	began, before, successor := time.Now(), o.known, current
	costs, o.known = make(map[*tree.Tree]int64), make(map[weak.Pointer[tree.Tree]]treeCost)
	for _, t := range kept {
		cost, seen := before[weak.Make(t)]
		switch {
		case t.Revision() >= current.Revision() || cost.successor == weak.Make(successor):
		case !seen || began.Before(o.next):
			pending = true
		default:
			cost = treeCost{weak.Make(successor), t.MemoryNotIn(successor)}
		}
		if o.known[weak.Make(t)] = cost; cost.bytes > 0 {
			costs[t], successor = cost.bytes, t
		}
	}
	if !began.Before(o.next) {
		o.next = began.Add(10 * time.Since(began))
	}
	return costs, pending
}

// heapWatch corrects the estimates by the real heap, which is known after each garbage collection.
type heapWatch struct {
	read func() (live int64, collections uint64)
	// These are from the last collection.
	collections uint64
	at          time.Time
	bytes       int64
	refused     uint64
}

// staleHeap is the age from which a measurement is not trusted to refuse work.
const staleHeap = 5 * time.Second

// unaccounted returns the part of the live heap that the account does not explain: the state, the
// caches, the rest of the process, and whatever the estimates have missed.
func (h *heapWatch) unaccounted(account Stats) int64 {
	refused := account.Rejected + account.Shed
	if refused > h.refused && time.Since(h.at) >= staleHeap {
		runtime.GC() // a node that refuses work allocates too little to start a collection
	}
	if live, collections := h.read(); collections != h.collections {
		h.collections, h.at, h.bytes, h.refused = collections, time.Now(), max(live-account.Used.Total(), 0), refused
	}
	return h.bytes
}

func readHeap() (live int64, collections uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()), samples[1].Value.Uint64()
}
