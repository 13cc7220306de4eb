package leadership_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peertest"
)

func TestLeadershipIsEstablishedByABarrierOfItsOwnTerm(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(*peertest.Node)
		barrier   error
		term      uint64
		want      error
	}{
		{"barrier succeeds", func(*peertest.Node) {}, nil, 1, nil},
		{"barrier fails", func(*peertest.Node) {}, raft.ErrLeadershipLost, 0, context.DeadlineExceeded},
		{"term has changed", func(n *peertest.Node) { n.Term.Add(1) }, nil, 0, context.DeadlineExceeded},
		{"deposed", func(n *peertest.Node) { n.Elect("b") }, nil, 0, raft.ErrNotLeader},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, barrier := peertest.New(t, "a"), make(chan error)
			n.BeforeBarrier = func() error { return <-barrier }
			n.Elect("a")
			if _, term, _ := n.Leaders.Leader(); term != 0 {
				t.Errorf("%s: established before the barrier", c.name)
			}
			c.meanwhile(n)
			barrier <- c.barrier
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := n.Leaders.AwaitEstablished(ctx)
			if _, own, _ := n.Leaders.Current(); err != c.want || own.Term != c.term {
				t.Errorf("%s: established %+v, error %v", c.name, own, err)
			}
		})
	}
}

func TestLeaderWorkEndsWithEachLeadership(t *testing.T) {
	for name, loop := range map[string]func(*peertest.Node, context.Context, func(context.Context)){
		"WhileLeading": func(n *peertest.Node, ctx context.Context, f func(context.Context)) { n.Leaders.WhileLeading(ctx, f) },
		"Every": func(n *peertest.Node, ctx context.Context, f func(context.Context)) {
			n.Leaders.Every(ctx, time.Second, f)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a")
			var running atomic.Uint64 // the term in which the current work began
			n.Tasks.Go(func(ctx context.Context) {
				loop(n, ctx, func(ctx context.Context) { running.Store(n.CurrentTerm()); <-ctx.Done(); running.Store(0) })
			})
			for i, step := range []struct {
				do   func()
				want uint64
			}{
				{func() { n.Elect("b") }, 0},
				{func() { n.Elect("a") }, 2},
				{func() { n.Elect("a") }, 3}, // re-elected before the loss was noticed
				{func() { n.NewerTerms <- 3 }, 3},
				{func() { n.NewerTerms <- 4 }, 0},
				{func() { n.Elect("a") }, 4},
				{func() { n.Elect("") }, 0},
			} {
				step.do()
				if time.Sleep(2 * time.Second); running.Load() != step.want {
					t.Errorf("%s, step %d: the work of term %d runs, want %d", name, i, running.Load(), step.want)
				}
			}
		})
	}
}

func TestRetryBacksOffUntilTheLeaderChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := peertest.New(t, "a")
		if _, err := n.Leaders.AwaitBriefly(t.Context()); !errors.Is(err, errs.ErrNoLeader) || n.Leaders.Leaderless() != peertest.LeaderWait {
			t.Errorf("AwaitBriefly = %v after %v", err, n.Leaders.Leaderless())
		}
		n.Elect("b")
		time.AfterFunc(600*time.Millisecond, func() { n.Elect("c") })
		var attempts []int64
		began := time.Now()
		err := n.Leaders.Retry(t.Context(), func(leader string) bool {
			attempts = append(attempts, time.Since(began).Milliseconds())
			return leader == "c"
		})
		if want := []int64{0, 5, 15, 35, 75, 155, 315, 565, 600}; err != nil || !slices.Equal(attempts, want) {
			t.Errorf("attempts at %v ms, want %v; error %v", attempts, want, err)
		}
		ctx, cancel := n.Leaders.WhileLeader(t.Context(), "b")
		defer cancel()
		if ctx.Err() == nil {
			t.Error("a request to the former leader is not canceled")
		}
	})
}
