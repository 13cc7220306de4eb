package account

import (
	"runtime"
	"runtime/metrics"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// heapWatch corrects the estimates by the real heap, which is known after each garbage collection.
//
// The embedding service can grow the heap at any time, but the account can only respond by shedding a
// job or by refusing one. Run therefore polls only while there is a job to shed or the account is in
// use, and the first call after a pause reads the heap itself. Either way, no decision rests on a
// reading older than checkInterval.
//
// A runtime cleanup could report collections without polling, but it cannot wake a node that runs
// under testing/synctest.
type heapWatch struct {
	// limit is MonitorOptions.HeapLimit.
	limit int64
	read  func() (live int64, collections uint64)
	// paused reports that Run may not read the heap again unless it is woken.
	paused bool
	readAt time.Time

	// These are from the last collection, which ended no earlier than at.
	collections uint64
	at          time.Time
	refused     uint64
	// unaccounted is the part of the live heap that the account does not explain: the state, the
	// caches, the rest of the process, and whatever the estimates have missed.
	unaccounted int64
	// room is what the limit leaves for work, or noHeapLimit.
	room int64
}

// noHeapLimit exceeds any capacity, and does not overflow in a sum.
const noHeapLimit = 1 << 62

// staleHeap is the age from which a measurement is not trusted to refuse work.
const staleHeap = 5 * time.Second

// lock locks the account for a caller other than Run, and ends a pause of the heap watch.
func (a *Account) lock() {
	a.mu.Lock()
	if a.mu.heap.paused {
		a.mu.heap.paused = false
		a.updateCapacity()
		lifecycle.Wake(a.wake)
	}
}

// resumeHeapWatch begins a round of Run. It collects garbage if a stale measurement has refused work,
// because a node that refuses work allocates too little to start a collection.
func (a *Account) resumeHeapWatch(limit int64) {
	a.mu.Lock()
	a.mu.heap.limit, a.mu.heap.paused = limit, false
	stale := limit > 0 && a.refusedSinceCollection() && time.Since(a.mu.heap.at) >= staleHeap
	a.mu.Unlock()
	if stale {
		runtime.GC()
	}
}

func (a *Account) refusedSinceCollection() bool { return a.mu.rejected+a.mu.shed > a.mu.heap.refused }

// updateCapacity derives the capacity from the ceiling and the heap. mu must be held.
func (a *Account) updateCapacity() {
	if h := &a.mu.heap; h.limit > 0 {
		if live, collections := h.read(); collections != h.collections {
			h.collections, h.at, h.refused = collections, h.readAt, a.mu.rejected+a.mu.shed
			h.unaccounted = max(live-(a.mu.used.Total()-a.mu.promised), 0)
		}
		h.readAt = time.Now()
		h.room = h.limit - h.unaccounted - a.buffered()
	}
	a.setCapacity()
}

// setCapacity is like updateCapacity, but does not read the heap. Promises take none of the heap's room.
func (a *Account) setCapacity() {
	byBudget := max(a.mu.ceiling, a.leastCapacity(a.mu.pinned.total))
	byHeap := max(a.mu.heap.room, a.leastCapacity(a.mu.pinned.inHeap)) + a.mu.promised
	a.mu.capacity = min(byBudget, byHeap)
}

// setPromised sets the part of what j holds that is only promised. mu must be held.
func (a *Account) setPromised(j *Job, bytes int64) {
	if bytes != j.promised && !j.ended {
		a.mu.promised += bytes - j.promised
		j.promised = bytes
		a.setCapacity()
	}
}

func readHeap() (live int64, collections uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()), samples[1].Value.Uint64()
}
