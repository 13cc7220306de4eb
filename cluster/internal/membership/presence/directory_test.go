package presence

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/transport"
)

func start(n *peertest.Node, leader string) *Directory {
	d := New(n.Env, n.Self)
	n.Tasks.Go(d.Run)
	n.Elect(leader)
	return d
}

func TestFollowerCopiesAFullListAndItsExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, accepted := start(peertest.New(t, "a", "a", "b"), "a"), 0
		leader.bytes = maxBytes - 4*pageBytes
		for i := range 10 {
			request, _ := json.Marshal(record{Instance: uint64(i), TTL: time.Hour, Queues: map[string]int{strings.Repeat(strconv.Itoa(i), pageBytes/2): 1}})
			if _, err := leader.ServeAnnouncement(t.Context(), "b", request); err == nil {
				accepted++
			}
		}
		b := peertest.New(t, "b", "a", "b")
		b.Script[peer.KindWorkers] = leader.ServePoll
		follower := start(b, "a")
		if time.Sleep(time.Second); accepted != 7 || len(follower.Queues()) != accepted {
			t.Errorf("the leader has accepted %d records, and the follower has %d, want 7", accepted, len(follower.Queues()))
		}
		if time.Sleep(maxTTL); len(follower.Queues()) > 0 {
			t.Error("expired records remain")
		}
	})
}

func TestOnlyAnOlderReleaseEndsTheSupport(t *testing.T) {
	for cause, want := range map[error]bool{transport.ErrNoHandler: false, errors.New(errtext.NotRelayed): false, transport.ErrConnLost: true} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "b", "a", "b")
			n.Script[peer.KindWorkers] = func(context.Context, string, []byte) ([]byte, error) { return nil, cause }
			d := start(n, "a")
			if got := d.Supported().Err() == nil; got != want || d.changesAfter(0).Unsupported == want {
				t.Errorf("after %q, the node or its mirrors do not have supported = %v", cause, want)
			}
			if n.Elect("b"); d.Supported().Err() != nil {
				t.Error("an upgraded leader has no directory")
			}
		})
	}
}
