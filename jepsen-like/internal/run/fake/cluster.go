package fake

import (
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
	"example.com/gstate/jepsen-like/internal/run/nodes"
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

// HasNoRecipes tells the harness that a restore of this cluster neither keeps locks nor skips revisions.
func (c *Cluster) HasNoRecipes() {}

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

// Bug is a defect that the fake cluster can simulate.
type Bug string

// The bugs. None is a correct cluster.
const (
	None Bug = ""
	// LostWrite: some writes are acknowledged but not applied.
	LostWrite Bug = "lost write"
	// LateLoss: some items vanish without a removal.
	LateLoss Bug = "late loss"
	// DoubleInsert: an insert of an existing item is accepted.
	DoubleInsert Bug = "double insert"
	// StaleUpdate: an update of a removed item is accepted and recreates it.
	StaleUpdate Bug = "stale update"
	// IgnoredCondition: If-Match is ignored.
	IgnoredCondition Bug = "ignored condition"
	// RefusedButMade: some writes are rejected as busy, but applied.
	RefusedButMade Bug = "refused but made"
	// AppliedTwice: some writes take two revisions.
	AppliedTwice Bug = "applied twice"
	// SharedRevision: some writes get the previous write's revision.
	SharedRevision Bug = "shared revision"
	// StaleRead: linearizable reads return an old tree.
	StaleRead Bug = "stale read"
	// StaleRefusal: rejections name an old revision.
	StaleRefusal Bug = "stale refusal"
	// StaleValue: linearizable reads return an old value with the current revision.
	StaleValue Bug = "stale value"
	// MissingMember: reads of a set lack its oldest element.
	MissingMember Bug = "missing member"
	// AddedTwice: some increments are applied twice.
	AddedTwice Bug = "added twice"
	// FalseOutcome: an indeterminate write that was applied is reported as given up.
	FalseOutcome Bug = "false outcome"
	// UncheckedReads: transactions commit although their reads are stale.
	UncheckedReads Bug = "unchecked reads"
	// ForkedFeed: one node's change feed reports some wrong changes.
	ForkedFeed Bug = "forked feed"
	// SkippingFeed: one node's change feed skips some changes.
	SkippingFeed Bug = "skipping feed"
	// Diverged: one node reports a different digest.
	Diverged Bug = "diverged"
	// Nonsense: some reads fail with an internal error.
	Nonsense Bug = "nonsense"
	// Deaf: a node serves no writes after its first kill.
	Deaf Bug = "deaf"
	// NeverReady: a node never becomes ready after its first kill.
	NeverReady Bug = "never ready"
	// Crashing: a node exits unexpectedly.
	Crashing Bug = "crashing"
	// DivergedForAWhile: one node reports a different digest, and later the right one.
	DivergedForAWhile Bug = "diverged for a while"
	// BackwardRead: local reads return an old tree.
	BackwardRead Bug = "backward read"
	// IgnoredRevision: reads do not wait for the revision that they ask for.
	IgnoredRevision Bug = "ignored revision"
	// StuckNode: one node's local reads return the same old tree forever.
	StuckNode Bug = "stuck node"
	// EarlyLease: leases expire after half their TTL.
	EarlyLease Bug = "early lease"
	// EndlessLease: leases never expire.
	EndlessLease Bug = "endless lease"
	// Orphans: ephemeral items survive their node's kill.
	Orphans Bug = "orphans"
	// LostSession: ephemeral items expire while their node runs.
	LostSession Bug = "lost session"
	// LeftBehind: dependent items survive their owner.
	LeftBehind Bug = "left behind"
	// IgnoredLock: fenced writes are applied whoever holds the lock.
	IgnoredLock Bug = "ignored lock"
	// Leaking: a node leaks a file descriptor per request.
	Leaking Bug = "leaking"
	// WatchGap: a watch of every change skips some.
	WatchGap Bug = "watch with a gap"
	// WatchTwice: a resumed watch repeats the last event.
	WatchTwice Bug = "watch tells twice"
	// WatchForgets: a resumed watch skips the changes that it missed.
	WatchForgets Bug = "watch forgets"
	// WatchUnrelated: a watch sends some events without a change.
	WatchUnrelated Bug = "unrelated watch"
	// OldBackup: a backup contains an old tree.
	OldBackup Bug = "old backup"
	// MergingRestore: a restore keeps items that the backup lacks.
	MergingRestore Bug = "merging restore"
)

// Bugs returns all bugs.
func Bugs() []Bug {
	return []Bug{
		LostWrite, LateLoss, DoubleInsert, StaleUpdate, IgnoredCondition, RefusedButMade, AppliedTwice,
		SharedRevision, StaleRead, StaleRefusal, StaleValue, MissingMember, AddedTwice, FalseOutcome,
		UncheckedReads, ForkedFeed, SkippingFeed, Diverged, Nonsense, Deaf, NeverReady, Crashing,
		DivergedForAWhile, BackwardRead, IgnoredRevision, StuckNode, EarlyLease, EndlessLease, Orphans, LostSession,
		LeftBehind, IgnoredLock, Leaking, WatchGap, WatchTwice, WatchForgets, WatchUnrelated, OldBackup, MergingRestore,
	}
}

// An intermittent bug hits one write in bugEvery.
const bugEvery = 40

// transactionBugEvery is the same for bugs of transactions, which are a small share of all writes.
const transactionBugEvery = 3
