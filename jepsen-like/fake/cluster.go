package fake

import (
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
	"example.com/gstate/jepsen-like/nodes"
)

const (
	// latency is the transit time of a request and of a response. It is long enough that a kill
	// usually hits some in flight.
	latency = 4 * time.Millisecond
	// electionTime is how long the cluster has no leader after losing one.
	electionTime = 300 * time.Millisecond
	// staleness is the largest age of the tree that stale responses use.
	staleness = time.Second
	// stuckAt is a revision that a run reaches after about 1 s.
	stuckAt = 500
	// divergedUntil is a revision that a 6 s run passes.
	divergedUntil = 1500
)

// Cluster is a set of fake nodes that share one tree. It is safe for concurrent use. Create one
// with New.
type Cluster struct {
	ids []string
	bug Bug
	mu  struct {
		sync.Mutex
		nodes map[string]*node
		tree  *model.Tree
		// old is the tree at oldTime, for stale responses.
		old     *model.Tree
		oldTime time.Time
		// stuck is the state before revision stuckAt.
		stuck *model.Tree
		// lifetimes holds the lifetimes of the items that can expire.
		lifetimes map[string]life
		// log has all changes, in order.
		log []change
		// leader leads from the time elected on, and before that there is no leader. It may be
		// down.
		leader  string
		elected time.Time
		// changed is closed and replaced when the tree changes.
		changed chan struct{}
		// made counts writes, for intermittent bugs.
		made    int
		crashes []nodes.Crash
		// outcomes holds the outcomes of indeterminate writes, by ID.
		outcomes map[string]outcome
		backups  []saved
	}
}

type node struct {
	up bool
	// kills counts the node's kills. A response from before a kill is lost.
	kills int
	// starts counts the node's starts, and served its requests.
	starts, served int
	// resumed is closed when a pause ends; it is nil when the node is not
	// paused.
	resumed chan struct{}
	// ended is closed when the node is killed.
	ended chan struct{}
}

// New returns a cluster with the given bug. Its nodes are stopped.
func New(ids []string, bug Bug) *Cluster {
	c := &Cluster{ids: ids, bug: bug}
	c.mu.nodes = map[string]*node{}
	for _, id := range ids {
		c.mu.nodes[id] = &node{}
	}
	c.mu.tree = model.New()
	c.mu.old = c.mu.tree.Clone()
	c.mu.lifetimes, c.mu.outcomes = map[string]life{}, map[string]outcome{}
	c.mu.leader, c.mu.changed = ids[0], make(chan struct{})
	return c
}

// IDs returns the IDs of all nodes.
func (c *Cluster) IDs() []string { return c.ids }

// Addresses returns the base URL of each node, by ID.
func (c *Cluster) Addresses() map[string]string {
	addresses := map[string]string{}
	for _, id := range c.ids {
		addresses[id] = "http://" + id
	}
	return addresses
}

// Running reports whether a node runs and is not paused.
func (c *Cluster) Running(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.mu.nodes[id]
	return n.up && n.resumed == nil
}

// Start starts a node that is down.
func (c *Cluster) Start(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.mu.nodes[id]; !n.up {
		n.up, n.ended = true, make(chan struct{})
		n.starts++
	}
	return nil
}

// Starts returns how often a node was started so far.
func (c *Cluster) Starts(id string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.nodes[id].starts
}

// Kill stops a node, even a paused one, and resets its connections.
func (c *Cluster) Kill(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.mu.nodes[id]
	if !n.up {
		return nil
	}
	n.up = false
	n.kills++
	close(n.ended)
	n.endPause()
	c.deposeLocked(id)
	c.endSessionLocked(id)
	if c.bug == Crashing {
		c.mu.crashes = append(c.mu.crashes, nodes.Crash{Node: id, At: time.Now(), Status: "exit status 2", Log: "none"})
	}
	return nil
}

// CanPause returns nil.
func (c *Cluster) CanPause() error { return nil }

// Pause blocks a node's requests until Resume.
func (c *Cluster) Pause(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.mu.nodes[id]; n.up && n.resumed == nil {
		n.resumed = make(chan struct{})
		c.deposeLocked(id)
	}
	return nil
}

// Resume ends a pause.
func (c *Cluster) Resume(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.nodes[id].endPause()
	return nil
}

func (n *node) endPause() {
	if n.resumed != nil {
		close(n.resumed)
		n.resumed = nil
	}
}

// deposeLocked starts an election of the next node if id is the leader.
func (c *Cluster) deposeLocked(id string) {
	if c.mu.leader != id {
		return
	}
	next := (slices.Index(c.ids, id) + 1) % len(c.ids)
	c.mu.leader = c.ids[next]
	c.mu.elected = time.Now().Add(electionTime)
}

// ledLocked reports whether the nodes have a leader.
func (c *Cluster) ledLocked() bool { return !time.Now().Before(c.mu.elected) }

// Crashes returns the unexpected exits.
func (c *Cluster) Crashes() []nodes.Crash {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.mu.crashes)
}

// Usage returns a plausible resource usage.
func (c *Cluster) Usage(id string) history.Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	usage := history.Usage{Start: c.mu.nodes[id].starts, Memory: 20 << 20, Files: 20, Threads: 9}
	if c.bug == Leaking {
		usage.Files += c.mu.nodes[id].served
	}
	return usage
}
