package testcluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
)

// Virtual is a cluster in virtual time. Its disks outlive its nodes, so that a node can be started
// again. A test may use the fields directly while no other goroutine starts or stops a node.
// Changes to Peers, Disks, Tune and Releases affect the nodes that start afterwards.
type Virtual struct {
	T testing.TB
	// Net has one host for each node, named by the node's ID.
	Net   *memnet.Network
	Peers []cluster.Peer
	// Disks holds the disks by node ID. A node without one starts on an empty disk.
	Disks map[string]*Disk
	// Nodes holds the nodes that have been started and not stopped.
	Nodes map[string]*cluster.Node
	// Tune, if not nil, modifies a node's configuration at each start.
	Tune func(*cluster.Config)
	// Releases holds the highest feature level of each node that simulates an older release.
	Releases map[string]protocol.Level
	// Logged sends the nodes' logs to the test's output.
	Logged bool

	// unfounded is set until the first start of a cluster that has one initial member.
	unfounded atomic.Bool

	// mu guards Nodes and Disks. It is not held while a node starts or stops, which may take
	// virtual time, because virtual time does not advance while a goroutine waits for a mutex.
	mu sync.RWMutex
	// killed tracks the killed nodes that are still shutting down.
	killed sync.WaitGroup
}

// Run runs a test on a cluster of n started nodes, which may not be ready yet. The synctest bubble
// fails the test if a goroutine leaks.
func Run(t *testing.T, n int, tune func(*cluster.Config), test func(t *testing.T, v *Virtual)) {
	synctest.Test(t, func(t *testing.T) {
		v := New(t, n, tune)
		v.Logged = true
		defer v.StopAll()
		v.StartAll()
		test(t, v)
	})
}

// New returns a cluster with the n initial members "a", "b" and so on, and starts none of them. The
// caller must be in a synctest bubble, and must call StopAll before it leaves the bubble.
func New(t testing.TB, n int, tune func(*cluster.Config)) *Virtual {
	v := &Virtual{T: t, Net: memnet.New(), Peers: peerList(n), Disks: map[string]*Disk{}, Nodes: map[string]*cluster.Node{}, Tune: tune}
	v.unfounded.Store(n == 1)
	return v
}

func peerList(n int) (peers []cluster.Peer) {
	for i := range n {
		id := string(rune('a' + i))
		peers = append(peers, cluster.Peer{ID: id, Address: id + ":7000"})
	}
	return peers
}

// Node returns the started node with this ID, or nil. It is safe for concurrent use.
func (v *Virtual) Node(id string) *cluster.Node {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.Nodes[id]
}

// Disk returns a node's disk, which it creates if necessary. It is safe for concurrent use.
func (v *Virtual) Disk(id string) *Disk {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.Disks[id] == nil {
		v.Disks[id] = NewDisk()
	}
	return v.Disks[id]
}

// started returns the sorted keys of Nodes.
func (v *Virtual) started() []string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return slices.Sorted(maps.Keys(v.Nodes))
}

// ConfigOf returns the configuration with which a node is opened.
func (v *Virtual) ConfigOf(id string) cluster.Config {
	cfg := cluster.Config{ID: id, Peers: slices.Clone(v.Peers), Network: v.Net.Host(id), Tune: v.Disk(id).attach}
	if v.Logged {
		cfg.Logger = Logger(v.T, id)
	}
	if v.Tune != nil {
		v.Tune(&cfg)
	}
	return cfg
}

// Open opens a node on its disk, and does not add it to Nodes. The caller must close it.
func (v *Virtual) Open(id string) (*cluster.Node, error) { return v.OpenWithin(id, time.Hour) }

// OpenWithin is like Open, with a timeout for a node that may have to wait for others.
func (v *Virtual) OpenWithin(id string, d time.Duration) (*cluster.Node, error) {
	return v.open(Within(v.T, d), id)
}

func (v *Virtual) open(ctx context.Context, id string) (*cluster.Node, error) {
	cfg := v.ConfigOf(id)
	_, secure := cfg.Network.(transport.TLS)
	if v.unfounded.Swap(false) && (secure || cfg.JoinToken != "") && len(cfg.Peers) == 1 {
		err := cluster.Init(cfg)
		if err != nil && !errors.Is(err, cluster.ErrExists) { // a test may bring its own data
			return nil, err
		}
	}
	if known, earlier := v.Releases[id]; earlier {
		return OpenRelease(ctx, cfg, known)
	}
	return cluster.Open(ctx, cfg)
}

// Init calls cluster.Init for a stopped node. A sole initial member needs none for its first start.
func (v *Virtual) Init(id string) {
	v.T.Helper()
	err := cluster.Init(v.ConfigOf(id))
	if err != nil {
		v.T.Fatal(err)
	}
}

// TryStart opens a node on its disk, and adds it to Nodes. It is safe for concurrent use.
func (v *Virtual) TryStart(ctx context.Context, id string) (*cluster.Node, error) {
	node, err := v.open(ctx, id)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Nodes[id] = node
	return node, nil
}

// Start is like TryStart, but fails the test on an error.
func (v *Virtual) Start(id string) *cluster.Node {
	v.T.Helper()
	node, err := v.TryStart(Within(v.T, time.Hour), id)
	if err != nil {
		v.T.Fatal(err)
	}
	return node
}

// StartAll starts the nodes of Peers in order, and returns them.
func (v *Virtual) StartAll() (nodes []*cluster.Node) {
	v.T.Helper()
	for _, peer := range v.Peers {
		nodes = append(nodes, v.Start(peer.ID))
	}
	return nodes
}

// Take removes a node from Nodes and returns it, still open. It returns nil if there is none.
func (v *Virtual) Take(id string) *cluster.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	node := v.Nodes[id]
	delete(v.Nodes, id)
	return node
}

// Stop shuts a node down gracefully, if it is started. Its disk remains.
func (v *Virtual) Stop(id string) {
	if node := v.Take(id); node != nil {
		node.Close()
	}
}

// Kill simulates a power failure: the node's connections break, and its disk writes in progress are
// lost. Kill does not block.
func (v *Virtual) Kill(id string) {
	v.Disk(id).cutPower()
	v.Net.Crash(id)
	if node := v.Take(id); node != nil {
		v.killed.Go(func() { node.Close() })
	}
}

// StopAll stops all nodes in the order of their IDs, and waits for those that were killed.
func (v *Virtual) StopAll() {
	for _, id := range v.started() {
		v.Stop(id)
	}
	v.killed.Wait()
}

// Within returns a context that is cancelled after d, or at the end of the test.
func Within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Logger returns a logger whose output is shown if the test fails.
func Logger(t testing.TB, name string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: name, Output: t.Output(), Level: hclog.Info})
}
