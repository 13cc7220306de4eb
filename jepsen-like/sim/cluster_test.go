package sim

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
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/raftcheck"
	"example.com/gstate/jepsen-like/swarm"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// heartbeat is the default heartbeat timeout. It is short, so that a few virtual seconds, which
// cost real time, contain many elections.
const heartbeat = 200 * time.Millisecond

// world is a cluster in virtual time on an in-memory network. Its disks outlive its nodes, so that
// nodes can restart.
type world struct {
	t      *testing.T
	run    swarm.Run
	random *rand.Rand
	// dirs holds the data directories. Nodes without one store in memory.
	dirs map[string]string
	// log, if not nil, receives the nodes' logs.
	log io.Writer
	bug bug
	// tune, if not nil, adjusts each node's configuration last.
	tune  func(*cluster.Config)
	net   *memnet.Network
	peers []cluster.Peer
	// mirrors are the IDs and host names of the mirrors.
	mirrors []string
	began   time.Time
	// instant is a logical clock that orders the calls and returns of all clients.
	instant atomic.Int64
	// recovered is set once all nodes work again after the faults.
	recovered bool
	// safety checks Raft's invariants on the members that start while it is not nil.
	safety *raftcheck.Checker

	mu struct {
		sync.Mutex
		nodes    map[string]*cluster.Node
		disks    map[string]disk
		findings []string
		trees    treeLog
	}
}

// disk is a node's in-memory storage, which survives restarts.
type disk struct {
	logs      *raft.InmemStore
	snapshots raft.SnapshotStore
	history   *cluster.MemoryHistory
}

// shortRun returns the run that a workload's test uses for a seed. It has three or five nodes,
// which take snapshots constantly and keep almost no trailing log. One seed in four takes no
// snapshots.
func shortRun(seed uint64) swarm.Run {
	run := swarm.Run{
		Seed: seed, Virtual: 7 * time.Second, Nodes: 3, Nemeses: basicFaults,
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

// newWorld returns a cluster whose nodes are down.
func newWorld(t *testing.T, run swarm.Run, b bug, tune func(*cluster.Config)) *world {
	run.Heartbeat = cmp.Or(run.Heartbeat, heartbeat)
	w := &world{
		t: t, run: run, random: rand.New(rand.NewPCG(run.Seed, 1)), bug: b, tune: tune,
		net: memnet.New(), safety: new(raftcheck.Checker),
	}
	t.Cleanup(func() {
		if w.safety == nil {
			return
		}
		for _, violation := range w.safety.TakeViolations() {
			t.Error(violation)
		}
	})
	if *showLog {
		w.log = t.Output()
	}
	w.began = time.Now()
	w.mu.nodes, w.mu.disks = map[string]*cluster.Node{}, map[string]disk{}
	for i := range run.Nodes {
		id := string(rune('a' + i))
		w.peers = append(w.peers, cluster.Peer{ID: id, Address: id + ":7000"})
		w.renew(id)
	}
	for i := range run.Mirrors {
		w.mirrors = append(w.mirrors, fmt.Sprint("m", i+1))
	}
	w.calm()
	return w
}

// renew gives a node an empty disk.
func (w *world) renew(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.disks[id] = disk{raft.NewInmemStore(), newMemorySnapshots(), new(cluster.MemoryHistory)}
}

func (w *world) disk(id string) disk {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.disks[id]
}

// openWorld returns a cluster whose nodes are open.
func openWorld(t *testing.T, run swarm.Run, b bug, tune func(*cluster.Config)) *world {
	w := newWorld(t, run, b, tune)
	w.startAll()
	return w
}

// calm heals all network faults. Each link keeps its own latency, or everything would happen in one
// instant.
func (w *world) calm() {
	w.net.HealAll()
	latency := rand.New(rand.NewPCG(w.run.Seed, 2))
	for _, from := range w.peers {
		for _, to := range w.peers {
			if from.ID != to.ID {
				w.net.Delay(from.ID, to.ID, drawLatency(latency))
			}
		}
	}
	for _, mirror := range w.mirrors {
		for _, peer := range w.peers {
			w.net.Delay(mirror, peer.ID, drawLatency(latency))
			w.net.Delay(peer.ID, mirror, drawLatency(latency))
		}
	}
}

func drawLatency(random *rand.Rand) time.Duration {
	return time.Duration(200+random.IntN(2000)) * time.Microsecond
}

func (w *world) start(id string) {
	if _, err := w.open(w.t.Context(), id); err != nil {
		w.t.Fatalf("%s failed to open: %v", id, err)
	}
}

// config returns the configuration with which a node starts.
func (w *world) config(id string) cluster.Config {
	cfg := cluster.Config{
		ID: id, Peers: w.peers, Network: w.net.Host(id),
		HeartbeatTimeout: w.run.Heartbeat, ElectionTimeout: w.run.Heartbeat,
		SnapshotEntries: w.run.SnapshotEntries, TrailingLogs: w.run.TrailingLogs,
		MirrorToken: mirrorToken, LeaderWait: time.Second, Dir: w.dirs[id],
		Tune: func(e *cluster.Engine) {
			if disk := w.disk(id); w.dirs[id] == "" {
				e.Logs, e.Stable, e.Snapshots, e.History = disk.logs, disk.logs, disk.snapshots, disk.history
			}
			// The longest lease that Raft allows, so that a deposed leader stays unaware for as
			// long as possible.
			e.Config.LeaderLeaseTimeout = w.run.Heartbeat
			if w.safety != nil {
				w.safety.Observe(id, e.Config)
			}
		},
	}
	if w.tune != nil {
		w.tune(&cfg)
	}
	if w.isMirror(id) {
		cfg = asMirror(cfg)
	}
	if w.log != nil {
		cfg.Logger = w.logger(id)
	}
	return cfg
}

// open starts a node on its disk.
func (w *world) open(ctx context.Context, id string) (*cluster.Node, error) {
	node, err := cluster.Open(ctx, w.config(id))
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.nodes[id] = node
	return node, nil
}

func (w *world) logger(id string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: id, Output: w.log, Level: hclog.Info})
}

