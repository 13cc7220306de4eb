package clustertest

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/transport/memnet"
)

// member is the state of a member or mirror across restarts. Cluster.mu guards all fields except id and mirror.
type member struct {
	id     string
	mirror bool

	// node and log belong to the most recent run.
	node *cluster.Node
	log  *tail

	killed, paused bool
	// partitioned reports whether the current Partition names this node.
	partitioned bool
	// lag is the delay set by Lag.
	lag time.Duration
}

func (m *member) runs() bool { return !m.ended() && !m.paused }

// ended reports whether the node was killed or closed. It is false for a node that stopped itself after a
// failure.
func (m *member) ended() bool {
	select {
	case <-m.node.Done():
		return m.killed || m.node.Err() == nil
	default:
		return m.killed
	}
}

// reachableFrom reports whether messages from other reach m.
func (m *member) reachableFrom(other *member) bool {
	return m.runs() && other.runs() && m.partitioned == other.partitioned
}

// member returns the member or mirror with the given ID, or calls t.Fatal.
func (c *Cluster) member(id string) *member {
	c.t.Helper()
	c.mu.Lock()
	nodes := c.all()
	c.mu.Unlock()
	i := slices.IndexFunc(nodes, func(m *member) bool { return m.id == id })
	if i < 0 {
		c.t.Fatalf("unknown node %q; the nodes are %s", id, strings.Join(idsOf(nodes), ", "))
	}
	return nodes[i]
}

// IDs returns the IDs of all members in order, including members that are down.
// [Cluster.Mirrors] returns those of the mirrors.
func (c *Cluster) IDs() []string { return idsOf(c.members) }

func idsOf(nodes []*member) []string {
	var ids []string
	for _, m := range nodes {
		ids = append(ids, m.id)
	}
	return ids
}

// Node returns the most recently started node with the given ID. After
// [Cluster.Kill] or Close, that node's calls fail with [cluster.ErrClosed]. After
// [Cluster.Restart], call Node again to get the new one.
func (c *Cluster) Node(id string) *cluster.Node {
	c.t.Helper()
	m := c.member(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	return m.node
}

// Network returns the in-memory network, on which each node's host name is its ID.
// A service that listens on a node's host is paused and disconnected along with
// that node. The network also offers finer-grained faults, which [Cluster.Leader],
// [Cluster.Followers] and the failure report do not take into account.
func (c *Cluster) Network() *memnet.Network { return c.nodes.Net }

// Restart starts a node from the contents of its disk and returns the new node. If
// the old node is still running, Restart first shuts it down gracefully. It does
// not wait for the new node to become ready, and calls t.Fatal if the node cannot
// be opened.
//
// A mirror starts empty, so for a mirror Restart blocks and fails as
// [Cluster.AddMirror] does. Restore the quorum and heal its partition first.
func (c *Cluster) Restart(id string) *cluster.Node {
	c.t.Helper()
	m := c.member(id)
	c.Resume(id)
	c.nodes.Stop(id)
	node, err := c.nodes.TryStart(c.timeoutContext(), id)
	if err != nil {
		c.t.Fatalf("%s failed to start: %v", id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.node, m.killed = node, false
	c.note("started %s", id)
	return node
}

// configure completes the configuration of a node that is starting, and begins a new log for it.
func (c *Cluster) configure(cfg *cluster.Config) {
	m, log := c.member(cfg.ID), &tail{began: c.began}
	c.mu.Lock()
	m.log = log
	c.mu.Unlock()
	cfg.Mirror, cfg.MirrorToken = m.mirror, mirrorToken
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: log, DisableTime: true, Level: hclog.Info})
	if m.mirror {
		for _, peer := range cfg.Peers {
			cfg.Join = append(cfg.Join, peer.Address)
		}
		// Mirrors have a Tune too, because tune functions wrap it.
		cfg.Peers, cfg.Tune = nil, func(*cluster.Engine) {}
	}
	for _, tune := range c.tune {
		tune(cfg)
	}
}

// Kill simulates a power failure: the node stops at once, its connections break,
// and unflushed disk writes are lost. The node stays down until [Cluster.Restart].
// Killing a node twice has no further effect.
func (c *Cluster) Kill(id string) {
	c.t.Helper()
	m := c.member(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.killed {
		return
	}
	m.killed, m.paused = true, false
	c.note("killed %s", id)
	m.log.end()
	c.nodes.Kill(id)
}

// Leader blocks until a quorum of nodes can reach and agree on a leader, and
// returns the leader's ID. A paused or isolated former leader does not count.
// A new leader may not have applied every acknowledged write yet, so check its
// state with [cluster.Node.Read] or [Cluster.Converged].
// Leader calls t.Fatal if there is no leader within one minute of virtual time.
func (c *Cluster) Leader() string {
	c.t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if id := c.leading(); id != "" {
			return id
		}
	}
	c.t.Fatalf("no leader with a quorum after %v", waitTimeout)
	return ""
}

// leading returns the ID of the node that a quorum, including the node itself, can reach and regards as
// leader. It returns "" if there is none.
func (c *Cluster) leading() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, leader := range c.members {
		own, _ := leader.node.Leader()
		followers := 0
		for _, m := range c.members {
			if id, _ := m.node.Leader(); id == leader.id && m.reachableFrom(leader) {
				followers++
			}
		}
		if own == leader.id && followers > len(c.members)/2 {
			return leader.id
		}
	}
	return ""
}

// Followers waits for a leader as [Cluster.Leader] does, then returns the IDs of
// the other running members that the leader can reach.
func (c *Cluster) Followers() []string {
	c.t.Helper()
	leader := c.member(c.Leader())
	c.mu.Lock()
	defer c.mu.Unlock()
	var ids []string
	for _, m := range c.members {
		if m != leader && m.reachableFrom(leader) {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// mirrorToken is the default Config.MirrorToken of all nodes.
const mirrorToken = "clustertest"

// AddMirror starts a mirror, blocks until it is ready, and returns its ID: "m1", "m2"
// and so on. It calls t.Fatal if the mirror reaches no ready member within one minute of
// virtual time. During a partition, the mirror starts on the side that was not named.
//
// The tune functions of [Run] also configure mirrors, and see Config.Mirror set. Every
// method that takes a node ID accepts a mirror's. [Cluster.Converged], [Cluster.NothingLost]
// and [Cluster.RandomFaults] include mirrors, whereas [Cluster.IDs], [Cluster.Leader] and
// [Cluster.Followers] return only members.
func (c *Cluster) AddMirror() string {
	c.t.Helper()
	c.mu.Lock()
	m := &member{id: "m" + strconv.Itoa(len(c.mirrors)+1), mirror: true}
	c.mirrors = append(c.mirrors, m)
	for _, other := range c.all() {
		c.link(m, other)
		c.link(other, m)
	}
	c.mu.Unlock()
	c.Restart(m.id)
	return m.id
}

// Mirrors returns the IDs of all mirrors in the order in which they were added, including
// mirrors that are down.
func (c *Cluster) Mirrors() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return idsOf(c.mirrors)
}

// all returns the members, then the mirrors. The caller must hold c.mu.
func (c *Cluster) all() []*member { return slices.Concat(c.members, c.mirrors) }

// allIDs returns the IDs of the members, then those of the mirrors.
func (c *Cluster) allIDs() []string { return append(c.IDs(), c.Mirrors()...) }
