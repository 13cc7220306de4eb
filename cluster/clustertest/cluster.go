package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
)

const (
	// MaxWait is how much virtual time a test may use. When it runs out, the test
	// fails and all nodes are closed, which unblocks calls that would wait forever.
	// [Cluster.Advance] and [Cluster.RandomFaults] reset the allowance to their
	// duration plus MaxWait.
	MaxWait = 30 * time.Minute
	// waitTimeout is the timeout for operations that a healthy cluster completes in a few seconds.
	waitTimeout = time.Minute
	// latency is the default delay of every link. Without it, all events would share one virtual instant.
	latency = 500 * time.Microsecond
	// longestIdleInterval bounds the time between two RPCs of an idle leader to a follower: twice
	// Raft's CommitTimeout, plus the round trip.
	longestIdleInterval = cluster.DefaultHeartbeatTimeout/2 + 4*latency
)

// Cluster is a set of nodes in the test process, with an in-memory network,
// in-memory disks and a virtual clock. Create one with [Run] or [New].
//
// Leader, Followers, AddMirror, Restart, Advance, RandomFaults, Converged and NothingLost
// must be called from the test's goroutine, because they call t.Fatal or synctest.Wait.
// The other methods are safe for concurrent use. Passing an unknown node ID to any
// method calls t.Fatal.
type Cluster struct {
	t       testing.TB
	nodes   *testcluster.Virtual
	tune    []func(*cluster.Config)
	began   time.Time
	seed    uint64
	random  *rand.Rand
	members []*member
	// watchdog fails a test that exceeds MaxWait.
	watchdog *time.Timer

	// mu guards the state of all nodes and the fields below. It is never held while blocking.
	mu      sync.Mutex
	mirrors []*member
	// latency is the delay of a link, and flush the flush time of a disk, without faults.
	latency, flush time.Duration
	// events is the event log for the failure report.
	events []string
	writes writeLog
}

// Run starts a cluster of n nodes named "a", "b", "c" and so on, waits until all
// are ready and the cluster has finished starting, and calls test. The tune functions can modify a node's configuration
// each time the node starts.
//
// The test runs in a [testing/synctest] bubble, where the clock jumps forward
// whenever all goroutines are blocked. When test returns, t.Context is canceled and
// the nodes are closed. Goroutines that the test started must exit within one
// minute of virtual time after that. If the test failed, Run logs each node's
// status, the faults injected and the end of each node's log.
func Run(t *testing.T, n int, test func(t *testing.T, c *Cluster), tune ...func(*cluster.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, New(t, n, tune...))
	})
}

// New starts a cluster as [Run] does, for a test that is already inside
// [synctest.Test]. It blocks until all nodes are ready and closes them during the
// test's cleanup. It calls t.Fatal outside a bubble, or if a node does not become
// ready.
func New(t testing.TB, n int, tune ...func(*cluster.Config)) *Cluster {
	t.Helper()
	if !inBubble() {
		t.Fatal("clustertest.New must be called inside testing/synctest.Test; or use clustertest.Run")
	}
	c := &Cluster{latency: latency, t: t, tune: tune, began: time.Now(), seed: seed(), writes: writeLog{acknowledged: map[string]expectation{}}}
	c.random = rand.New(rand.NewPCG(c.seed, 0))
	c.nodes = testcluster.New(t, n, c.configure)
	for _, peer := range c.nodes.Peers {
		c.members = append(c.members, &member{id: peer.ID})
		c.nodes.Disk(peer.ID).History = new(cluster.MemoryHistory)
	}
	c.watchdog = time.AfterFunc(MaxWait, c.expire)
	t.Cleanup(func() {
		c.watchdog.Stop()
		if t.Failed() {
			t.Log(c.report())
		}
		c.close()
		time.Sleep(waitTimeout) // let the test's goroutines exit
	})
	for _, id := range c.IDs() {
		c.setLag(c.member(id), 0)
		c.Restart(id)
	}
	for _, id := range c.IDs() {
		if err := c.Node(id).WaitReady(c.timeoutContext()); err != nil {
			t.Fatalf("%s is not ready: %v", id, err)
		}
	}
	c.finishStart()
	return c
}

