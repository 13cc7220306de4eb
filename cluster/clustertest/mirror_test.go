package clustertest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
)

func TestMirrorsAreNotMembers(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		set(t, c.Node("a"), 1)
		for range 4 {
			if node := c.Node(c.AddMirror()); node.Status().Role != cluster.RoleMirror || value(node) != int64(1) {
				t.Errorf("a new mirror has x = %v and status %+v", value(node), node.Status())
			}
		}
		if !slices.Equal(c.Mirrors(), []string{"m1", "m2", "m3", "m4"}) || len(c.IDs()) != 3 || len(c.Followers()) != 2 {
			t.Errorf("mirrors %v, members %v, followers %v", c.Mirrors(), c.IDs(), c.Followers())
		}
		old := c.Leader()
		c.Partition(append(c.Mirrors(), old)...)
		if c.Leader() == old {
			t.Error("mirrors count toward the quorum")
		}
	})
}

func TestFaultsApplyToMirrors(t *testing.T) {
	type action = func(c *clustertest.Cluster, id string)
	for name, fault := range map[string]struct{ begin, end action }{
		"partition": {func(c *clustertest.Cluster, id string) { c.Partition(id) }, func(c *clustertest.Cluster, _ string) { c.Heal() }},
		"pause":     {(*clustertest.Cluster).Pause, (*clustertest.Cluster).Resume},
		"kill":      {(*clustertest.Cluster).Kill, func(c *clustertest.Cluster, id string) { c.Restart(id) }},
		"lag":       {func(c *clustertest.Cluster, id string) { c.Lag(id, 400*time.Millisecond) }, func(c *clustertest.Cluster, id string) { c.Lag(id, 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				id := c.AddMirror()
				fault.begin(c, id)
				set(t, c.Node(c.Leader()), 1)
				c.Advance(300 * time.Millisecond)
				if value(c.Node(id)) != nil {
					t.Error("the mirror has received a write during the fault")
				}
				fault.end(c, id)
				c.Converged()
				if value(c.Node(id)) != int64(1) {
					t.Error("Converged did not wait for the mirror")
				}
				set(t, c.Node(id), 2)
			})
		})
	}
}

func TestNewMirrorIsSubjectToThePartition(t *testing.T) {
	outcome(t, func(_ testing.TB, c *clustertest.Cluster) {
		c.Partition(c.IDs()...)
		c.AddMirror()
	}).wantFailure(t, "m1 failed to start: ", "finding a ready member")
}

func TestKilledMirrorLeavesItsEphemeralItemsToExpire(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.AddMirror()
		if _, err := c.Node(id).Apply(t.Context(), cluster.Set(x, 1), cluster.Ephemeral(x, 10*time.Second)); err != nil {
			t.Fatal(err)
		}
		c.Kill(id)
		if _, err := c.Node(id).Set(t.Context(), x, 2); !errors.Is(err, cluster.ErrClosed) && !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("a write on a killed mirror: %v", err)
		}
		if _, ok := c.Converged().Get(x); !ok {
			t.Error("the killed mirror has deleted its item")
		}
		c.Advance(15 * time.Second)
		if _, ok := c.Converged().Get(x); ok {
			t.Error("the item has not expired")
		}
	})
}

func TestFailureReportDescribesMirrors(t *testing.T) {
	failed := outcome(t, func(_ testing.TB, c *clustertest.Cluster) {
		c.AddMirror()
		c.Partition(c.AddMirror())
		c.Converged()
	})
	failed.wantFailure(t, "the nodes did not converge: m2, ")
	report := strings.Join(failed.logged, "\n")
	for _, want := range []string{"m1: mirror in term", `, following "", stale for `, "s started m2", "log tail of m1:", "following member"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
}

func TestRandomFaultsReachMirrorsAndLoseNothing(t *testing.T) {
	tier.Long(t)
	t.Setenv(clustertest.SeedVariable, "1") // the assertion on the faults depends on the seed
	failed := outcome(t, func(t testing.TB, c *clustertest.Cluster) {
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for range 4 {
			id := c.AddMirror()
			writers.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					_, err := c.Node(id).Set(ctx, x.Child(id), n)
					c.Wrote(x.Child(id), n, err)
					time.Sleep(200 * time.Millisecond)
				}
			})
		}
		c.RandomFaults(tier.Pick(time.Minute, 5*time.Minute))
		stop()
		writers.Wait()
		c.NothingLost()
		item, _ := c.Converged().Get(x)
		t.Errorf("%d mirrors wrote", item.Len()) // a failure logs the faults
	})
	failed.wantFailure(t, "4 mirrors wrote")
	report := strings.Join(failed.logged, "\n")
	hit := func(fault string) bool { return strings.Contains(report, "s "+fault+" m") }
	if !slices.ContainsFunc([]string{"partitioned", "paused", "killed"}, hit) || strings.Contains(report, "flush time of m") {
		t.Errorf("want a fault on a mirror, and none on its disk:\n%s", report)
	}
}
