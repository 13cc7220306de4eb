package bootstrap_test

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// newService returns the service of a member of a, b and c, which saves its identity in stable.
func newService(t *testing.T, self string, stable raft.StableStore) (*bootstrap.JoinService, *peertest.Node) {
	members := []string{"a", "b", "c"}
	n := peertest.New(t, self, members...)
	return &bootstrap.JoinService{
		Client:   &bootstrap.JoinClient{Self: self, Cluster: "test", Advertise: self + ":1", Log: n.Log},
		Identity: datadir.NewIdentityStore(datadir.NewIdentity(self, "test", members), "", stable),
		Env:      n.Env,
	}, n
}

func TestJoinRetriesUnlessRejected(t *testing.T) {
	added := reconfig.Result{Leader: "a", Term: 2, Index: 7}
	for _, c := range []struct {
		name, cluster, token, clusterToken string
		// The first failures changes fail for lack of a leader, and the next one has the given result.
		failures int32
		result   reconfig.Result
		changes  int32
		want     error
	}{
		{"accepted", "test", "x", "x", 0, added, 1, nil},
		{"accepted after an election", "test", "x", "x", 2, added, 3, nil},
		{"never a leader", "test", "x", "x", 99, added, 5, context.DeadlineExceeded},
		{"rejected by the leader", "test", "x", "x", 0, reconfig.Rejected(tree.ErrExists), 1, tree.ErrExists},
		{"incomplete response", "test", "x", "x", 0, reconfig.Result{}, 1, tree.ErrCorrupt},
		{"wrong cluster", "other", "x", "x", 0, added, 0, errs.ErrJoinDenied},
		{"the node's token is from a file", "test", "x\n", "x", 0, added, 1, nil},
		{"the cluster's token is from a file", "test", "x", "x\r\n", 0, added, 1, nil},
		{"no token for a blank one", "test", "", "\n", 0, added, 0, errs.ErrJoinDenied},
		{"wrong token", "test", "y", "x", 0, added, 0, errs.ErrJoinDenied},
		{"joining is disabled", "test", "", "", 0, added, 0, errs.ErrJoinDenied},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, n := newService(t, "a", nil)
			n.Members.LearnAddresses(map[string]string{"b": "b:1", "c": "c:1"})
			var changes atomic.Int32
			s.Client.JoinToken = c.clusterToken
			s.Read = func(context.Context) (fsm.State, error) { return fsm.State{}, nil }
			s.Change = func(_ context.Context, change reconfig.Change) (reconfig.Result, error) {
				if change != (reconfig.Change{Action: reconfig.Add, Member: "d", Address: "d:1", Empty: true}) {
					t.Errorf("%s: requested %+v", c.name, change)
				}
				if changes.Add(1) <= c.failures {
					return reconfig.Result{}, errs.ErrNoLeader
				}
				return c.result, c.result.Err()
			}
			network := memnet.New()
			network.Host("down")
			server, err := transport.Open(t.Context(), transport.Config{Network: network.Host("a"), Listen: "a:1", Cluster: "test", ID: "a", Resolve: n.Members.Address})
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			server.HandleGuests(peer.KindJoin, s.ServeJoin)

			ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
			defer cancel()
			client := bootstrap.JoinClient{Self: "d", Cluster: c.cluster, Advertise: "d:1", JoinToken: c.token, Addresses: []string{"down:1", "a:1"}, Network: network.Host("d"), Log: n.Log}
			response, err := client.Join(ctx)
			if !errors.Is(err, c.want) || changes.Load() != c.changes {
				t.Errorf("%s: Join = %v after %d changes, want %v after %d", c.name, err, changes.Load(), c.want, c.changes)
			}
			if err == nil && (response.Result != added || !maps.Equal(response.Members, map[string]string{"a": "a:1", "b": "b:1", "c": "c:1"})) {
				t.Errorf("%s: response %+v", c.name, response)
			}
		})
	}
}

func TestRemovalNeedsALinearizableRead(t *testing.T) {
	for _, c := range []struct {
		name, leader string
		// stale is b's configuration before its read, and current the one that the read reveals.
		stale, current []string
		readErr, want  error
	}{
		{"removed", "", []string{"a", "b"}, []string{"b"}, nil, errs.ErrRemoved},
		{"peer has missed the join", "", []string{"b"}, []string{"a", "b"}, nil, nil},
		{"peer has no leader", "", []string{"b"}, []string{"b"}, errs.ErrNoLeader, nil},
		{"a member with a leader does not ask", "b", []string{"b"}, []string{"b"}, nil, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			stable := raft.NewInmemStore()
			a, n := newService(t, "a", stable)
			b, _ := newService(t, "b", nil)
			b.Members.SetCommitted(2, storage.BootstrapConfiguration(c.stale))
			b.Read = func(context.Context) (fsm.State, error) {
				b.Members.SetCommitted(3, storage.BootstrapConfiguration(c.current))
				return fsm.State{}, c.readErr
			}
			n.Script[peer.KindMember] = func(ctx context.Context, id string, body []byte) ([]byte, error) {
				if id != "b" {
					return nil, syscall.ECONNREFUSED
				}
				return b.ServeMember(ctx, "a", body)
			}
			n.Elect(c.leader)
			n.Tasks.Go(a.WatchRemoval)
			time.Sleep(time.Minute)
			stored, _ := stable.Get([]byte("Identity"))
			if !errors.Is(n.Tasks.Err(), c.want) || (stored != nil) != (c.want != nil) {
				t.Errorf("%s: stopped with %v, stored identity %s", c.name, n.Tasks.Err(), stored)
			}
			if _, err := datadir.LoadIdentity(stable, a.Identity.Initial()); stored != nil && !errors.Is(err, errs.ErrRemoved) {
				t.Errorf("%s: the next start fails with %v", c.name, err)
			}
		})
	}
}
