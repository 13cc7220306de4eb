package recipe_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// maxGap is the longest time without an owner that a deploy or a failed join may cause.
const maxGap = 3 * time.Second

// defaultFleet returns a fleet with default settings.
func defaultFleet(t *testing.T, count int) *fleet {
	f := newFleet(t, count)
	f.cfg.TTL = 0
	return f
}

// startAll starts n instances, whose names begin with prefix.
func (f *fleet) startAll(node recipe.Node, prefix string, n int) (stops []func() error) {
	for i := range n {
		stops = append(stops, f.start(node, fmt.Sprint(prefix, i)))
	}
	return stops
}

// checkGaps checks that n instances share all partitions, and that none has been without an owner for long.
func (f *fleet) checkGaps(n int) (starts int) {
	f.t.Helper()
	starts = f.check("at the end", n)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.longestGap > maxGap {
		f.t.Errorf("a partition had no owner for %v", f.longestGap)
	}
	return starts
}

// mortalNode stops writing, like a process that has crashed, once it has used up its writes.
type mortalNode struct {
	recipe.Node
	left atomic.Int64
}

func mortal(node recipe.Node, writes int64) *mortalNode {
	n := &mortalNode{Node: node}
	n.left.Store(writes)
	return n
}

func (n *mortalNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if n.left.Add(-1) < 0 {
		return cluster.Result{}, cluster.ErrClosed
	}
	return n.Node.Apply(ctx, ops...)
}

func TestCountChangesAfterAllMembersHaveStopped(t *testing.T) {
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		before, after := defaultFleet(t, 8), defaultFleet(t, 12)
		after.cfg.Failed = func(int, error) {}
		var stops []func() error
		for _, id := range names {
			stops = append(stops, before.start(c.Node(id), id))
		}
		c.Advance(settle)
		for i, id := range names { // the last instance has no quorum to release its lease
			_ = stops[i]()
			c.Kill(id)
		}
		c.Advance(time.Hour)
		for _, id := range names {
			c.Restart(id)
		}
		for _, id := range names {
			after.start(c.Node(id), id)
		}
		c.Advance(recipe.DefaultTTL + 2*settle)
		after.check("with the new count", 3)
	})
}

func TestRollingDeployChangesCount(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		before, after, node := defaultFleet(t, 8), defaultFleet(t, 12), c.Node("a")
		var reports atomic.Int64
		after.cfg.Failed = func(_ int, err error) {
			if reports.Add(1); !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("reported: %v", err)
			}
		}
		stops := before.startAll(node, "old", 3)
		c.Advance(settle)
		for i, stop := range stops {
			after.start(node, fmt.Sprint("new", i))
			c.Advance(25 * time.Second)
			if before.check("during the deploy", 3-i); len(after.current()) > 0 {
				t.Fatal("instances with two counts work at the same time")
			}
			_ = stop()
		}
		if got := reports.Load(); got != 4 {
			t.Errorf("%d reports, want one from each instance, and a second from the first", got)
		}
		c.Advance(time.Second)
		if a, _ := recipe.AssignmentAt(node.Tree(), shardsPath); a.Count() != 12 || len(a.Unowned()) > 0 {
			t.Errorf("1 s after the last old instance has stopped: %v", a)
		}
		c.Advance(settle)
		after.check("after the deploy", 3)
	})
}

func TestSurgeDeployLeavesNoPartitionWithoutAnOwner(t *testing.T) {
	sizes := tier.Pick([][2]int{{2, 2}, {5, 2}}, [][2]int{{1, 1}, {2, 1}, {2, 2}, {3, 1}, {3, 3}, {5, 2}, {8, 2}, {8, 8}})
	delays := tier.Pick([]int{2, 12}, []int{0, 2, 5, 9, 10, 12, 30, 200})
	for _, size := range sizes {
		for _, delay := range delays {
			n, surge := size[0], size[1]
			t.Run(fmt.Sprintf("%d of %d for %d s", surge, n, delay), func(t *testing.T) {
				onBoth(t, 1, func(t *testing.T, c *testCluster) {
					f, node := defaultFleet(t, 32), c.Node("a")
					stops := f.startAll(node, "old", n)
					c.Advance(settle)
					for batch := range slices.Chunk(stops, surge) {
						f.startAll(node, rand.Text(), len(batch))
						c.Advance(time.Duration(delay)*time.Second + 50*time.Millisecond)
						for _, stop := range batch {
							_ = stop()
							c.Advance(70 * time.Millisecond)
						}
					}
					c.Advance(settle)
					f.checkGaps(n)
				})
			})
		}
	}
}

