package recipe_test

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// testCluster lets one test run its recipes on members or on mirrors. With mirrors, each member's
// ID also stands for one mirror: Node returns the mirror, and faults apply to both. A fault
// therefore also takes the member away from the other mirrors that follow it.
type testCluster struct {
	*clustertest.Cluster
	// mirrors has the mirror for each member. It is empty if the recipes run on members.
	mirrors map[string]string
}

type clusterTest = func(t *testing.T, c *testCluster)

// onBoth runs a test on members, and in the slow tier again on mirrors.
func onBoth(t *testing.T, n int, test clusterTest, tune ...func(*cluster.Config)) {
	t.Helper()
	t.Run("members", func(t *testing.T) { onMembers(t, n, test, tune...) })
	t.Run("mirrors", func(t *testing.T) {
		tier.Slow(t)
		onMirrors(t, n, test, tune...)
	})
}

// onBothFast runs a test on members and on mirrors in every tier. Each recipe has one such test.
func onBothFast(t *testing.T, n int, test clusterTest) {
	t.Helper()
	t.Run("members", func(t *testing.T) { onMembers(t, n, test) })
	t.Run("mirrors", func(t *testing.T) { onMirrors(t, n, test) })
}

func onMembers(t *testing.T, n int, test clusterTest, tune ...func(*cluster.Config)) {
	t.Helper()
	clustertest.Run(t, n, func(t *testing.T, c *clustertest.Cluster) { test(t, &testCluster{Cluster: c}) }, tune...)
}

func onMirrors(t *testing.T, n int, test clusterTest, tune ...func(*cluster.Config)) {
	t.Helper()
	onMembers(t, n, func(t *testing.T, c *testCluster) {
		c.mirrors = make(map[string]string)
		for _, id := range c.IDs() {
			c.mirrors[id] = c.AddMirror()
		}
		test(t, c)
	}, tune...)
}

// withMirrors returns the given members, followed by their mirrors.
func (c *testCluster) withMirrors(ids ...string) []string {
	all := slices.Clone(ids)
	for _, id := range ids {
		if mirror, ok := c.mirrors[id]; ok {
			all = append(all, mirror)
		}
	}
	return all
}

// Node returns the node on which the recipes for id run.
func (c *testCluster) Node(id string) *cluster.Node {
	return c.Cluster.Node(cmp.Or(c.mirrors[id], id))
}

func (c *testCluster) Partition(ids ...string) { c.Cluster.Partition(c.withMirrors(ids...)...) }

func (c *testCluster) Kill(id string) {
	for _, id := range c.withMirrors(id) {
		c.Cluster.Kill(id)
	}
}

func (c *testCluster) Lag(id string, late time.Duration) {
	c.Cluster.Lag(cmp.Or(c.mirrors[id], id), late)
}

func (c *testCluster) Restart(id string) { c.restartTogether(id) }

// restartTogether stops all the given nodes and then starts them. Members start first, because a
// mirror needs a quorum to start.
func (c *testCluster) restartTogether(ids ...string) {
	all := c.withMirrors(ids...)
	for _, id := range slices.Backward(all) {
		c.Cluster.Node(id).Close()
	}
	for _, id := range all {
		c.Cluster.Restart(id)
	}
}

// loseUpstream kills the member that a mirror follows, and restarts it after longer than a lease lasts.
func loseUpstream(t *testing.T, c *testCluster, mirror *cluster.Node) {
	t.Helper()
	lost := mirror.Status().Upstream
	c.Cluster.Kill(lost)
	c.Advance(ttl + time.Second)
	if status := mirror.Status(); !status.Ready || status.Upstream == lost {
		t.Fatalf("after the loss of %s, the mirror has status %+v", lost, status)
	}
	c.Cluster.Restart(lost)
	c.Converged()
}

