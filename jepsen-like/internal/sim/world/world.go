package world

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/check/raftcheck"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/overlay/skew"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// Heartbeat is the default heartbeat timeout. It is short, so that a few virtual seconds, which
// cost real time, contain many elections.
const Heartbeat = 200 * time.Millisecond

// World is a cluster in virtual time on an in-memory network. Its disks outlive its nodes, so that
// nodes can restart.
type World struct {
	// T is the test of the bubble.
	T *testing.T
	// Run holds the parameters, and Random is derived from their seed.
	Run    swarm.Run
	Random *rand.Rand
	// StoreDir is the directory for simulated disks. If it is empty, the run has none.
	StoreDir string
	// Dirs holds the data directories. Nodes without one store in memory.
	Dirs map[string]string
	// Log, if not nil, receives the nodes' logs.
	Log io.Writer
	// Bug is what Wrap injects.
	Bug Bug
	// Tune, if not nil, adjusts each node's configuration last.
	Tune func(*cluster.Config)
	// Net connects all hosts. A node's host name is its ID.
	Net *memnet.Network
	// Peers are the members, without the spares of a Fleet.
	Peers []cluster.Peer
	// MirrorIDs are the IDs and host names of the mirrors.
	MirrorIDs []string
	began     time.Time
	// Instant is a logical clock that orders the calls and returns of all clients.
	Instant atomic.Int64
	// Recovered is set once all nodes work again after the faults.
	Recovered bool
	// Safety checks Raft's invariants on the members that start while it is not nil.
	Safety *raftcheck.Checker

	mu struct {
		sync.Mutex
		nodes map[string]*cluster.Node
		disks map[string]MemoryDisk
		// opened holds the nodes that have been started at least once.
		opened   map[string]bool
		findings []string
		trees    treeLog
		// shown is the newest revision that a node had when it went down.
		shown uint64
	}
}

// ShortRun returns the run that a workload's test uses for a seed. It has three or five nodes,
// which take snapshots constantly and keep almost no trailing log. One seed in four takes no
// snapshots.
func ShortRun(seed uint64) swarm.Run {
	run := swarm.Run{
		Seed: seed, Virtual: 7 * time.Second, Nodes: 3, Nemeses: BasicFaults,
		SnapshotEntries: 5, TrailingLogs: 1,
	}
	if seed%5 == 4 {
		run.Nodes = 5
	}
	if seed%4 == 0 {
		run.SnapshotEntries, run.TrailingLogs = 0, 0
	}
	run.Clients = clientsOfNode * run.Nodes
	return run
}

// New returns a cluster whose nodes are down.
func New(t *testing.T, run swarm.Run, b Bug, tune func(*cluster.Config)) *World {
	run.Heartbeat = cmp.Or(run.Heartbeat, Heartbeat)
	w := &World{
		T: t, Run: run, Random: rand.New(rand.NewPCG(run.Seed, 1)), Bug: b, Tune: tune,
		Net: memnet.New(), Safety: new(raftcheck.Checker),
	}
	t.Cleanup(func() {
		if w.Safety == nil {
			return
		}
		for _, violation := range w.Safety.TakeViolations() {
			t.Error(violation)
		}
	})
	w.began = time.Now()
	w.mu.nodes, w.mu.disks, w.mu.opened = map[string]*cluster.Node{}, map[string]MemoryDisk{}, map[string]bool{}
	for i := range run.Nodes {
		id := string(rune('a' + i))
		w.Peers = append(w.Peers, cluster.Peer{ID: id, Address: id + ":7000"})
		w.ResetDisk(id)
	}
	for i := range run.Mirrors {
		w.MirrorIDs = append(w.MirrorIDs, fmt.Sprint("m", i+1))
	}
	w.HealNetwork()
	return w
}

