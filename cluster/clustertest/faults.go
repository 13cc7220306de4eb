package clustertest

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"
)

// Partition separates the given nodes from the rest, replacing any earlier
// partition. Nodes on the same side still reach each other. Traffic across the
// partition is held, and is delivered after [Cluster.Heal]. A mirror that is not named
// stays with the rest, even if it follows a member that is named.
func (c *Cluster) Partition(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.member(id)
	}
	c.split(ids, "partitioned "+strings.Join(ids, ", "))
}

// Heal removes the partition made by [Cluster.Partition]. It does not wait for
// nodes to catch up.
func (c *Cluster) Heal() { c.split(nil, "healed the partition") }

// split cuts all links between the given nodes and the others, and heals all other links.
func (c *Cluster) split(ids []string, what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note("%s", what)
	nodes := c.all()
	for _, m := range nodes {
		m.partitioned = slices.Contains(ids, m.id)
	}
	for _, from := range nodes {
		for _, to := range nodes {
			c.applyPartition(from, to)
		}
	}
}

// applyPartition cuts or heals the link from one node to another. The caller must hold c.mu.
func (c *Cluster) applyPartition(from, to *member) {
	if from.partitioned != to.partitioned {
		c.nodes.Net.Cut(from.id, to.id)
	} else {
		c.nodes.Net.Heal(from.id, to.id)
	}
}

// link applies the current partition and lag to a new link. The caller must hold c.mu.
func (c *Cluster) link(from, to *member) {
	if from != to {
		c.applyPartition(from, to)
		c.nodes.Net.Delay(from.id, to.id, c.latency+to.lag)
	}
}

// Pause holds all traffic to and from a node until [Cluster.Resume]. To its peers,
// the node looks like a stopped process: connections stay open and messages arrive
// late. The node's own goroutines, and those of the service on it, keep running and
// see stale state.
func (c *Cluster) Pause(id string) {
	c.t.Helper()
	c.setPaused(id, true)
}

// Resume undoes [Cluster.Pause] and delivers the held traffic. It does nothing if
// the node is not paused.
func (c *Cluster) Resume(id string) {
	c.t.Helper()
	c.setPaused(id, false)
}

func (c *Cluster) setPaused(id string, paused bool) {
	c.t.Helper()
	m := c.member(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case m.killed || m.paused == paused:
		return
	case paused:
		c.nodes.Net.Pause(id)
		c.note("paused %s", id)
	default:
		c.nodes.Net.Resume(id)
		c.note("resumed %s", id)
	}
	m.paused = paused
}

// SlowDisk makes each later flush of a node's disk take the given time. Zero
// restores the time of [Cluster.SetLatency]. By default, a node stops itself if a flush takes 20 s.
// SlowDisk has no effect on a mirror, which stores nothing.
func (c *Cluster) SlowDisk(id string, flush time.Duration) {
	c.t.Helper()
	m := c.member(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes.Disk(m.id).SetFlush(cmp.Or(flush, c.flush))
	c.note("set the disk flush time of %s to %v", id, flush)
}

// SetLatency gives all links a round-trip time, and all disks a flush time. By default a round trip takes
// 1 ms and a flush no time, which hides the leader's advantage when instances compete. With 2 ms for
// both, the cluster resembles one in three zones of a cloud region. The round-trip time also applies to
// mirrors that are added later, and [Cluster.Lag] adds to it. SetLatency replaces earlier calls of [Cluster.SlowDisk].
func (c *Cluster) SetLatency(roundTrip, flush time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latency, c.flush = roundTrip/2, flush
	for _, from := range c.all() {
		c.nodes.Disk(from.id).SetFlush(flush)
		for _, to := range c.all() {
			if from != to {
				c.nodes.Net.Delay(from.id, to.id, c.latency+to.lag)
			}
		}
	}
	c.note("set the round-trip time to %v and the flush time to %v", roundTrip, flush)
}

// Lag delays all traffic from other nodes to this one by late, so that the node
// serves stale local reads but can still write. Zero removes the delay. Keep late
// below half the heartbeat timeout, which is 1 s by default, or the node will
// consider the leader dead.
func (c *Cluster) Lag(id string, late time.Duration) {
	c.t.Helper()
	c.setLag(c.member(id), late)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note("delayed traffic to %s by %v", id, late)
}

// setLag sets the extra latency of all links to a node.
func (c *Cluster) setLag(m *member, late time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m.lag = late
	for _, other := range c.all() {
		if other != m {
			c.nodes.Net.Delay(other.id, m.id, c.latency+late)
		}
	}
}

// Advance moves the virtual clock forward by d, for example to expire a lease. It
// returns when everything that became due has run and all other goroutines are
// blocked again.
func (c *Cluster) Advance(d time.Duration) {
	c.watchdog.Reset(d + MaxWait)
	time.Sleep(d)
	synctest.Wait()
}

// SeedVariable is the environment variable that seeds [Cluster.RandomFaults]. If it
// is unset or is not a positive integer, the seed is 1. The seed fixes the kind,
// duration and target of each fault. It does not fix goroutine scheduling or election
// timeouts, and so not which node leads: one seed can both pass and fail.
const SeedVariable = "CLUSTERTEST_SEED"

func seed() uint64 {
	seed, _ := strconv.ParseUint(os.Getenv(SeedVariable), 10, 64)
	return cmp.Or(seed, 1)
}

// fault is a pair of functions that inject and undo a fault on one node.
type fault struct{ begin, end func(c *Cluster, id string) }

// faults lists the disk fault last, because it does not apply to mirrors.
var faults = []fault{
	{func(c *Cluster, id string) { c.Partition(id) }, func(c *Cluster, _ string) { c.Heal() }},
	{(*Cluster).Pause, (*Cluster).Resume},
	{(*Cluster).Kill, func(c *Cluster, id string) { c.Restart(id) }},
	{
		func(c *Cluster, id string) { c.SlowDisk(id, 200*time.Millisecond) },
		func(c *Cluster, id string) { c.SlowDisk(id, 0) },
	},
}

// RandomFaults injects one fault at a time for at least d of virtual time, and
// returns when the last fault has been undone. Each fault partitions, pauses or
// kills one node, or slows its disk, for 1 to 5 s. Half of the faults are aimed at
// the leader and the rest at a random member or mirror.
//
// Killed nodes are restarted. A service that used one must be recreated on the new
// node from [Cluster.Node].
func (c *Cluster) RandomFaults(d time.Duration) {
	c.t.Helper()
	c.watchdog.Reset(d + MaxWait)
	ids := c.allIDs()
	for end := time.Now().Add(d); time.Now().Before(end); {
		id := ids[c.random.IntN(len(ids))]
		if c.random.IntN(2) == 0 {
			id = c.Leader()
		}
		kinds := len(faults)
		if c.member(id).mirror {
			kinds--
		}
		fault := faults[c.random.IntN(kinds)]
		fault.begin(c, id)
		time.Sleep(time.Duration(1000+c.random.IntN(4000)) * time.Millisecond)
		fault.end(c, id)
		time.Sleep(time.Duration(c.random.IntN(3000)) * time.Millisecond)
	}
}
