package bootstrap_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// Lists of members are written as strings with one letter per ID.
func ids(letters string) []string { return strings.Split(letters, "") }

// newStarter returns the starter of member self, whose log has one entry per given configuration.
// It serves KindOrigin on network.
func newStarter(t *testing.T, network *memnet.Network, self, listed string, log ...string) (*bootstrap.Starter, *peertest.Node) {
	n, stores := peertest.New(t, self, ids(log[0])...), storagetest.Open(t, storage.Options{})
	n.Peers.Network = network.Host(self)
	for i, members := range log {
		entry := &raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(storage.BootstrapConfiguration(ids(members)))}
		if err := stores.Logs().StoreLog(entry); err != nil {
			t.Fatal(err)
		}
	}
	voting, err := membership.NewEligibility(stores, false, len(log[0]))
	if err != nil {
		t.Fatal(err)
	}
	identity, peerList := datadir.NewIdentity(self, "test", ids(log[0])), map[string]string{}
	for _, id := range ids(listed) {
		peerList[id] = id + ":1"
	}
	s := bootstrap.New(bootstrap.Options{
		Env: n.Env, Advertise: self + ":1", PeerList: peerList, Identity: datadir.NewIdentityStore(identity, "", stores.Stable()), Raft: new(raftstate.Ref),
		Stores: stores, Voting: voting, CheckDisk: func() error { return nil },
	})
	server, err := transport.Open(t.Context(), transport.Config{
		Network: n.Peers.Network, Listen: s.Advertise, Cluster: identity.ClusterID, ID: self, Resolve: n.Members.Address,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	server.HandleGuests(peer.KindOrigin, s.ServeOrigin)
	return s, n
}

func TestProbeOutcomes(t *testing.T) {
	readmits, duplicate := &reconfig.Result{Leader: "b", Term: 4, Index: 9}, new(reconfig.Rejected(tree.ErrExists))
	for _, c := range []struct {
		name string
		// b and c are "empty", "log", "slow log", "log, then down", "foreign", "foreign empty", "down" and so on.
		b, c        string
		readmission *reconfig.Result
		votes       bool
		err         error
		// initialized makes b report cluster.Init. waits is part of the reason that the member gives.
		initialized bool
		waits       string
	}{
		{name: "alone", b: "down", c: "down", waits: `peers ["b" "c"]`},
		{name: "quorum without logs", b: "empty", c: "down", waits: `peers ["c"]`},
		{name: "a peer was empty, but has stopped", b: "empty, then down", c: "down, then empty", waits: `peers ["b"]`},
		{name: "all without logs", b: "empty", c: "empty", votes: true},
		{name: "quorum after init", b: "empty", c: "down", initialized: true, votes: true},
		{name: "no quorum after init", b: "down", c: "down", initialized: true, waits: "needs 2 of its 3 peers"},
		{name: "a log outweighs init", b: "slow log", c: "empty", initialized: true},
		{name: "a log is remembered", b: "log, then down", c: "empty", initialized: true},
		{name: "readmitted", b: "log", c: "empty", readmission: readmits, votes: true},
		{name: "ID is in use", b: "log", c: "log", readmission: duplicate, err: tree.ErrExists},
		{name: "foreign cluster", b: "foreign", c: "empty", initialized: true, err: errs.ErrPeersMismatch},
		{name: "foreign peer without a log", b: "foreign empty", c: "empty", waits: `peers ["b"]`},
	} {
		synctest.Test(t, func(t *testing.T) {
			network, began := memnet.New(), time.Now()
			s, n := newStarter(t, network, "a", "abc", "abc")
			if c.b == "foreign" {
				newStarter(t, network, "b", "bd", "bd", "bd")
			} else {
				newStarter(t, network, "b", "bd", "bd")
			}
			n.Script[peer.KindHasLog] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				state := map[string]string{"b": c.b, "c": c.c}[id]
				switch {
				case state == "down", strings.HasSuffix(state, "then down") && time.Since(began) > 0, state == "down, then empty" && time.Since(began) == 0:
					return nil, syscall.ECONNREFUSED
				case strings.HasPrefix(state, "foreign"):
					return nil, transport.ErrWrongCluster
				case state == "slow log":
					time.Sleep(peertest.ElectionTimeout / 2)
				}
				return peer.EncodeNumbers(peer.Flag(strings.Contains(state, "log"))), nil
			}
			n.Script[peer.KindChange] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if id != "b" || c.readmission == nil || time.Since(began) == 0 { // the first round always fails
					return nil, errors.New("not the leader")
				}
				return json.Marshal(c.readmission)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if c.initialized {
				_, _ = s.ServeHasLog(ctx, "b", []byte{1})
			}
			injected := ""
			s.Probe(ctx, func(_ context.Context, leader string, _, term uint64) {
				injected = fmt.Sprint(leader, term, s.Voting.MayVote())
			})
			err := cmp.Or(n.Tasks.Err(), s.Blocked())
			explained := c.waits == "" && errors.Is(err, c.err) || c.waits != "" && strings.Contains(fmt.Sprint(err), c.waits)
			if s.Voting.MayVote() != c.votes || !explained {
				t.Errorf("%s: MayVote = %v, error %v", c.name, s.Voting.MayVote(), err)
			}
			if c.readmission == readmits && (injected != "b4 false" || s.Voting.CheckVote(4, 8) == nil) {
				t.Errorf("%s: injected leader, term and MayVote are %q; CheckVote for a stale log = %v", c.name, injected, s.Voting.CheckVote(4, 8))
			}
			// A member that is still probing passes on that it has seen a log.
			if response, _ := s.ServeHasLog(ctx, "c", nil); !c.votes && (response[0] == 1) != strings.Contains(c.b, "log") {
				t.Errorf("%s: ServeHasLog = %v", c.name, response)
			}
		})
	}
}

func TestCheckPeersPreventsASecondCluster(t *testing.T) {
	for _, c := range []struct {
		name, listed string
		log          []string
		// rivals have bootstrapped the listed cluster, and joined are members of this node's.
		rivals, joined string
		want           error
	}{
		{"unchanged list", "abc", []string{"abc"}, "", "", nil},
		{"new nodes are a quorum", "abc", []string{"a"}, "", "", nil},
		{"new nodes have bootstrapped", "abc", []string{"a"}, "bc", "", errs.ErrPeersMismatch},
		{"a listed node has joined meanwhile", "abc", []string{"a"}, "", "b", nil},
		{"reconfigured", "abc", []string{"a", "ad"}, "", "", nil},
		{"reconfigured, rival without a quorum", "abc", []string{"a", "ad"}, "b", "", nil},
		{"reconfigured, rival with a quorum", "abc", []string{"a", "ad"}, "bc", "", errs.ErrPeersMismatch},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New()
			s, n := newStarter(t, network, "a", c.listed, c.log...)
			for _, id := range ids(c.rivals) {
				newStarter(t, network, id, c.listed, c.listed, c.listed)
			}
			for _, id := range ids(c.joined) {
				newStarter(t, network, id, "", c.log[0])
			}
			if err := s.CheckPeers(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("%s: CheckPeers = %v, want %v", c.name, err, c.want)
			}
			n.Tasks.Go(s.WatchRival)
			if time.Sleep(12 * time.Second); n.Tasks.Err() != nil || (s.Conflict() != "") != (c.rivals == "bc") {
				t.Errorf("%s: the node has the error %v and the conflict %q", c.name, n.Tasks.Err(), s.Conflict())
			}
		})
	}
}