// HealNetwork heals all network faults. Each link keeps its own latency, or everything would happen in one
// instant.
func (w *World) HealNetwork() {
	w.Net.HealAll()
	latency := rand.New(rand.NewPCG(w.Run.Seed, 2))
	for _, from := range w.Peers {
		for _, to := range w.Peers {
			if from.ID != to.ID {
				w.Net.Delay(from.ID, to.ID, drawLatency(latency))
			}
		}
	}
	for _, mirror := range w.MirrorIDs {
		for _, peer := range w.Peers {
			w.Net.Delay(mirror, peer.ID, drawLatency(latency))
			w.Net.Delay(peer.ID, mirror, drawLatency(latency))
		}
	}
}

func drawLatency(random *rand.Rand) time.Duration {
	return time.Duration(200+random.IntN(2000)) * time.Microsecond
}

// StartNode opens a node on its disk, and fails the test if it cannot.
func (w *World) StartNode(id string) {
	if _, err := w.open(w.T.Context(), id); err != nil {
		w.T.Fatalf("%s failed to open: %v", id, err)
	}
}

// Config returns the configuration with which a node starts.
func (w *World) Config(id string) cluster.Config {
	cfg := cluster.Config{
		ID: id, Peers: w.Peers, Network: w.Net.Host(id),
		HeartbeatTimeout: w.Run.Heartbeat, ElectionTimeout: w.Run.Heartbeat,
		SnapshotEntries: w.Run.SnapshotEntries, TrailingLogs: w.Run.TrailingLogs,
		MirrorToken: mirrorToken, LeaderWait: time.Second, Dir: w.Dirs[id],
		Tune: func(e *cluster.Engine) {
			if disk := w.Disk(id); w.Dirs[id] == "" {
				e.Logs, e.Stable, e.Snapshots, e.History = disk.logs, disk.logs, disk.Snapshots, disk.history
			}
			// The longest lease that Raft allows, so that a deposed leader stays unaware for as
			// long as possible.
			e.Config.LeaderLeaseTimeout = w.Run.Heartbeat
			if w.Safety != nil {
				w.Safety.Observe(id, e.Config)
			}
		},
	}
	if w.Tune != nil {
		w.Tune(&cfg)
	}
	if w.IsMirror(id) {
		cfg = asMirror(cfg)
	}
	if w.Log != nil {
		cfg.Logger = w.logger(id)
	}
	return cfg
}

// Init lets a stopped member without data bootstrap a cluster with only a quorum of its peers.
func (w *World) Init(id string) error { return cluster.Init(w.Config(id)) }

// open starts a node on its disk. Like an operator, it initializes a sole initial member before its first start.
func (w *World) open(ctx context.Context, id string) (*cluster.Node, error) {
	cfg := w.Config(id)
	w.mu.Lock()
	first := !w.mu.opened[id]
	w.mu.opened[id] = true
	w.mu.Unlock()
	if first && len(cfg.Peers) == 1 && cfg.JoinToken != "" {
		err := cluster.Init(cfg)
		if err != nil {
			return nil, err
		}
	}
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.nodes[id] = node
	return node, nil
}

func (w *World) logger(id string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: id, Output: w.Log, Level: hclog.Info})
}

// stop closes a node and keeps its disk.
func (w *World) stop(id string) {
	node := w.take(id)
	if node == nil {
		return
	}
	if err := node.Err(); err != nil {
		w.Find("node %s stopped unexpectedly: %v", id, err)
	}
	node.Close()
}

// NodeIDs returns the IDs of the members, then those of the mirrors.
func (w *World) NodeIDs() []string {
	var ids []string
	for _, peer := range w.Peers {
		ids = append(ids, peer.ID)
	}
	return append(ids, w.MirrorIDs...)
}

// StartAll opens all members and mirrors.
func (w *World) StartAll() {
	for _, id := range w.NodeIDs() {
		w.StartNode(id)
	}
}

// take marks a node as down and returns it, or nil if it was already down.
func (w *World) take(id string) *cluster.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	node := w.mu.nodes[id]
	if node != nil {
		w.mu.shown = max(w.mu.shown, node.Tree().Revision())
	}
	delete(w.mu.nodes, id)
	return node
}

// StopAll closes all members and mirrors, and keeps their disks.
func (w *World) StopAll() {
	for _, id := range w.NodeIDs() {
		w.stop(id)
	}
}

// Node returns a node, or nil while it is down.
func (w *World) Node(id string) *cluster.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.nodes[id]
}