func TestSlowSurgeDeployLeavesNoPartitionWithoutAnOwner(t *testing.T) {
	tier.Slow(t)
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f, node := defaultFleet(t, 12), c.Node("a")
		stops := f.startAll(node, "old", 3)
		c.Advance(settle)
		for _, stop := range stops {
			f.startAll(node, rand.Text(), 1)
			c.Advance(4*time.Minute + 50*time.Millisecond)
			_ = stop()
		}
		c.Advance(settle)
		f.checkGaps(3)
	})
}

func TestOwnerKeepsItsPartitionsFromAnInstanceThatDies(t *testing.T) {
	for name, joins := range map[string]int{"once": 1, "crash loop": 15} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				f := defaultFleet(t, 24)
				f.startAll(c.Node("a"), "healthy", 2)
				c.Advance(settle)
				f.check("before", 2)
				for i := range joins {
					node := mortal(c.Node("a"), 1000)
					f.start(node, fmt.Sprint("dying", i))
					c.Advance(time.Second)
					node.left.Store(0)
					c.Advance(2100 * time.Millisecond)
				}
				c.Advance(recipe.DefaultTTL + settle)
				if starts := f.checkGaps(2); starts > 0 {
					t.Errorf("%d partitions were restarted", starts)
				}
			})
		})
	}
}

func TestReceiverDiesDuringTheHandoff(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		f, node := defaultFleet(t, 24), mortal(c.Node("a"), 1000)
		f.linger = time.Second
		f.startAll(c.Node("a"), "healthy", 2)
		c.Advance(settle)
		f.check("before", 2)
		f.start(node, "dying")
		c.Advance(recipe.DefaultGrace + f.linger/2)
		node.left.Store(0)
		c.Advance(recipe.DefaultTTL + 2*settle)
		if starts := f.checkGaps(2); starts < 8 {
			t.Errorf("%d partitions were restarted, so the handoff had not begun", starts)
		}
	})
}

func TestInstanceThatSendsNoRequestsGetsItsShare(t *testing.T) {
	for name, alive := range map[string]bool{"alive": true, "dead": false} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				f, node := defaultFleet(t, 8), c.Node("a")
				f.start(node, "new")
				c.Advance(time.Second)
				// The writes are those of the release 86f8da97.
				entry := shardsPath.Child("instances").Child("released")
				must(node.Apply(t.Context(), cluster.Insert(entry, map[string]any{"owner": rand.Text(), "count": 8}), cluster.Expire(entry, recipe.DefaultTTL)))(t)
				c.Advance(recipe.DefaultGrace + 300*time.Millisecond)
				a, _ := recipe.AssignmentAt(node.Tree(), shardsPath)
				if !slices.Equal(a.Unowned(), []int{4, 5, 6, 7}) {
					t.Fatalf("after the grace period: %v", a)
				}
				if !alive {
					c.Advance(recipe.DefaultTTL)
					f.checkGaps(1)
					return
				}
				for _, p := range a.Unowned() {
					claim := shardsPath.Child("owners").Child(strconv.Itoa(p))
					must(node.Apply(t.Context(), cluster.Insert(claim, "released"), cluster.KeepWhile(claim, entry)))(t)
				}
				c.Advance(maxGap)
				if a, _ := recipe.AssignmentAt(node.Tree(), shardsPath); a.Owners[3] != "new" || a.Owners[4] != "released" {
					t.Errorf("at the end: %v", a)
				}
			})
		})
	}
}

// requestlessNode rejects the first write after the join, as a limit does when its room is used up.
type requestlessNode struct {
	recipe.Node
	writes atomic.Int64
}

