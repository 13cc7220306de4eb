package members

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func stallBy(cfg *cluster.Config, stall func()) { testhook.StallBy(cfg, stall) }

// A round trip between two members takes up to four times the sum of their mean scheduling delays, and Raft pauses
// for up to 200 ms between heartbeats. If the total exceeds the leader's lease for both followers at once,
// Raft holds an election that is not a transfer. The constants below are mean delays, in milliseconds, that keep
// the total within half of the lease.
const (
	// leaderDelay is about the largest sum of the leader's and a follower's delay that fits in that time.
	leaderDelay = 70
	// newLeaderDelay is lower, because a new leader must also open its connections.
	newLeaderDelay = 50
)

// busyPoints returns points of the sweep at which the members' processes are short of CPU.
func busyPoints() (points []speedPoint) {
	add := func(p speedPoint, busy func(second int, leader string) [3]int, format string, args ...any) {
		p.name, p.busy, p.stall = fmt.Sprintf(format, args...), busy, stallBy
		points = append(points, p)
	}
	for _, delay := range []int{20, 32, leaderDelay} {
		add(speedPoint{yields: true, least: 760, fast: delay == leaderDelay}, steadyFlushes(0, 0, delay), "leader=%d", delay)
	}
	add(speedPoint{yields: true, writer: "c"}, steadyFlushes(0, 0, leaderDelay), "leader=%d,writer=c", leaderDelay)
	add(speedPoint{stays: true}, steadyFlushes(0, 0, 4), "leader=4")
	add(speedPoint{stays: true, least: 840}, steadyFlushes(100, 0, 0), "follower=100")
	add(speedPoint{stays: true}, steadyFlushes(30, 30, 50), "leader=50,followers=30")
	add(speedPoint{prefer: true, stays: true}, steadyFlushes(50, 0, 0), "preferred=50")
	for _, delay := range []int{10, 30, 50} {
		add(speedPoint{stays: true, fast: delay == 30}, steadyFlushes(delay, delay, delay), "all=%d", delay)
	}
	for _, delay := range []int{10, leaderDelay / 2} { // both ends are busy, so each gets half
		add(speedPoint{prefer: true, mostElections: 1}, steadyFlushes(delay, delay, delay), "all=%d,preferred", delay)
	}
	for _, burst := range [][2]int{{1, 10}, {3, 40}} {
		add(speedPoint{stays: true, fast: burst[0] == 3}, func(second int, _ string) (delays [3]int) {
			if second%burst[1] < burst[0] {
				delays[2] = leaderDelay
			}
			return delays
		}, "leader=%d,during=%d,of=%d", leaderDelay, burst[0], burst[1])
	}
	add(speedPoint{mostElections: 2, fast: true}, followingTheLeader(newLeaderDelay), "while-leading")
	add(speedPoint{prefer: true}, followingTheLeader(newLeaderDelay), "while-leading,preferred")
	add(speedPoint{prefer: true, zones: "c,b,a", mostElections: 6}, followingTheLeader(newLeaderDelay), "while-leading,all-listed")
	add(speedPoint{least: 250, mostElections: 6}, followingTheLeader(100), "while-leading=100")
	add(speedPoint{prefer: true, zones: "c,b,a", stays: true}, steadyFlushes(50, 50, 50), "all=50,all-listed")
	return points
}

// followingTheLeader returns a load that delays whichever member leads.
func followingTheLeader(delay int) func(int, string) [3]int {
	return func(_ int, leader string) (delays [3]int) {
		if leader != "" {
			delays[leader[0]-'a'] = delay
		}
		return delays
	}
}

func TestLeaderYieldsOnlyIfItsProcessIsMuchBusierThanAnother(t *testing.T) {
	tier.Long(t)
	sweep(t, busyPoints())
}

// withBusyMember runs a test on three members. The one that the test stores in busy waits 100 ms for a CPU.
func withBusyMember(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, busy *atomic.Value)) {
	var busy atomic.Value
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) { test(t, c, &busy) }, func(cfg *cluster.Config) {
		id := cfg.ID
		cfg.Zone = "shared"
		stallBy(cfg, func() {
			if busy.Load() == id {
				time.Sleep(100 * time.Millisecond)
			}
		})
	})
}

// Readers wait for the leader too.
func TestBusyLeaderYieldsWithoutWritesAndReportsItsDelay(t *testing.T) {
	withBusyMember(t, func(t *testing.T, c *clustertest.Cluster, busy *atomic.Value) {
		leader := c.Leader()
		busy.Store(leader)
		if c.Advance(12 * time.Second); c.Leader() == leader {
			t.Errorf("%q still leads", leader)
		}
		for _, id := range c.IDs() {
			if sum := scenarios.MetricValue(c.Node(id), "gstate_scheduling_delay_seconds"); sum > 3 != (id == leader) {
				t.Errorf("%q has waited for %v s, and %q is busy", id, sum, leader)
			}
		}
	})
}

func TestLoadThatFollowsTheLeaderMovesItEverMoreRarely(t *testing.T) {
	tier.Long(t)
	for _, zones := range []string{cluster.NoLeaderZones, "shared"} {
		t.Run(zones, func(t *testing.T) { testLoadThatFollowsTheLeader(t, zones) })
	}
}

