package outbox_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// router records the seconds at which commands are sent, and loses the first few.
type router struct {
	*peertest.Node
	began time.Time
	lost  int
	at    []int
}

func (r *router) Route(ctx context.Context, _ string, commands [][]byte) (propose.Result, error) {
	if r.at = append(r.at, int(time.Since(r.began).Seconds())); len(r.at) <= r.lost {
		return propose.Result{}, errors.New("lost")
	}
	return r.Propose(ctx, commands)
}

func (*router) AwaitApplied(context.Context, propose.Result) error { return nil }

// newKeepalive returns the keepalive of a session that has written an item with the given lifetime and a TTL of a minute.
func newKeepalive(t *testing.T, lifetime protocol.OperationKind, lost int) (*outbox.Keepalive, *router) {
	r := &router{Node: peertest.New(t, "a"), began: time.Now(), lost: lost}
	session := r.Write(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"x"}, Value: tree.IntValue(1)}, protocol.Operation{Kind: lifetime, Value: tree.IntValue(60_000)})
	return &outbox.Keepalive{Env: r.Env, Session: func() uint64 { return session }, Router: r}, r
}

func TestKeepalivesAreSentWhileTheSessionHasALease(t *testing.T) {
	for _, c := range []struct {
		lifetime protocol.OperationKind
		lost     int
		want     []int
	}{{protocol.OpExpire, 0, nil}, {protocol.OpEphemeral, 0, []int{0, 20, 40}}, {protocol.OpEphemeral, 2, []int{0, 3, 6, 20, 40}}} {
		synctest.Test(t, func(t *testing.T) {
			k, r := newKeepalive(t, c.lifetime, c.lost)
			r.Elect("b")
			r.Tasks.Go(k.Run)
			time.Sleep(50 * time.Second)
			if r.Tasks.Stop(); !slices.Equal(r.at, c.want) {
				t.Errorf("%v, %d lost: keepalives at %v s, want %v", c.lifetime, c.lost, r.at, c.want)
			}
		})
	}
}

func TestRevokeRetriesWhileThereIsALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, r := newKeepalive(t, protocol.OpEphemeral, 2)
		if err := k.Revoke(t.Context()); !errors.Is(err, errs.ErrNoLeader) {
			t.Errorf("Revoke without a leader = %v", err)
		}
		r.Elect("b")
		err := k.Revoke(t.Context())
		if _, exists := r.Applied.Tree().Get(tree.Path{"x"}); err != nil || exists || len(r.at) != 3 {
			t.Errorf("Revoke = %v after %d attempts; the item exists: %v", err, len(r.at), exists)
		}
	})
}