func (n *requestlessNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if n.writes.Add(1) == 2 {
		return cluster.Result{}, cluster.ErrQuota
	}
	return n.Node.Apply(ctx, ops...)
}

func TestInstanceWhoseRequestIsRejectedGetsItsShare(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f := defaultFleet(t, 8)
		f.cfg.Grace = -1
		f.start(c.Node("a"), "a")
		c.Advance(time.Second)
		f.start(&requestlessNode{Node: c.Node("a")}, "b")
		c.Advance(500 * time.Millisecond)
		f.checkGaps(2)
	})
}

// In Kafka's eager protocol, a consumer that leaves and rejoins pauses all others.
func TestRestartOfOneInstanceDoesNotInterruptTheOthers(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f := defaultFleet(t, 12)
		stop := f.startAll(c.Node("a"), "i", 3)[0]
		c.Advance(settle)
		f.check("before", 3)
		for range 3 {
			_ = stop()
			c.Advance(4 * time.Second)
			stop = f.start(c.Node("a"), "i0")
			c.Advance(2 * time.Second)
			f.want("after a restart", 3, 4)
		}
	})
}

// In Akka's sharding, a handoff that involves a crashed node could block the rebalance.
func TestOwnerCrashesDuringTheHandoff(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f, node := defaultFleet(t, 12), mortal(c.Node("a"), 1000)
		f.linger = time.Second
		f.start(node, "crashing")
		f.start(c.Node("a"), "healthy")
		c.Advance(settle)
		f.start(c.Node("a"), "new")
		c.Advance(recipe.DefaultGrace + f.linger/2)
		node.left.Store(0)
		c.Advance(recipe.DefaultTTL + maxGap)
		f.check("after the lease has expired", 2)
	})
}

func TestSlowFunctionDoesNotIdleTheOtherPartitionsOfAStoppingInstance(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f := defaultFleet(t, 8)
		shards := f.on(c.Node("a"))
		stop := background(t, func(ctx context.Context) error {
			return shards.Run(ctx, "old", func(ctx context.Context, p recipe.Partition) error {
				if <-ctx.Done(); p.Index() == 0 {
					time.Sleep(8 * time.Second)
				}
				return nil
			})
		})
		c.Advance(settle)
		f.start(c.Node("a"), "new")
		go stop()
		c.Advance(maxGap)
		if got := len(f.current()); got != 7 {
			t.Errorf("the new instance has %d partitions, want 7", got)
		}
		c.Advance(settle)
		f.check("at the end", 1)
	})
}

func TestAssignmentAtNeedsNoConfiguration(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f, node := defaultFleet(t, 4), c.Node("a")
		must(node.Set(t.Context(), tree.Path{"other"}, map[string]any{"instances": []int{1}}))(t)
		for _, path := range []tree.Path{nil, shardsPath, {"other"}} {
			if a, ok := recipe.AssignmentAt(node.Tree(), path); ok {
				t.Errorf("at %v: %v", path, a)
			}
		}
		f.start(node, "a")
		c.Advance(time.Second)
		stop := f.start(node, "b")
		c.Advance(settle)
		_ = stop()
		a, ok := recipe.AssignmentAt(node.Tree(), shardsPath)
		if !ok || a.Count() != 4 || a.Owners[0] != "a" || !slices.Equal(a.Unowned(), []int{2, 3}) || listed(a.Instances) != "[a=null]" {
			t.Errorf("got %v, %t", a, ok)
		}
	})
}

// The room beyond a quota is fixed, so a larger entry would let fewer instances join.
func TestInstanceTakesNoMoreRoomThanInEarlierReleases(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		go starters["partitions"].run(t.Context(), node, tree.Path{"new"})
		must(node.Set(t.Context(), tree.Path{"old", "a"}, map[string]any{"owner": rand.Text(), "count": 2, "data": nil}))(t)
		c.Advance(time.Second)
		entry, _ := node.Tree().Get(tree.Path{"new", "instances", "a"})
		old, _ := node.Tree().Get(tree.Path{"old", "a"})
		if entry.Count() != old.Count() || entry.Bytes() > old.Bytes() {
			t.Errorf("the entry is %v, and was %v", entry.Value(), old.Value())
		}
	})
}
