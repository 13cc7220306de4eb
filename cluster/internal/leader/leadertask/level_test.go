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
	"example.com/gstate/fsm"
)

func TestLevelRisesToWhatEveryMemberSupports(t *testing.T) {
	const down = 99
	for _, c := range []struct {
		name       string
		levels     map[string]uint64
		from, want fsm.Level
		// wait is how long a write that needs level 3 waits.
		wait time.Duration
	}{
		{"all upgraded", map[string]uint64{"a": 3, "b": 3, "c": 4}, 1, 3, 0},
		{"older member", map[string]uint64{"a": 3, "b": 2, "c": 3}, 1, 2, 0},
		{"unreachable member", map[string]uint64{"a": 3, "b": down, "c": 3}, 1, 1, peertest.LeaderWait},
		{"unreachable and older members", map[string]uint64{"a": 3, "b": down, "c": 2}, 1, 1, 0},
		{"new, unreachable member", map[string]uint64{"a": 3, "b": down, "c": 3}, 0, 3, 0},
		{"new, unreachable and older members", map[string]uint64{"a": 3, "b": down, "c": 2}, 0, 2, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a", "a", "b", "c")
			var upgraded atomic.Bool
			n.Script[peer.KindLevel] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if upgraded.Load() {
					return peer.EncodeNumbers(3), nil
				} else if c.levels[id] == down {
					return nil, syscall.ECONNREFUSED
				}
				return peer.EncodeNumbers(c.levels[id]), nil
			}
			r := leadertask.NewRaiser(n.Env, 3)
			r.Propose, r.CatchUp = n.Propose, func(context.Context) error { return nil }
			if r.AwaitFirstRaise(t.Context()) {
				t.Errorf("%s: the first write may be proposed before the leadership is known", c.name)
			}
			n.Elect("a")
			if c.from > 0 {
				if _, err := n.Propose(t.Context(), [][]byte{fsm.EncodeRaise(c.from)}); err != nil {
					t.Fatal(err)
				}
			}
			if n.Tasks.Go(r.Run); c.from > 0 {
				synctest.Wait()
			}
			if !r.AwaitFirstRaise(t.Context()) || n.Applied.State().Level != c.want {
				t.Errorf("%s: the first write sees level %d, want %d", c.name, n.Applied.State().Level, c.want)
			}
			began := time.Now()
			if err := r.Await(t.Context(), 3); errors.Is(err, errs.ErrLevel) != (c.want < 3) || time.Since(began) != c.wait {
				t.Errorf("%s: Await = %v after %v", c.name, err, time.Since(began))
			}
			upgraded.Store(true)
			if err := r.Await(t.Context(), 3); err != nil {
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
			return peer.EncodeNumbers(3), nil
		}
		r := leadertask.NewRaiser(n.Env, 3)
		r.Propose = n.Propose
		n.Elect("a")
		n.Tasks.Go(r.Run)
		if !r.AwaitFirstRaise(t.Context()) || n.Applied.Level() != 3 || time.Since(began) < time.Second {
			t.Errorf("the first write sees level %d after %v, want 3 once a quorum responds", n.Applied.Level(), time.Since(began))
		}
	})
}
