package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// listPeers sets the peer list for the following starts, one letter per node.
func (v *virtual) listPeers(ids string) {
	v.peers = nil
	for id := range strings.SplitSeq(ids, "") {
		v.peers = append(v.peers, cluster.Peer{ID: id, Address: id + ":7000"})
	}
}

// startOrRefuse starts nodes in order, and returns those that refused their peer list.
func (v *virtual) startOrRefuse(ids string) (rejected string) {
	v.t.Helper()
	for id := range strings.SplitSeq(ids, "") {
		switch node, err := v.open(id); {
		case err == nil:
			v.nodes[id] = node
			time.Sleep(3 * time.Second)
		case errors.Is(err, cluster.ErrPeersMismatch) && strings.Contains(err.Error(), "--join"):
			rejected += id
		default:
			v.t.Fatal(err)
		}
	}
	return rejected
}

// inserters tries the same insert on all nodes at once. It returns the nodes that
// committed it, successfully or not, and the number of successes.
func (v *virtual) inserters() (writable string, inserted int) {
	var mu sync.Mutex
	var all sync.WaitGroup
	var ids []string
	for id, node := range v.nodes {
		all.Go(func() {
			_, err := node.Insert(within(v.t, 10*time.Second), path("once"), id)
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
	for _, c := range []struct {
		founders int
		// kept keep running with the original list. order is started with the new one.
		kept, peers, order string
		refused, writable  string
		// memory leaves the nodes without a data directory, and so without an identity file.
		memory bool
	}{
		{founders: 1, peers: "abc", order: "abc", refused: "a", writable: "bc"},
		{founders: 1, peers: "abc", order: "bca", refused: "a", writable: "bc"},
		{founders: 1, peers: "abc", order: "bca", refused: "a", writable: "bc", memory: true},
		{founders: 1, kept: "a", peers: "abc", order: "bc", writable: "a"},
		{founders: 1, peers: "ab", order: "ba", writable: "a"},
		{founders: 3, peers: "abcde", order: "deabc", writable: "abc"},
		{founders: 3, kept: "bc", peers: "ade", order: "ade", writable: "bc"}, // a has no address of its leader
		{founders: 3, peers: "abcdefg", order: "defgabc", refused: "abc", writable: "defg"},
	} {
		t.Run(c.kept+"-"+c.peers+"-"+c.order, func(t *testing.T) {
			tune, _ := onDisk(t)
			if c.memory {
				tune = nil
			}
			inVirtualTime(t, c.founders, tune, func(t *testing.T, v *virtual) {
				if c.kept == "bc" {
					v.leadBy("b")
				}
				v.set(v.leader(), 1)
				for id := range v.nodes {
					if !strings.Contains(c.kept, id) {
						v.stop(id)
					}
				}
				v.listPeers(c.peers)
				rejected := v.startOrRefuse(c.order)
				if writable, inserted := v.inserters(); rejected != c.refused || writable != c.writable || inserted != 1 {
					t.Errorf("refused %q, writable %q, %d inserts; want %q, %q, 1", rejected, writable, inserted, c.refused, c.writable)
				}
			})
		})
	}
}

// The new nodes start while a is about to refuse. They must not bootstrap, even after a
// has gone, and the advice in the error must work with their data directories.
func TestNodesThatRefusedToBootstrapCanJoin(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 1, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		v.set("a", 1)
		v.stop("a")
		v.listPeers("abc")
		refusal := make(chan error)
		go func() {
			_, err := v.open("a")
			refusal <- err
		}()
		time.Sleep(time.Second)
		v.start("b")
		v.start("c")
		if err := <-refusal; !errors.Is(err, cluster.ErrPeersMismatch) {
			t.Fatalf("Open = %v, want ErrPeersMismatch", err)
		}
		v.mustHaveNoLeader()
		if err := v.nodes["b"].Status().NotReady; !errors.Is(err, cluster.ErrPeersMismatch) {
			t.Errorf("NotReady = %v, want ErrPeersMismatch", err)
		}
		v.stopAll()

		v.listPeers("a")
		v.start("a")
		v.joined("b")
		v.joined("c")
		v.awaitMembers("a* b* c*")
		v.converged()

		v.stopAll() // the longer list is now correct
		v.listPeers("abc")
		if rejected := v.startOrRefuse("abc"); rejected != "" {
			t.Fatalf("%s refused the list of its members", rejected)
		}
		v.set("b", 2)
	})
}

// b never reaches a, so nothing tells it that its peer list is wrong.
func TestNodeThatNeverTookPartInItsPeerListCanJoin(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 1, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		v.set("a", 1)
		v.stop("a")
		v.listPeers("abc")
		v.start("b")
		v.mustHaveNoLeader()
		v.stop("b")

		v.listPeers("a")
		v.start("a")
		v.joined("b")
		v.awaitMembers("a* b")
		v.converged()
	})
}

func TestOutdatedPeerListWorksUntilItsNodesRunAnotherCluster(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 1, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		v.set("a", 1)
		ctx := within(t, time.Hour)
		for _, id := range []string{"b", "c"} {
			if err := errors.Join(v.nodes["a"].AddMember(ctx, cluster.Peer{ID: id, Address: id + ":7000"}), v.nodes["a"].RemoveMember(ctx, id)); err != nil {
				t.Fatal(err)
			}
		}
		v.listPeers("abc")
		for range 2 { // from the log, then from a snapshot
			v.stop("a")
			v.start("a")
			v.set("a", 2)
			if err := v.nodes["a"].TakeSnapshot(); err != nil {
				t.Fatal(err)
			}
		}

		v.net.Host("b") // a partition affects only hosts that exist
		v.net.Host("c")
		v.net.Partition([]string{"a"}, []string{"b", "c"})
		v.startOrRefuse("bc")
		v.net.HealAll()
		time.Sleep(10 * time.Second)
		if err := v.nodes["a"].Err(); !errors.Is(err, cluster.ErrPeersMismatch) {
			t.Errorf("Err = %v, want ErrPeersMismatch", err)
		}
		v.stop("a")
		if rejected := v.startOrRefuse("a"); rejected != "a" {
			t.Error("a has started beside the other cluster")
		}
	})
}

func TestNewNodeWithAWrongPeerListDoesNotBlockTheBootstrap(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 0, tune, func(t *testing.T, v *virtual) {
		v.listPeers("abcx")
		v.start("c")
		v.listPeers("abc")
		v.startOrRefuse("ab")
		v.set("a", 1)
		v.stop("c")
		v.start("c") // with the corrected list and the same directory
		v.set("c", 2)
	})
}
