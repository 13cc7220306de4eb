package recipe

import (
	"cmp"
	"container/list"
	"iter"
	"slices"
	"sync"

	"example.com/gstate/tree"
)

// localWaiters orders the callers that wait on one recipe value under one rule. Only the oldest needs to watch
// the queue, because whatever blocks that caller blocks the others too. The zero value is empty.
type localWaiters struct {
	mu sync.Mutex
	// waiters holds each *localWaiter, by ascending token.
	waiters list.List
	// listing has the children that the queue once had, oldest first, without some that are deleted since.
	listing []queueEntry
}

type localWaiter struct {
	token uint64
	// wake may be called more than once, because an older caller can join late.
	wake func()
}

// join adds a caller, and returns a channel that is closed once it is the oldest. The caller must call leave.
func (l *localWaiters) join(token uint64) (oldest <-chan struct{}, leave func()) {
	woken := make(chan struct{})
	l.mu.Lock()
	defer l.mu.Unlock()
	place := l.waiters.PushBack(&localWaiter{token, sync.OnceFunc(func() { close(woken) })})
	for place.Prev() != nil && place.Prev().Value.(*localWaiter).token > token {
		l.waiters.MoveBefore(place, place.Prev())
	}
	l.wakeOldest()
	return woken, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.waiters.Remove(place); l.waiters.Len() == 0 {
			l.listing = nil
		}
		l.wakeOldest()
	}
}

// wakeOldest requires l.mu.
func (l *localWaiters) wakeOldest() {
	if front := l.waiters.Front(); front != nil {
		front.Value.(*localWaiter).wake()
	}
}

// listedPerWaiter is the most entries for each local waiter that are worth sorting and keeping in memory.
const listedPerWaiter = 32

// candidates returns children of queue that include all those created before own, which must be in queue. One listing
// serves every caller that has joined by then, so the cost for each does not grow with the queue.
func (l *localWaiters) candidates(queue tree.Item, own queueEntry) iter.Seq2[string, tree.Item] {
	l.mu.Lock()
	defer l.mu.Unlock()
	byAge := func(a, b queueEntry) int { return cmp.Compare(a.created, b.created) }
	end, listed := slices.BinarySearchFunc(l.listing, own, byAge)
	if !listed {
		if queue.Len() > listedPerWaiter*(l.waiters.Len()-1) {
			return queue.Children()
		}
		l.listing = make([]queueEntry, 0, queue.Len())
		for key, child := range queue.Children() {
			l.listing = append(l.listing, queueEntry{key, child.Created()})
		}
		slices.SortFunc(l.listing, byAge)
		end, _ = slices.BinarySearchFunc(l.listing, own, byAge)
	}
	earlier := slices.DeleteFunc(slices.Clone(l.listing[:end]), func(e queueEntry) bool { return !e.isIn(queue) })
	l.listing = l.listing[end-len(earlier):]
	copy(l.listing, earlier)
	return func(yield func(string, tree.Item) bool) {
		for _, e := range earlier {
			if child, _ := queue.Child(e.key); !yield(e.key, child) {
				return
			}
		}
	}
}