// TestRecipesOutliveTheMemberOfTheirMirror holds or waits for every recipe on a mirror that loses
// its member twice. No lease may be lost, and no waiter may miss its turn.
func TestRecipesOutliveTheMemberOfTheirMirror(t *testing.T) {
	onMirrors(t, 3, func(t *testing.T, c *testCluster) {
		ctx, node, other := within(t, time.Hour), c.Node("a"), c.Node("b")
		var releases []release
		for name, start := range uses {
			releases = append(releases, must(start(ctx, t, node, tree.Path{"held", name}))(t))
		}
		blocker := must(mutexOn(t, other).Lock(ctx))(t)
		var waiters sync.WaitGroup
		waiters.Go(func() {
			if _, err := must(recipe.NewRWMutex(node, tree.Path{"rw"}, ttl))(t).Lock(ctx); err != nil {
				t.Errorf("the writer: %v", err)
			}
			if _, err := mutexOn(t, node).Lock(ctx); err != nil {
				t.Errorf("the waiter for the lock: %v", err)
			}
		})
		waiters.Go(func() {
			if task, err := queueOn(t, node, recipe.QueueConfig{}).Take(ctx); err != nil || task.Deliveries() != 1 || task.Ack(ctx) != nil {
				t.Errorf("the waiter for a task: %v, %v", task, err)
			}
		})
		var r recorder
		reaction := react(t, c, "a", r.on("a"))
		c.Advance(time.Second)
		counter, ids := must(recipe.NewCounter(node, tree.Path{"count"}))(t), must(recipe.NewIDs(node, tree.Path{"ids"}, 1))(t)
		before := leased(c.Converged())

		for round := range 2 {
			// These writes are in flight when the member dies.
			var writes sync.WaitGroup
			writes.Go(func() {
				if sum, err := counter.Add(ctx, 1); err != nil || sum != int64(round+1) {
					t.Errorf("the counter is %d in round %d: %v", sum, round, err)
				}
			})
			writes.Go(func() {
				if id, err := ids.Next(ctx); err != nil || id != int64(round+1) {
					t.Errorf("the ID is %d in round %d: %v", id, round, err)
				}
			})
			writes.Go(func() { order(t, node, round+1) })
			c.Advance(time.Duration(round+1) * 750 * time.Microsecond)
			loseUpstream(t, c, node)
			writes.Wait()
		}

		if after := leased(c.Converged()); len(before) < len(uses) || !maps.Equal(before, after) {
			t.Errorf("the leased items were %v, and are %v", before, after)
		}
		r.want(t, "a nothing synced", "a 1", "a 2")
		reaction.end(t)
		for _, release := range append(releases, blocker.Unlock) {
			if err := release(ctx); err != nil {
				t.Error(err)
			}
		}
		must(queueOn(t, other, recipe.QueueConfig{}).Put(ctx, 1))(t)
		waiters.Wait()
	})
}

// leased returns the revision at which each entry of the recipes in "held" and of the mutex was
// created. An entry that was lost and written again has a later one.
func leased(state *tree.Tree) map[string]uint64 {
	created := make(map[string]uint64)
	var walk func(path tree.Path)
	walk = func(path tree.Path) {
		item, _ := state.Get(path)
		created[path.String()] = item.Created()
		for key := range item.Children() {
			walk(path.Child(key))
		}
	}
	walk(tree.Path{"held"})
	walk(lockPath)
	return created
}

// TestKilledMirrorHandsOverItsWork kills only the mirror. Another mirror gets its lock, task and
// reaction when the leases expire, and none of its IDs.
func TestKilledMirrorHandsOverItsWork(t *testing.T) {
	onMirrors(t, 3, func(t *testing.T, c *testCluster) {
		ctx, victim, heir := within(t, time.Hour), c.Node("a"), c.Node("b")
		var r recorder
		react(t, c, "a", r.on("a"))
		c.Advance(time.Second)
		second := react(t, c, "b", r.on("b"))
		nextID := func(node *cluster.Node) int64 {
			return must(must(recipe.NewIDs(node, tree.Path{"ids"}, 10))(t).Next(ctx))(t)
		}
		firstID, held := nextID(victim), must(mutexOn(t, victim).Lock(ctx))(t)
		key := must(queueOn(t, heir, recipe.QueueConfig{}).Put(ctx, 1))(t)
		must(queueOn(t, victim, recipe.QueueConfig{}).Take(ctx))(t)

		killed := time.Now()
		c.Cluster.Kill(c.mirrors["a"])
		order(t, heir, 1)
		next := must(mutexOn(t, heir).Lock(ctx))(t)
		if took := time.Since(killed); took < ttl-time.Second || took > ttl+time.Second || next.Token() <= held.Token() || held.Context().Err() == nil {
			t.Errorf("the lock moved after %v, from token %d to %d", took, held.Token(), next.Token())
		}
		if task := must(queueOn(t, heir, recipe.QueueConfig{}).Take(ctx))(t); task.Key() != key || task.Deliveries() != 2 {
			t.Errorf("the task is %s, delivery %d", task.Key(), task.Deliveries())
		}
		if id := nextID(heir); id != firstID+10 {
			t.Errorf("ID %d follows the block of %d", id, firstID)
		}
		c.Advance(time.Second)
		r.want(t, "a nothing synced", "b 1")
		second.end(t)
	})
}