func testLoadThatFollowsTheLeader(t *testing.T, zones string) {
	withBusyMember(t, func(t *testing.T, c *clustertest.Cluster, busy *atomic.Value) {
		node := c.Node(c.Leader())
		scenarios.MustApply(t, node, cluster.SetSettings(cluster.Settings{LeaderZones: zones}))
		term := node.Status().Term
		d, want := tier.Pick(5*time.Minute, 25*time.Minute), tier.Pick[uint64](2, 3)
		for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
			busy.Store(node.Status().Leader)
		}
		if elections := node.Status().Term - term; elections != want {
			t.Errorf("%d elections in %v, want %d", elections, d, want)
		}
	})
}

// jobInterval is longer than twice the first pause between transfers.
const jobInterval = 3 * time.Minute

// A jobRunner calls job at each multiple of jobInterval at which it is the node's turn, until ctx is done.
type jobRunner func(ctx context.Context, node *cluster.Node, job func(context.Context) error)

func runOnSchedule(ctx context.Context, node *cluster.Node, job func(context.Context) error) {
	schedule := scenarios.Must(recipe.NewSchedule(node, tree.Path{"job"}, recipe.ScheduleConfig{When: recipe.Every(jobInterval)}))
	_ = schedule.Run(ctx, func(ctx context.Context, _ recipe.Firing) error { return job(ctx) })
}

// runOnLeader cancels the job when the leader changes.
func runOnLeader(ctx context.Context, node *cluster.Node, job func(context.Context) error) {
	var observers sync.WaitGroup
	defer observers.Wait()
	for self := node.Status().ID; ctx.Err() == nil; {
		ctxutil.Sleep(ctx, time.Until(recipe.Every(jobInterval).Next(time.Now())))
		if leader, _ := node.Leader(); leader != self {
			continue
		}
		leading, cancel := context.WithCancel(ctx)
		observers.Go(func() {
			defer cancel()
			for leader, err := range node.ObserveLeader(leading) {
				if err != nil || leader.ID != self {
					return
				}
			}
		})
		_ = job(leading)
		cancel()
	}
}

func TestPeriodicJobMovesTheLeaderEverMoreRarely(t *testing.T) {
	tier.Long(t)
	t.Run("ObserveLeader", func(t *testing.T) { testPeriodicJob(t, runOnLeader) })
	t.Run("schedule", func(t *testing.T) {
		tier.Slow(t)
		testPeriodicJob(t, runOnSchedule)
	})
}

func testPeriodicJob(t *testing.T, run jobRunner) {
	withBusyMember(t, func(t *testing.T, c *clustertest.Cluster, busy *atomic.Value) {
		jobs, mostElections := tier.Pick[uint64](3, 10), tier.Pick[uint64](2, 3)
		node := c.Node(c.Leader())
		term := node.Status().Term
		ctx, cancel := context.WithCancel(t.Context())
		var finished atomic.Uint64
		var runners sync.WaitGroup
		for _, id := range c.IDs() {
			runners.Go(func() {
				run(ctx, c.Node(id), func(ctx context.Context) error {
					busy.Store(id)
					defer busy.Store("")
					ctxutil.Sleep(ctx, 25*time.Second)
					if ctx.Err() == nil {
						finished.Add(1)
					}
					return ctx.Err()
				})
			})
		}
		c.Advance(time.Duration(jobs)*jobInterval + time.Minute)
		cancel()
		runners.Wait()
		elections := node.Status().Term - term
		t.Logf("%d elections, and %d of %d jobs finished", elections, finished.Load(), jobs)
		if elections > mostElections || finished.Load() < jobs-mostElections {
			t.Errorf("want at most %d elections and unfinished jobs", mostElections)
		}
	})
}

func TestWorkOfWhileLeadingIsNotCancelledForTheCPUThatItTakes(t *testing.T) {
	withBusyMember(t, func(t *testing.T, c *clustertest.Cluster, busy *atomic.Value) {
		leader := c.Leader()
		err := c.Node(leader).WhileLeading(testcluster.Within(t, 2*time.Minute), func(ctx context.Context, _ uint64) error {
			busy.Store(leader)
			time.Sleep(time.Minute)
			return ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		if c.Advance(12 * time.Second); c.Leader() == leader {
			t.Errorf("%q is still busy after the work, and still leads", leader)
		}
	})
}

func TestManualTransferToASlowMemberIsRespectedUntilItGetsSlower(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		node := c.Node(ids[0])
		slowDisks(c, ids, 2, 60, 2)
		defer scenarios.KeepWriting(t, node)()
		if err := node.TransferLeadership(testcluster.Within(t, time.Minute), ids[1]); err != nil {
			t.Fatal(err)
		}
		if c.Advance(40 * time.Second); c.Leader() != ids[1] {
			t.Fatalf("the leadership has moved on to %q", c.Leader())
		}
		slowDisks(c, ids, 2, 1500, 2)
		if c.Advance(15 * time.Second); c.Leader() == ids[1] {
			t.Errorf("%q still leads", ids[1])
		}
	})
}