// finishStart waits for what a new cluster does after it is ready: the leader raises the feature
// level, and then switches each follower to pipelined replication. A fault injected before that
// would meet a cluster that behaves as no running one does.
func (c *Cluster) finishStart() {
	// The wait is bounded, because a tune function can delay the raise.
	deadline := time.Now().Add(2 * time.Second)
	for slices.ContainsFunc(c.IDs(), c.belowKnownLevel) && time.Now().Before(deadline) {
		time.Sleep(10 * latency)
	}
	// The leader opens a pipeline after one RPC, and starts to use it after the next.
	time.Sleep(2 * longestIdleInterval)
}

func (c *Cluster) belowKnownLevel(id string) bool {
	status := c.Node(id).Status()
	return status.Level < status.KnownLevel
}

// inBubble reports whether the caller is in a synctest bubble.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait()
	return true
}

// timeoutContext returns a context with the default timeout.
func (c *Cluster) timeoutContext() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	c.t.Cleanup(cancel)
	return ctx
}

// expire fails a test that has timed out, and closes all nodes to unblock it.
func (c *Cluster) expire() {
	c.t.Errorf("test timed out after %v of virtual time, closing all nodes: a call is blocked forever, or a long sleep should use Advance", MaxWait)
	c.close()
}

// close closes all nodes, and waits for those that were killed. Mirrors come first, because they
// need a quorum to delete their ephemeral items.
func (c *Cluster) close() {
	for _, id := range c.Mirrors() {
		c.nodes.Stop(id)
	}
	c.nodes.StopAll()
}

// tailLines is how many lines of a node's log are kept.
const tailLines = 12

// tail keeps the last lines of a log, with the virtual time of each.
type tail struct {
	began time.Time

	mu    sync.Mutex
	ended bool
	lines []string
}

// Write implements io.Writer, for a logger that writes a line at a time.
func (l *tail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.lines = append(l.lines, since(l.began)+" "+strings.TrimSpace(string(line)))
		l.lines = l.lines[max(0, len(l.lines)-tailLines):]
	}
	return len(line), nil
}

// end discards all further lines, so that a killed node logs nothing.
func (l *tail) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

func (l *tail) last() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// since returns the virtual time since the test began.
func since(began time.Time) string {
	return fmt.Sprintf("%8.3fs", time.Since(began).Seconds())
}

// note appends to the event log. The caller must hold c.mu.
func (c *Cluster) note(format string, args ...any) {
	c.events = append(c.events, since(c.began)+" "+fmt.Sprintf(format, args...))
}

// report describes the cluster's state for a failed test.
func (c *Cluster) report() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "cluster state after %v, with %s=%d\n", time.Since(c.began), SeedVariable, c.seed)
	fmt.Fprintln(&b, "(the seed fixes the choices of RandomFaults, but not elections or goroutine scheduling: repeat with go test -count=100)")
	for _, m := range c.all() {
		if m.node != nil {
			fmt.Fprintln(&b, m)
		}
	}
	fmt.Fprintf(&b, "events:\n  %s\n", strings.Join(c.events, "\n  "))
	for _, m := range c.all() {
		if m.node != nil {
			fmt.Fprintf(&b, "log tail of %s:\n  %s\n", m.id, strings.Join(m.log.last(), "\n  "))
		}
	}
	return b.String()
}

// String describes the node's status and its leader.
func (m *member) String() string {
	s := m.node.Status()
	text := fmt.Sprintf("  %s: %s in term %d, leader %q, revision %d, digest %x", m.id, s.Role, s.Term, s.Leader, s.Revision, s.Digest[:4])
	switch {
	case m.mirror && s.Staleness > 0:
		text += fmt.Sprintf(", following %q, stale for %v", s.Upstream, s.Staleness)
	case m.mirror:
		text += fmt.Sprintf(", following %q", s.Upstream)
	}
	switch {
	case m.killed:
		text = fmt.Sprintf("  %s: killed", m.id)
	case s.Err != nil:
		text += ", stopped: " + s.Err.Error()
	case m.paused:
		text += ", paused"
	}
	if m.partitioned {
		text += ", partitioned"
	}
	return text
}
