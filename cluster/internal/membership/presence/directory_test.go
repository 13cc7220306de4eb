package presence

import (
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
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

func TestCopiesConvergeAndMessagesOmitUnchangedQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type handler = func(context.Context, string, []byte) ([]byte, error)
		var bytes atomic.Int64
		var reliable atomic.Bool
		link := func(serve handler) handler {
			return func(ctx context.Context, from string, request []byte) ([]byte, error) {
				response, err := serve(ctx, from, request)
				if bytes.Add(int64(len(request) + len(response))); !reliable.Load() && rand.N(10) == 0 {
					return nil, transport.ErrConnLost
				}
				return response, err
			}
		}
		// Each node copies the one before it, as a mirror copies its member.
		nodes := []*Directory{start(peertest.New(t, "a", "a"), "a")}
		join := func(id string) {
			n := peertest.New(t, id, "a", id)
			n.Script[peer.KindWorkers], n.Script[peer.KindOwnWorkers] = link(nodes[len(nodes)-1].ServePoll), link(nodes[0].ServeAnnouncement)
			nodes = append(nodes, start(n, "a"))
		}
		join("b")
		join("c")
		const nameBytes = pageBytes / 8
		want, removes := map[string]bool{}, map[string]func(context.Context){}
		for range 100 {
			if queue := strings.Repeat("q", nameBytes) + strconv.Itoa(rand.N(50)); want[queue] {
				removes[queue](t.Context())
				delete(want, queue)
			} else {
				want[queue], removes[queue] = true, nodes[1+rand.N(2)].Add(queue, 1, maxTTL)
			}
			time.Sleep(rand.N(200 * time.Millisecond))
		}
		reliable.Store(true)
		join("d")
		time.Sleep(maxTTL)
		bytes.Store(0)
		want["new"] = true
		nodes[1].Add("new", 1, maxTTL)
		if time.Sleep(2 * maxTTL); bytes.Load() > nameBytes {
			t.Errorf("one more queue and the renewals took %d bytes", bytes.Load())
		}
		for _, d := range nodes {
			if got := d.Queues(); !maps.Equal(got, want) {
				t.Errorf("the %d queues of %s differ from the %d that have workers", len(got), d.node, len(want))
			}
		}
	})
}
