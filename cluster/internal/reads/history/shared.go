package history

import (
	"context"
	"slices"
	"sync"
	"time"
	"weak"
)

// Readers share rebuilt trees and large segments through weak pointers, so sharing keeps nothing alive
// and needs no limit. Each reader reserves all of what it uses, because it may be the last to hold it.

const (
	// minSharedBytes is the size below which sharing saves too little.
	minSharedBytes = 64 << 10
	// maxShared bounds the time of a search.
	maxShared = 256
	// turnTimeout is how long a reader waits for others that may build what it needs. They may be
	// waiting for a peer, or for memory that this reader holds.
	turnTimeout = 2 * time.Second
)

// shared finds the values that readers have built, until those are garbage collected.
type shared[T any] struct {
	mu      sync.Mutex
	entries []sharedEntry[T]
}

// sharedEntry describes a value, because a weak pointer that is read survives another collection.
type sharedEntry[T any] struct {
	key string
	// The value is of use for the revisions from first to last.
	first, last uint64
	bytes       int64
	value       weak.Pointer[T]
}

func (s *shared[T]) add(key string, first, last uint64, bytes int64, value *T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, func(e sharedEntry[T]) bool { return e.key == key && e.first == first && e.last == last })
	s.entries = slices.Delete(s.entries, 0, max(len(s.entries)+1-maxShared, 0))
	s.entries = append(s.entries, sharedEntry[T]{key, first, last, bytes, weak.Make(value)})
}

// find returns the value for a revision that has the lowest last revision, and its size, or nil.
func (s *shared[T]) find(key string, revision uint64) (*T, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		best := -1
		for i, e := range s.entries {
			if e.first <= revision && revision <= e.last && e.key == key && (best < 0 || e.last < s.entries[best].last) {
				best = i
			}
		}
		if best < 0 {
			return nil, 0
		}
		if value := s.entries[best].value.Value(); value != nil {
			return value, s.entries[best].bytes
		}
		s.entries = slices.Delete(s.entries, best, best+1)
	}
}

// claim is like find, and reserves the value's size. It does not hold the value while it waits.
func (s *shared[T]) claim(ctx context.Context, key string, revision uint64, memory *Reservation) (*T, error) {
	for {
		value, bytes := s.find(key, revision)
		if memory.covers(bytes) {
			return value, nil
		}
		if err := memory.Grow(ctx, bytes); err != nil {
			return nil, err
		}
	}
}

// turns lets one reader at a time do the work for a key, so that the next can use its result.
type turns[K comparable] struct {
	mu     sync.Mutex
	queues map[K]*turnQueue
}

type turnQueue struct {
	token   chan struct{}
	readers int
}

// take waits for the caller's turn, for turnTimeout, or until ctx is done. The caller must call end,
// which is idempotent.
func (t *turns[K]) take(ctx context.Context, key K) (end func()) {
	t.mu.Lock()
	if t.queues == nil {
		t.queues = make(map[K]*turnQueue)
	}
	q := t.queues[key]
	if q == nil {
		q = &turnQueue{token: make(chan struct{}, 1)}
		t.queues[key] = q
	}
	q.readers++
	t.mu.Unlock()
	timer, taken := time.NewTimer(turnTimeout), false
	defer timer.Stop()
	select {
	case q.token <- struct{}{}:
		taken = true
	case <-timer.C:
	case <-ctx.Done():
	}
	return sync.OnceFunc(func() {
		if taken {
			<-q.token
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if q.readers--; q.readers == 0 {
			delete(t.queues, key)
		}
	})
}