// Shown returns the newest revision that the local tree of any node has had, even if that node is down.
func (w *World) Shown() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	shown := w.mu.shown
	for _, node := range w.mu.nodes {
		shown = max(shown, node.Tree().Revision())
	}
	return shown
}

// Others returns the IDs of the members except one.
func (w *World) Others(id string) []string {
	return slices.DeleteFunc(w.NodeIDs()[:len(w.Peers)], func(other string) bool { return other == id })
}

// Leader returns the leader according to the first node that knows one.
func (w *World) Leader() (id string, ok bool) {
	for _, peer := range w.Peers {
		if node := w.Node(peer.ID); node != nil {
			if id, ok := node.Leader(); ok {
				return id, true
			}
		}
	}
	return "", false
}

// Restart stops a node and starts it again after a pause.
func (w *World) Restart(id string, pause time.Duration) {
	w.stop(id)
	time.Sleep(pause)
	w.StartNode(id)
}

// AwaitLeader waits until all nodes are ready, and returns the leader.
func (w *World) AwaitLeader() (leader string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, peer := range w.Peers {
		if err := w.Node(peer.ID).WaitReady(ctx); err != nil {
			w.Find("%s has no leader: %v", peer.ID, err)
		}
		leader, _ = w.Node(peer.ID).Leader()
	}
	return cmp.Or(leader, w.Peers[0].ID)
}

// Clock returns the virtual time since the start of the run. Clock faults do not affect it, even in
// a goroutine that uses a node's clocks.
func (w *World) Clock() time.Duration { return skew.SystemNow().Sub(w.began) }

// Find records a violation.
func (w *World) Find(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.findings = append(w.mu.findings, fmt.Sprintf(format, args...))
}

// Violate records a violation of a guarantee. The text says what was seen and what was expected.
func (w *World) Violate(guarantee, format string, args ...any) {
	w.Find("%s", Violation(guarantee, "at %v %s", w.Clock().Round(time.Millisecond), fmt.Sprintf(format, args...)))
}

// Violation returns the text of a finding that names the violated guarantee.
func Violation(guarantee, format string, args ...any) string {
	return fmt.Sprintf("violated %q: %s", guarantee, fmt.Sprintf(format, args...))
}

// ForgetRaftHistory reports the violations of Raft's invariants so far, and checks the members
// that start from now on as a new cluster.
func (w *World) ForgetRaftHistory() {
	for _, found := range w.Safety.TakeViolations() {
		w.Find("%v", found)
	}
	w.Safety = new(raftcheck.Checker)
}

// Findings returns the violations so far.
func (w *World) Findings() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.findings
}

// CheckRecovery requires, after all faults, that each node accepts a write and that all converge.
func (w *World) CheckRecovery() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	newest := uint64(0)
	for _, id := range w.NodeIDs() {
		revision, err := w.Node(id).Set(ctx, tree.Path{"healed", id}, 1)
		if err != nil {
			w.Find("node %s accepts no write after the faults were healed: %v", id, err)
		}
		newest = max(newest, revision)
	}
	w.compare(ctx, newest)
	w.Recovered = true
}

// compare requires that all nodes reach a revision and then have the same tree. Leases may still
// expire, so it retries until the revisions are equal.
func (w *World) compare(ctx context.Context, newest uint64) {
	for {
		digests, revisions := map[tree.Digest]string{}, map[uint64]bool{}
		reached := newest
		for _, id := range w.NodeIDs() {
			t, err := w.Node(id).ReadAt(ctx, reached)
			if err != nil {
				w.Find("node %s did not reach revision %d: %v", id, reached, err)
				return
			}
			digests[t.Digest()] += fmt.Sprintf(" %s@%d", id, t.Revision())
			revisions[t.Revision()] = true
			newest = max(newest, t.Revision())
		}
		if len(revisions) > 1 {
			continue
		}
		if len(digests) != 1 {
			w.Find("replicas diverged: the digests are %v", digests)
		}
		return
	}
}

// clientsOfNode is the number of clients per home node.
const clientsOfNode = 3
