package readindex

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/errs"
)

// rounds finds the read index for all waiting readers on this node in one
// round. A reader joins only a round that starts after its arrival, because an
// earlier round could miss writes acknowledged since.
type rounds struct {
	// ask runs one round. It blocks until it has a read index or ctx is done.
	ask func(ctx context.Context) (uint64, error)
	// start runs a function on a goroutine that the node owns, with the node's context.
	start func(func(ctx context.Context)) bool
	// confirmed is the newest confirmation, nil before the first.
	confirmed atomic.Pointer[confirmation]

	mu struct {
		sync.Mutex
		// next is the round that has not started yet, or nil if no reader waits.
		next *round
		// asking reports that a round is in progress.
		asking bool
	}
}

// confirmation records that index covers every write acknowledged before at, on
// this process's monotonic clock.
type confirmation struct {
	at    time.Time
	index uint64
}

// round is one read index request, shared by any number of readers.
type round struct {
	// done is closed when index and err are set.
	done  chan struct{}
	index uint64
	err   error
	// readers counts the readers that have joined and not yet returned.
	readers sync.WaitGroup
}

// await returns the index of a round that began after the call.
func (r *rounds) await(ctx context.Context) (uint64, error) {
	next := r.join()
	if next == nil {
		return 0, errs.ErrClosed
	}
	defer next.readers.Done()
	select {
	case <-next.done:
		return next.index, next.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// join returns the next round, and starts it if none is in progress. It returns nil if the node has
// stopped.
func (r *rounds) join() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.asking = r.mu.asking || r.start(r.run); !r.mu.asking {
		return nil
	}
	if r.mu.next == nil {
		r.mu.next = &round{done: make(chan struct{})}
	}
	r.mu.next.readers.Add(1)
	return r.mu.next
}

// run runs rounds while there are readers. It lets all readers of a round run
// before it starts the next, so that they can share that one too.
func (r *rounds) run(ctx context.Context) {
	for current := r.take(); current != nil; current = r.take() {
		began := time.Now()
		current.index, current.err = r.ask(ctx)
		if current.err == nil {
			r.confirmed.Store(&confirmation{at: began, index: current.index})
		}
		close(current.done)
		current.readers.Wait()
	}
}

// take starts the next round, or returns nil if no reader is waiting.
func (r *rounds) take() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.mu.next
	r.mu.next, r.mu.asking = nil, next != nil
	return next
}
