package startup

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// listPeers sets the peer list for the following starts, one letter per node.
func listPeers(v *testcluster.Virtual, ids string) {
	v.Peers = nil
	for id := range strings.SplitSeq(ids, "") {
		v.Peers = append(v.Peers, cluster.Peer{ID: id, Address: id + ":7000"})
	}
}

// startOrRefuse starts nodes in order, and returns those that refused their peer list.
func startOrRefuse(v *testcluster.Virtual, ids string) (rejected string) {
	v.T.Helper()
	for id := range strings.SplitSeq(ids, "") {
		switch node, err := v.Open(id); {
		case err == nil:
			v.Nodes[id] = node
			time.Sleep(3 * time.Second)
		case errors.Is(err, cluster.ErrPeersMismatch) && strings.Contains(err.Error(), "--join"):
			rejected += id
		default:
			v.T.Fatal(err)
		}
	}
	return rejected
}

// inserters tries the same insert on all nodes at once. It returns the nodes that
// committed it, successfully or not, and the number of successes.
func inserters(v *testcluster.Virtual) (writable string, inserted int) {
	var mu sync.Mutex
	var all sync.WaitGroup
	var ids []string
	for id, node := range v.Nodes {
		all.Go(func() {
			_, err := node.Insert(testcluster.Within(v.T, 10*time.Second), tree.Path{"once"}, id)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				inserted++
			}
			if err == nil || errors.Is(err, cluster.ErrExists) {
				ids = append(ids, id)
			}
		})
	}
	all.Wait()
	slices.Sort(ids)
	return strings.Join(ids, ""), inserted
}

func TestChangedPeerListNeverMakesTwoWritableClusters(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		founders int
		// kept keep running with the original list. order is started with the new one.
		kept, peers, order string
		writable           string
		// memory leaves the nodes without a data directory, and so without an identity file.
		memory bool
	}{
		{founders: 1, peers: "abc", order: "abc", writable: "a"},
		{founders: 1, peers: "abc", order: "bca", writable: "a"},
		{founders: 1, peers: "abc", order: "bca", writable: "a", memory: true},
		{founders: 1, kept: "a", peers: "abc", order: "bc", writable: "a"},
		{founders: 1, peers: "ab", order: "ba", writable: "a"},
		{founders: 3, peers: "abcde", order: "deabc", writable: "abc"},
		{founders: 3, kept: "bc", peers: "ade", order: "ade", writable: "bc"}, // a has no address of its leader
		{founders: 3, peers: "abcdefg", order: "defgabc", writable: "abc"},
	} {
		t.Run(c.kept+"-"+c.peers+"-"+c.order, func(t *testing.T) {
			tune, _ := scenarios.OnDisk(t)
			if c.memory {
				tune = nil
			}
			testcluster.Run(t, c.founders, tune, func(t *testing.T, v *testcluster.Virtual) {
				if c.kept == "bc" {
					v.LeadBy("b")
				}
				v.Set(v.Leader(), 1)
				for id := range v.Nodes {
					if !strings.Contains(c.kept, id) {
						v.Stop(id)
					}
				}
				listPeers(v, c.peers)
				rejected := startOrRefuse(v, c.order)
				if writable, inserted := inserters(v); rejected != "" || writable != c.writable || inserted != 1 {
					t.Errorf("refused %q, writable %q, %d inserts; want none, %q, 1", rejected, writable, inserted, c.writable)
				}
			})
		})
	}
}

// The new nodes meet a. They must not bootstrap, even after Init and after a
// has gone, and the advice in the error must work with their data directories.
func TestNodesThatRefusedToBootstrapCanJoin(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 1, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		v.Stop("a")
		listPeers(v, "abc")
		v.Start("a")
		v.Init("b")
		v.Start("b")
		v.Start("c")
		time.Sleep(time.Second)
		v.Stop("a")
		v.MustHaveNoLeader()
		if err := v.Nodes["b"].Status().NotReady; !errors.Is(err, cluster.ErrPeersMismatch) {
			t.Errorf("NotReady = %v, want ErrPeersMismatch", err)
		}
		v.StopAll()

		listPeers(v, "a")
		v.Start("a")
		v.Joined("b")
		v.Joined("c")
		v.AwaitMembers("a* b* c*")
		v.Converged()

		v.StopAll() // the longer list is now correct
		listPeers(v, "abc")
		if rejected := startOrRefuse(v, "abc"); rejected != "" {
			t.Fatalf("%s refused the list of its members", rejected)
		}
		v.Set("b", 2)
	})
}

// b never reaches a, so nothing tells it that its peer list is wrong.
func TestNodeThatNeverTookPartInItsPeerListCanJoin(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 1, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		v.Stop("a")
		listPeers(v, "abc")
		v.Start("b")
		v.MustHaveNoLeader()
		v.Stop("b")

		listPeers(v, "a")
		v.Start("a")
		v.Joined("b")
		v.AwaitMembers("a* b")
		v.Converged()
	})
}

func TestOutdatedPeerListWorksUntilItsNodesRunAnotherCluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 1, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		ctx := testcluster.Within(t, time.Hour)
		for _, id := range []string{"b", "c"} {
			if err := errors.Join(v.Nodes["a"].AddMember(ctx, cluster.Peer{ID: id, Address: id + ":7000"}), v.Nodes["a"].RemoveMember(ctx, id)); err != nil {
				t.Fatal(err)
			}
		}
		listPeers(v, "abc")
		for range 2 { // from the log, then from a snapshot
			v.Stop("a")
			v.Start("a")
			v.Set("a", 2)
			if err := scenarios.Inside(v.Nodes["a"]).TakeSnapshot(); err != nil {
				t.Fatal(err)
			}
		}

		v.Net.Host("b") // a partition affects only hosts that exist
		v.Net.Host("c")
		v.Net.Partition([]string{"a"}, []string{"b", "c"})
		v.Init("b")
		startOrRefuse(v, "bc")
		v.Net.HealAll()
		time.Sleep(10 * time.Second)
		wantConflict(t, v.Nodes["a"], true)
		v.Stop("a")
		if rejected := startOrRefuse(v, "a"); rejected != "a" {
			t.Error("a has started beside the other cluster")
		}
	})
}

func TestBootstrapResumesWhenAWrongPeerListIsCorrected(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		listPeers(v, "abcx")
		v.Start("c")
		listPeers(v, "abc")
		startOrRefuse(v, "ab")
		v.MustHaveNoLeader()
		v.Stop("c")
		v.Start("c") // with the corrected list and the same directory
		v.Set("c", 2)
	})
}
