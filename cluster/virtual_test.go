package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// virtual is a cluster in virtual time, on an in-memory network. Its stores
// outlive its nodes, as disks do, so that a node can be started again.
type virtual struct {
	t     *testing.T
	net   *memnet.Network
	peers []cluster.Peer
	disks map[string]*disk
	nodes map[string]*cluster.Node
	// changing guards nodes against concurrent clients; see node. It is not held while a node
	// starts or stops, which may take virtual time, because virtual time does not advance while a
	// goroutine waits for a mutex.
	changing sync.RWMutex
	tune     func(*cluster.Config)
	// releases holds the highest feature level of each node that simulates an older release.
	releases map[string]fsm.Level
}

// disk holds the stores that outlive a node.
type disk struct {
	logs      *raft.InmemStore
	snapshots raft.SnapshotStore
}

func newDisk() *disk {
	return &disk{logs: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()}
}

// inVirtualTime runs a test on a cluster of n open nodes "a", "b" and so on. The synctest bubble
// fails the test if a goroutine leaks.
func inVirtualTime(t *testing.T, n int, tune func(*cluster.Config), test func(t *testing.T, v *virtual)) {
	synctest.Test(t, func(t *testing.T) {
		v := &virtual{t: t, net: memnet.New(), disks: map[string]*disk{}, nodes: map[string]*cluster.Node{}, tune: tune}
		for i := range n {
			id := string(rune('a' + i))
			v.peers = append(v.peers, cluster.Peer{ID: id, Address: id + ":7000"})
		}
		for _, peer := range v.peers {
			v.start(peer.ID)
		}
		defer v.stopAll()
		test(t, v)
	})
}

func (v *virtual) start(id string) *cluster.Node {
	v.t.Helper()
	node, err := v.open(id)
	if err != nil {
		v.t.Fatal(err)
	}
	v.changing.Lock()
	defer v.changing.Unlock()
	v.nodes[id] = node
	return node
}

// node returns the open node with this id, or nil. It may be called while the test
// starts and stops nodes.
func (v *virtual) node(id string) *cluster.Node {
	v.changing.RLock()
	defer v.changing.RUnlock()
	return v.nodes[id]
}

// take removes a node from nodes and returns it, still open.
func (v *virtual) take(id string) *cluster.Node {
	v.changing.Lock()
	defer v.changing.Unlock()
	node := v.nodes[id]
	delete(v.nodes, id)
	return node
}

// open opens a node on its disk.
func (v *virtual) open(id string) (*cluster.Node, error) { return v.openWithin(id, time.Hour) }

// openWithin is like open, with a timeout for a node that may have to wait for others.
func (v *virtual) openWithin(id string, d time.Duration) (*cluster.Node, error) {
	if v.disks[id] == nil {
		v.disks[id] = newDisk()
	}
	cfg := cluster.Config{
		ID:      id,
		Peers:   v.peers,
		Network: v.net.Host(id),
		Logger:  testLogger(v.t, id),
		Tune: func(e *cluster.Engine) {
			e.Logs, e.Stable, e.Snapshots = v.disks[id].logs, v.disks[id].logs, v.disks[id].snapshots
		},
	}
	if v.tune != nil {
		v.tune(&cfg)
	}
	known, earlier := v.releases[id]
	if !earlier {
		known = fsm.KnownLevel
	}
	ctx, cancel := context.WithTimeout(v.t.Context(), d)
	defer cancel()
	return cluster.OpenRelease(ctx, cfg, known)
}

// stop closes a node; its disk remains.
func (v *virtual) stop(id string) { v.take(id).Close() }

func (v *virtual) stopAll() {
	for id := range v.nodes {
		v.stop(id)
	}
}

// leader waits until every node knows the same leader, and returns its id.
func (v *virtual) leader() string {
	v.t.Helper()
	for range 100 {
		seen := make(map[string]int)
		for _, node := range v.nodes {
			if id, ok := node.Leader(); ok {
				seen[id]++
			}
		}
		for id, n := range seen {
			if n == len(v.nodes) && v.nodes[id] != nil {
				v.settle()
				return id
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	v.t.Fatal("no leader in ten virtual seconds")
	return ""
}

// settle gives nodes that have only just learned of the leader a moment to catch up. A watch that
// starts before then misses the state before the next write.
func (v *virtual) settle() {
	for _, node := range v.nodes {
		_ = node.WaitReady(within(v.t, 100*time.Millisecond)) // a test may keep a node from becoming ready
	}
}

// leadBy makes node id the leader. The current leader transfers leadership to any reachable voter
// when it stops, so leadBy leaves only id reachable. The network must not be partitioned already.
func (v *virtual) leadBy(id string) {
	v.t.Helper()
	for range 50 {
		leader := v.leader()
		if leader == id {
			return
		}
		for _, peer := range v.peers {
			if peer.ID != id && peer.ID != leader {
				v.net.Cut(leader, peer.ID)
				v.net.Cut(peer.ID, leader)
			}
		}
		v.stop(leader)
		v.net.HealAll()
		v.start(leader)
		time.Sleep(5 * time.Second)
	}
	v.t.Fatalf("%s does not lead after 50 elections", id)
}

// follower returns the ID of a follower.
func (v *virtual) follower() string {
	v.t.Helper()
	leader := v.leader()
	for _, peer := range v.peers {
		if peer.ID != leader && v.nodes[peer.ID] != nil {
			return peer.ID
		}
	}
	v.t.Fatal("no follower")
	return ""
}

// behind partitions a node while do runs, and then lets it catch up. The node applies the missed
// writes in a batch.
func (v *virtual) behind(id string, do func(leader *cluster.Node)) {
	v.t.Helper()
	leader := v.nodes[v.leader()]
	v.net.Isolate(id)
	do(leader)
	v.net.HealAll()
	if _, err := v.nodes[id].ReadAt(within(v.t, time.Minute), leader.Tree().Revision()); err != nil {
		v.t.Fatal(err)
	}
	synctest.Wait()
}

// converged waits until all nodes have the same revision, and fails the test if their digests
// differ.
func (v *virtual) converged() {
	v.t.Helper()
	newest := uint64(0)
	for _, node := range v.nodes {
		newest = max(newest, node.Tree().Revision())
	}
	digests := make(map[tree.Digest][]string)
	for id, node := range v.nodes {
		t, err := node.ReadAt(within(v.t, time.Minute), newest)
		if err != nil {
			v.t.Fatalf("%s does not reach revision %d: %v", id, newest, err)
		}
		digests[t.Digest()] = append(digests[t.Digest()], fmt.Sprintf("%s@%d", id, t.Revision()))
	}
	if len(digests) != 1 {
		v.t.Fatalf("the nodes differ: %v", digests)
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// testLogger shows a node's log when the test fails.
func testLogger(t *testing.T, id string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: id, Output: t.Output(), Level: hclog.Info})
}

func path(keys ...string) tree.Path { return keys }
