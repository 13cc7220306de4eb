package turns_test

import (
	"context"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/turns"
	"example.com/gstate/fsm/protocol"
)

func TestTurnAfterAFollowersIncludesItsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := peertest.New(t, "a")
		arbiter := turns.NewArbiter(leader.Env, func(ctx context.Context) error {
			synctest.Wait() // a turn that is granted too soon has its index by now
			_, err := leader.Propose(ctx, [][]byte{protocol.EncodeRaise(protocol.KnownLevel)})
			return err
		})
		take := func() (id, index uint64) {
			var waited uint64
			body, err := arbiter.ServeTurn(t.Context(), "b", protocol.AppendList(nil, [][]byte{[]byte("users")}))
			if err == nil {
				err = peer.DecodeNumbers(body, &id, &index, &waited)
			}
			if err != nil {
				t.Error(err)
			}
			return id, index
		}
		first, before := take()
		next := make(chan uint64)
		go func() {
			_, index := take()
			next <- index
		}()
		_, err := arbiter.ServeEnd(t.Context(), "b", peer.EncodeNumbers(first))
		index := <-next
		if err != nil || index <= before {
			t.Errorf("the next turn begins at entry %d, and the follower's at %d: %v", index, before, err)
		}
	})
}

func TestLeaderEndsItsOwnTurnWithoutWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := peertest.New(t, "a")
		arbiter := turns.NewArbiter(leader.Env, func(context.Context) error {
			t.Error("the leader has waited for the unrelated writes in flight")
			return nil
		})
		_, err := arbiter.ServeEnd(t.Context(), "a", peer.EncodeNumbers(1))
		if err != nil {
			t.Error(err)
		}
	})
}
