package web

import (
	"context"
	"runtime"
	"sync"
	"time"
)

const (
	// openingTurns is how many watches may begin to open in one pass of Go's run queue.
	openingTurns = 4
	// longestTurn keeps admitting watches when the service itself has filled that queue.
	longestTurn = 10 * time.Millisecond
)

// openings admits a few watches at a time. Thousands of clients return together when a node fails, and
// would otherwise fill the run queue, in which Raft's messages wait too.
//
// A turn ends when the goroutines that were runnable at its start have run. An opening that waits for
// something else therefore holds up no other, and a process with spare CPU time admits all at once.
type openings chan struct{}

func newOpenings() openings { return make(openings, openingTurns) }

// admit waits for a turn, in the order of arrival. It fails only if it has to wait, and ctx ends first.
func (o openings) admit(ctx context.Context) error {
	select {
	case o <- struct{}{}:
	default:
		if err := semaphore(o).acquire(ctx); err != nil {
			return err
		}
	}
	end := sync.OnceFunc(semaphore(o).release)
	limit := time.AfterFunc(longestTurn, end)
	go func() { // it waits for nothing but a CPU
		runtime.Gosched()
		limit.Stop()
		end()
	}()
	return nil
}
