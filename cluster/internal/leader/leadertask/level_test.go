package leadertask_test

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/fsm/protocol"
)

func TestLevelRisesToWhatEveryMemberSupports(t *testing.T) {
	const down = 99
	for _, c := range []struct {
		name       string
		levels     map[string]uint64
		from, want protocol.Level
		// refused makes Raiser.Check fail.
		refused bool
		// wait is how long a write that needs level 9 waits, and err its error.
		wait time.Duration
		err  error
	}{
		{"all upgraded", map[string]uint64{"a": 9, "b": 9, "c": 10}, 7, 9, false, 0, nil},
		{"older member", map[string]uint64{"a": 9, "b": 8, "c": 9}, 7, 8, false, 0, errs.ErrLevel},
		{"unreachable member", map[string]uint64{"a": 9, "b": down, "c": 9}, 7, 7, false, peertest.LeaderWait, errs.ErrLevel},
		{"unreachable and older members", map[string]uint64{"a": 9, "b": down, "c": 8}, 7, 7, false, 0, errs.ErrLevel},
		{"refused", map[string]uint64{"a": 9, "b": 9, "c": 9}, 8, 8, true, 0, errs.ErrLevel},
		{"new, unreachable member", map[string]uint64{"a": 9, "b": down, "c": 9}, 0, 9, false, 0, nil},
		{"new, unreachable and older members", map[string]uint64{"a": 9, "b": down, "c": 8}, 0, 8, false, 0, errs.ErrLevel},
		{"old, all upgraded", map[string]uint64{"a": 9, "b": 9, "c": 9}, 2, 9, false, 0, nil},
		{"old, unreachable member", map[string]uint64{"a": 9, "b": down, "c": 9}, 2, 7, false, peertest.LeaderWait, errs.ErrLevel},
		{"old, refused", map[string]uint64{"a": 9, "b": 9, "c": 9}, 2, 7, true, 0, errs.ErrLevel},
		{"old, member that is too old", map[string]uint64{"a": 9, "b": 6, "c": 9}, 2, 2, false, peertest.LeaderWait, errs.ErrNotReady},
		{"new, member that is too old", map[string]uint64{"a": 9, "b": 6, "c": 9}, 0, 0, false, peertest.LeaderWait, errs.ErrNotReady},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a", "a", "b", "c")
			var upgraded atomic.Bool
			n.Script[peer.KindLevel] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if upgraded.Load() {
					return peer.EncodeNumbers(9), nil
				} else if c.levels[id] == down {
					return nil, syscall.ECONNREFUSED
				}
				return peer.EncodeNumbers(c.levels[id]), nil
			}
			r := leadertask.NewRaiser(n.Env, 9)
			r.Propose, r.CatchUp = n.Propose, func(context.Context) error { return nil }
			r.Check = func(context.Context) error {
				if c.refused && !upgraded.Load() {
					return errors.New("too little memory")
				}
				return nil
			}
			if r.AdmitProposal(t.Context()) {
				t.Errorf("%s: the first write may be proposed before the leadership is known", c.name)
			}
			n.Elect("a")
			if c.from > 0 {
				if _, err := n.Propose(t.Context(), [][]byte{protocol.EncodeRaise(c.from)}); err != nil {
					t.Fatal(err)
				}
			}
			n.Tasks.Go(r.Report)
			if n.Tasks.Go(r.Run); c.from > 0 {
				synctest.Wait()
			}
			if r.AdmitProposal(t.Context()) != (c.want >= protocol.MinLevel) || n.Applied.State().Level != c.want {
				t.Errorf("%s: the first write sees level %d, want %d", c.name, n.Applied.State().Level, c.want)
			}
			_ = n.Applied.AwaitIndex(t.Context(), n.Applied.State().Index) // the node has caught up
			began := time.Now()
			if err := r.Await(t.Context(), 9); !errors.Is(err, c.err) || time.Since(began) != c.wait {
				t.Errorf("%s: Await = %v after %v", c.name, err, time.Since(began))
			}
			upgraded.Store(true)
			if err := r.Await(t.Context(), 9); err != nil {
				t.Errorf("%s: Await after the upgrade = %v", c.name, err)
			}
		})
	}
}

func TestFirstWriteOutlastsAFailedPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, began := peertest.New(t, "a", "a", "b", "c"), time.Now()
		n.Script[peer.KindLevel] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
			if id == "c" || id == "b" && time.Since(began) < time.Second {
				return nil, syscall.ECONNREFUSED
			}
			return peer.EncodeNumbers(9), nil
		}
		r := leadertask.NewRaiser(n.Env, 9)
		r.Propose = n.Propose
		n.Elect("a")
		n.Tasks.Go(r.Run)
		if !r.AdmitProposal(t.Context()) || n.Applied.Level() != 9 || time.Since(began) < time.Second {
			t.Errorf("the first write sees level %d after %v, want 9 once a quorum responds", n.Applied.Level(), time.Since(began))
		}
	})
}
