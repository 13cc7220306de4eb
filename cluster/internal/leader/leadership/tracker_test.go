package leadership

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// rounds is a context that cancels itself after too many polls, to detect a busy loop.
type rounds struct {
	context.Context
	end   context.CancelFunc
	asked atomic.Int64
}

const tooManyRounds = 100

func (r *rounds) Err() error {
	if r.asked.Add(1) > tooManyRounds {
		r.end()
	}
	return r.Context.Err()
}

// TestDeposedLeaderWithSlowDiskDoesNotSpin checks that ClockLoop does not spin when
// Raft knows the new leader, but reports the loss of leadership only after a slow disk write.
func TestDeposedLeaderWithSlowDiskDoesNotSpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewTracker(Options{Self: "a"})
		l.mu.leader, l.mu.established = "b", Established{Term: 1}
		ctx, end := context.WithCancel(t.Context())
		defer end()
		turns := &rounds{Context: ctx, end: end}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			l.WhileLeading(turns, func(context.Context) { t.Error("a deposed leader ran the work of a leader") })
		}()
		synctest.Wait()
		if got := turns.asked.Load(); got > tooManyRounds {
			t.Fatal("WhileLeading spins")
		}
		l.clearEstablished()
		end()
		<-ended
	})
}
