// Package lifecycle owns a node's goroutines, records the error that stops it, and has
// the small primitives with which its components wait.
package lifecycle

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/internal/ctxutil"
)

// Group tracks the goroutines of a node from its start to its shutdown.
type Group struct {
	// Subject is what the log calls the node. It may be changed before the group is used.
	Subject string
	// FlushLog is called after the last line of Stop. It may be changed before the group is used.
	FlushLog func()

	// ctx is canceled with cause ErrClosed when the node starts to stop.
	ctx      context.Context
	cancel   context.CancelCauseFunc
	log      hclog.Logger
	teardown func() error
	done     chan struct{}

	wg sync.WaitGroup
	// raftWaiters tracks the goroutines that wait for Raft futures.
	raftWaiters sync.WaitGroup
	// failing tracks the call of Fail that logs, whose line must precede those of Stop.
	failing sync.WaitGroup

	mu struct {
		sync.Mutex
		// started is set by MarkStarted. Until then, the caller cleans up after a failure.
		started bool
		// stopping is set once no more goroutines may be started.
		stopping bool
		err      error
	}
}

// NewGroup returns a group whose Stop calls teardown once, after it has canceled the
// group's context. teardown must call Wait.
func NewGroup(log hclog.Logger, teardown func() error) *Group {
	g := &Group{Subject: "member", FlushLog: func() {}, log: log, teardown: teardown, done: make(chan struct{})}
	g.ctx, g.cancel = context.WithCancelCause(context.Background())
	return g
}

// Context returns the context that is canceled, with cause ErrClosed, when the node stops.
func (g *Group) Context() context.Context { return g.ctx }

// Bind returns a context that is also canceled, with cause ErrClosed, when the node stops.
func (g *Group) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	return ctxutil.Merge(ctx, g.ctx)
}

// Go runs f on a goroutine that Wait waits for. f must return when its context is done. If
// the node is stopping, Go returns false without running f.
func (g *Group) Go(f func(ctx context.Context)) bool { return g.spawn(&g.wg, f) }

// GoOnRaft is like Go for a function that waits for Raft futures. The node waits for those
// before it shuts Raft down, because a future that is pending then never completes.
func (g *Group) GoOnRaft(f func(ctx context.Context)) bool { return g.spawn(&g.raftWaiters, f) }

func (g *Group) spawn(wg *sync.WaitGroup, f func(ctx context.Context)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.stopping {
		wg.Go(func() { f(g.ctx) })
	}
	return !g.mu.stopping
}

// Wait waits for the goroutines started by Go.
func (g *Group) Wait() { g.wg.Wait() }

// WaitOnRaft waits for the goroutines started by GoOnRaft.
func (g *Group) WaitOnRaft() { g.raftWaiters.Wait() }

// MarkStarted lets Fail stop the node from now on, and stops it if it has already failed.
func (g *Group) MarkStarted() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.started = true; g.mu.err != nil {
		go g.Stop()
	}
}

// Fail stops the node after a fatal error. It does not block. Only the first error counts.
func (g *Group) Fail(cause error) {
	g.mu.Lock()
	if g.mu.stopping || g.mu.err != nil {
		g.mu.Unlock()
		return
	}
	g.mu.err = cause
	started := g.mu.started
	g.failing.Add(1)
	g.mu.Unlock()
	g.log.Error(g.Subject+" is stopping after a fatal error", "error", cause)
	g.failing.Done()
	if started {
		go g.Stop() // Done signals completion
	}
}

// Err returns the error given to Fail, or nil.
func (g *Group) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.err
}

// Done returns a channel that is closed when Stop has finished.
func (g *Group) Done() <-chan struct{} { return g.done }

// Stop tears the node down once. Every call blocks until that is complete. The first call
// returns the error of the teardown, and logs it if the node had started.
func (g *Group) Stop() (err error) {
	g.mu.Lock()
	first, started := !g.mu.stopping, g.mu.started
	g.mu.stopping = true
	g.mu.Unlock()
	if first {
		g.failing.Wait()
		g.cancel(errs.ErrClosed)
		if err = g.teardown(); started {
			if err != nil {
				g.log.Error(g.Subject+" did not stop cleanly", "error", err)
			}
			g.log.Info(g.Subject + " stopped")
		}
		g.FlushLog() // the program may exit as soon as the node is done
		close(g.done)
	}
	<-g.done
	return err
}

// Signal broadcasts the next change of a value. It must be guarded by the same mutex as the value,
// so that a goroutine that reads the value and calls Wait under the lock misses no change.
type Signal struct {
	// next is closed by Fire. It is nil while there are no waiters.
	next chan struct{}
}

// Wait returns a channel that is closed at the next change.
func (s *Signal) Wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Fire wakes all waiters. It does nothing if there are none.
func (s *Signal) Fire() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Wake sends on a channel of capacity 1, unless a value is waiting there.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// UntilTick returns the time from now to the next multiple of interval on the wall clock. The result
// is positive and at most interval, however that clock is set. Periodic checks wait for it so that
// they run together: waking an idle process costs more than any of them.
func UntilTick(interval time.Duration) time.Duration {
	now := time.Now()
	return interval - now.Sub(now.Truncate(interval))
}

// AwaitTick sleeps for [UntilTick]. It returns false if ctx is done.
func AwaitTick(ctx context.Context, interval time.Duration) bool {
	return ctxutil.Sleep(ctx, UntilTick(interval))
}
