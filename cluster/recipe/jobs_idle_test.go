package recipe_test

import (
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
)

// startIdle starts one worker on each node, through a wrapper that has only the methods of recipe.Node.
func startIdle(t *testing.T, c *clustertest.Cluster, ids ...string) (workers []*jobWorker) {
	for _, id := range ids {
		workers = append(workers, startWork(t, jobsOn(t, struct{ recipe.Node }{c.Node(id)}, recipe.QueueConfig{}), 1, recipe.WorkOptions{}, lasting(0)))
	}
	c.Advance(time.Second)
	return workers
}

// expectWorkers checks that an operator on node sees an idle queue with one worker on each of the given nodes.
func expectWorkers(t *testing.T, node *cluster.Node, ids ...string) {
	t.Helper()
	var want []recipe.QueueWorkers
	for _, id := range slices.Sorted(slices.Values(ids)) {
		want = append(want, recipe.QueueWorkers{Node: id, Count: 1})
	}
	if got := recipe.NewInspector(node, nil).Workers(queuePath); !slices.Equal(got, want) {
		t.Errorf("the workers are %v, want %v", got, want)
	}
	inspected(t, node, queuePath, "idle")
	within, _ := node.Declared(queuePath.Child(queuelayout.Tasks))
	if listed := slices.Collect(node.Declarations(cluster.DeclarationFilter{})); len(listed) != 1 || !listed[0].Path.Equal(queuePath) || !within.Path.Equal(queuePath) {
		t.Errorf("the declarations are %v, and the tasks lie within %v", listed, within)
	}
	if listed := slices.Collect(nodehook.Open(node.Internals()).RecentDeclarations(cluster.DeclarationFilter{})); len(listed) != 1 || !listed[0].Path.Equal(queuePath) {
		t.Errorf("the recipes are %v", listed)
	}
}

func TestIdleWorkersLeaveANewClusterEmpty(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		backup := must(c.Node("a").Backup(t.Context(), io.Discard))(t)
		startIdle(t, c, "a")
		must(c.Node("a").Restore(t.Context(), backup, nil, cluster.Unmodified(nil, 0)))(t)
	})
}

func TestIdleWorkersBringNoRemovedAncestorBack(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, tenant := c.Node("a"), queuePath[:1]
		must(node.Put(t.Context(), queuePath.Child("note"), "x"))(t)
		startIdle(t, c, "a")
		expectWorkers(t, node, "a")
		must(node.Remove(t.Context(), tenant))(t)
		c.Advance(recipe.DefaultTTL)
		if item, exists := node.Tree().Get(tenant); exists {
			t.Errorf("%v is back", item.Value())
		}
	})
}

func TestIdleWorkersFillNoQuota(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		must(node.Apply(t.Context(), cluster.SetQuota(queuePath, cluster.Quota{Items: 20})))(t)
		startIdle(t, c, slices.Repeat([]string{"a"}, 20)...)
		if got := recipe.NewInspector(node, nil).Workers(queuePath); len(got) != 1 || got[0].Count != 20 || children(node, queuePath) > 0 {
			t.Errorf("the workers are %v, and the queue has %d children", got, children(node, queuePath))
		}
		putJobs(t, node, 0, 1, noOptions)
		c.Advance(time.Second)
		expectDone(t, node, 1)
	})
}

func TestOperatorPausesAnIdleQueueAtAFullQuota(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, tenant := t.Context(), c.Node("a"), queuePath[:1]
		startIdle(t, c, "a")
		operator := recipe.NewOperator(node, nil)
		if err := operator.PauseQueue(ctx, queuePath.Child(queuelayout.Tasks)); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("pausing a part of the queue: %v", err)
		}
		must(node.Put(ctx, tenant.Child("data"), make([]int, 100)))(t)
		must(node.Apply(ctx, cluster.SetQuota(tenant, cluster.Quota{Items: 100})))(t)
		noError(t, operator.PauseQueue(ctx, queuePath))
		noError(t, operator.ResumeQueue(ctx, queuePath))
		expectWorkers(t, node, "a")
	})
}

func TestIdleWorkersDoNotAffectARevert(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, delayed := c.Node("a"), queuePath.Child(queuelayout.Delayed)
		startIdle(t, c, "a")
		putJobs(t, node, 0, 1, func(int) recipe.PutOptions { return recipe.PutOptions{Delay: time.Hour} })
		before := node.Tree().Revision()
		must(node.Remove(t.Context(), delayed))(t)
		c.Advance(time.Second)
		must(node.Revert(t.Context(), queuePath[:1], before))(t)
		if children(node, delayed) != 1 {
			t.Error("the delayed job is not back")
		}
	})
}

func TestIdleWorkersWriteNothing(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := c.IDs()
		for len(ids) < tier.Pick(5, 30) {
			ids = append(ids, c.AddMirror())
		}
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		entriesWith := func(working ...string) uint64 {
			index := c.Node("a").Status().AppliedIndex
			startIdle(t, c, working...)
			c.Advance(time.Minute - time.Second)
			return c.Node("a").Status().AppliedIndex - index
		}
		c.Advance(5 * time.Second)
		without, with := entriesWith(), entriesWith(ids...)
		if t.Logf("%d log entries in a minute with %d instances, and %d without", with, len(ids), without); with > without {
			t.Fail()
		}
		for _, id := range ids {
			expectWorkers(t, c.Node(id), ids...)
		}
	})
}

func TestListOfWorkersFollowsCrashesAndStops(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := append(c.Followers(), c.AddMirror(), c.Leader())
		workers, observer := startIdle(t, c, ids...), c.Node(c.AddMirror())
		c.Kill(ids[3])
		c.Advance(10 * time.Second)
		expectWorkers(t, observer, ids...)
		c.Advance(recipe.DefaultTTL)
		expectWorkers(t, observer, ids[:3]...)
		noError(t, c.Node(ids[2]).Close())
		noError(t, c.Node(ids[0]).RemoveMember(t.Context(), ids[3]))
		noError(t, c.Node(ids[1]).Leave(t.Context()))
		c.Advance(5 * time.Second)
		expectWorkers(t, observer, ids[0])
		workers[0].stop()
		if got := recipe.NewInspector(c.Node(ids[0]), nil).Workers(queuePath); len(got) > 0 {
			t.Errorf("%v are listed after the stop", got)
		}
	})
}
