package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/fsm"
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

// TestDeposedLeaderWithSlowDiskDoesNotSpin checks that clockLoop does not spin when
// Raft knows the new leader, but reports the loss of leadership only after a slow disk write.
func TestDeposedLeaderWithSlowDiskDoesNotSpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{cfg: Config{ID: "a"}, leadership: newLeadership(nil, nil, hclog.NewNullLogger())}
		n.applied = applied.NewPublisher(fsm.New(nil).State(), 0)
		n.leadership.mu.leader, n.leadership.mu.established = "b", establishedTerm{term: 1}
		ctx, end := context.WithCancel(t.Context())
		defer end()
		turns := &rounds{Context: ctx, end: end}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			n.clockLoop(turns)
		}()
		synctest.Wait()
		if got := turns.asked.Load(); got > tooManyRounds {
			t.Fatal("the clock goes round in circles")
		}
		n.leadership.clearEstablished()
		end()
		<-ended
	})
}