// stop closes a node and keeps its disk.
func (w *world) stop(id string) {
	node := w.take(id)
	if node == nil {
		return
	}
	if err := node.Err(); err != nil {
		w.find("node %s stopped unexpectedly: %v", id, err)
	}
	node.Close()
}

// nodeIDs returns the IDs of the members, then those of the mirrors.
func (w *world) nodeIDs() []string {
	var ids []string
	for _, peer := range w.peers {
		ids = append(ids, peer.ID)
	}
	return append(ids, w.mirrors...)
}

func (w *world) startAll() {
	for _, id := range w.nodeIDs() {
		w.start(id)
	}
}

// take marks a node as down and returns it, or nil if it was already down.
func (w *world) take(id string) *cluster.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	node := w.mu.nodes[id]
	delete(w.mu.nodes, id)
	return node
}

func (w *world) stopAll() {
	for _, id := range w.nodeIDs() {
		w.stop(id)
	}
}

// node returns a node, or nil while it is down.
func (w *world) node(id string) *cluster.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.nodes[id]
}

// others returns the IDs of the members except one.
func (w *world) others(id string) []string {
	return slices.DeleteFunc(w.nodeIDs()[:len(w.peers)], func(other string) bool { return other == id })
}

// leader returns the leader according to the first node that knows one.
func (w *world) leader() (id string, ok bool) {
	for _, peer := range w.peers {
		if node := w.node(peer.ID); node != nil {
			if id, ok := node.Leader(); ok {
				return id, true
			}
		}
	}
	return "", false
}

// restart stops a node and starts it again after a pause.
func (w *world) restart(id string, pause time.Duration) {
	w.stop(id)
	time.Sleep(pause)
	w.start(id)
}

// awaitLeader waits until all nodes are ready, and returns the leader.
func (w *world) awaitLeader() (leader string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, peer := range w.peers {
		if err := w.node(peer.ID).WaitReady(ctx); err != nil {
			w.find("%s has no leader: %v", peer.ID, err)
		}
		leader, _ = w.node(peer.ID).Leader()
	}
	return cmp.Or(leader, w.peers[0].ID)
}

// clock returns the virtual time since the start of the run.
func (w *world) clock() time.Duration { return time.Since(w.began) }

// find records a violation.
func (w *world) find(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.findings = append(w.mu.findings, fmt.Sprintf(format, args...))
}

// violate records a violation of a guarantee. The text says what was seen and what was expected.
func (w *world) violate(guarantee, format string, args ...any) {
	w.find("%s", violation(guarantee, "at %v %s", w.clock().Round(time.Millisecond), fmt.Sprintf(format, args...)))
}

func violation(guarantee, format string, args ...any) string {
	return fmt.Sprintf("violated %q: %s", guarantee, fmt.Sprintf(format, args...))
}

// forgetRaftHistory reports the violations of Raft's invariants so far, and checks the members
// that start from now on as a new cluster.
func (w *world) forgetRaftHistory() {
	for _, found := range w.safety.TakeViolations() {
		w.find("%v", found)
	}
	w.safety = new(raftcheck.Checker)
}

func (w *world) findings() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.findings
}

// recover requires, after all faults, that each node accepts a write and that all converge.
func (w *world) recover() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	newest := uint64(0)
	for _, id := range w.nodeIDs() {
		revision, err := w.node(id).Set(ctx, tree.Path{"healed", id}, 1)
		if err != nil {
			w.find("node %s accepts no write after the faults were healed: %v", id, err)
		}
		newest = max(newest, revision)
	}
	w.compare(ctx, newest)
	w.recovered = true
}

// compare requires that all nodes reach a revision and then have the same tree. Leases may still
// expire, so it retries until the revisions are equal.
func (w *world) compare(ctx context.Context, newest uint64) {
	for {
		digests, revisions := map[tree.Digest]string{}, map[uint64]bool{}
		reached := newest
		for _, id := range w.nodeIDs() {
			t, err := w.node(id).ReadAt(ctx, reached)
			if err != nil {
				w.find("node %s did not reach revision %d: %v", id, reached, err)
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
			w.find("replicas diverged: the digests are %v", digests)
		}
		return
	}
}
