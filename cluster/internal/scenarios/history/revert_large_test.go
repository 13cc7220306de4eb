package history

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// writeRecords gives each of the eight fields of n users the given value, and returns the tree.
func writeRecords(t *testing.T, node *cluster.Node, n int, value any) *tree.Tree {
	t.Helper()
	record := map[string]any{"a": value, "b": value, "c": value, "d": value, "e": value, "f": value, "g": value, "h": value}
	for first := 0; first < n; first += 500 {
		records := make(map[string]any)
		for i := first; i < min(first+500, n); i++ {
			records[fmt.Sprint("u", i)] = record
		}
		applyAll(t.Context(), t, node, cluster.Set(scenarios.UsersPath, records))
	}
	return node.Tree()
}

// openSmall opens a single node with the smallest memory budget.
func openSmall(t *testing.T) *cluster.Node {
	t.Helper()
	cfg := cluster.Config{ID: "a", Dir: t.TempDir(), Network: memnet.New().Host("a"), Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, MemoryBudget: cluster.MinMemoryBudget}
	node, err := cluster.Open(t.Context(), cfg)
	if err == nil {
		t.Cleanup(func() { node.Close() })
		err = node.WaitReady(testcluster.Within(t, time.Minute))
	}
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// largeRevert is the number of records from which a revert of all fields is prepared under smallestBudget.
const largeRevert = 400

func smallestBudget(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }

func expectUsers(t *testing.T, got, want *tree.Tree) {
	t.Helper()
	a, _ := got.Get(scenarios.UsersPath)
	b, _ := want.Get(scenarios.UsersPath)
	for change := range tree.DiffValues(a, b, scenarios.UsersPath) {
		t.Fatalf("%v is %.100v, want %.100v", change.Path, change.Old.Value().String(), change.New.Value().String())
	}
}

func TestLargeRevertIsPreparedWhileOthersWrite(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, leader, ctx := c.Node(c.AddMirror()), c.Node(c.Leader()), t.Context()
		want, wrong := writeRecords(t, leader, largeRevert, 1), writeRecords(t, leader, largeRevert+1, 2)
		for _, id := range c.IDs() {
			c.SlowDisk(id, 5*time.Millisecond)
		}
		writing, stop := context.WithCancel(ctx)
		var writer sync.WaitGroup
		writes, prepared := 0, make(map[string]bool)
		writer.Go(func() {
			for ; writing.Err() == nil; writes++ {
				applyAll(ctx, t, leader, cluster.Add(tree.Path{"other"}, 1))
				for _, id := range c.IDs() {
					prepared[id] = prepared[id] || scenarios.Inside(c.Node(id)).Preparation().Active()
				}
			}
		})
		revision, err := mirror.Revert(ctx, scenarios.UsersPath, want.Revision())
		stop()
		if writer.Wait(); err != nil {
			t.Fatal(err)
		}
		got := c.Converged()
		expectUsers(t, got, want)
		if other, _ := got.Get(tree.Path{"other"}); other.Value().Int() != int64(writes) || !prepared["a"] || !prepared["b"] || !prepared["c"] {
			t.Errorf("%v of %d other writes remain, and the preparations were %v", other.Value(), writes, prepared)
		}
		// Had the other writer reached the revision of the preparations, they would have been of no use.
		if revision <= wrong.Revision()+uint64(writes)+1 {
			t.Errorf("the revert has revision %d, after %d and %d writes", revision, wrong.Revision(), writes)
		}
		restartAll(c)
		if changes := scenarios.ListHistory(t, c.Node("b"), scenarios.UsersPath.Child("u0")); len(changes) != 3 || changes[0].Revision != revision || changes[0].Author != mirror.Status().ID {
			t.Errorf("the history is %+v", changes)
		}
		if _, err := c.Node("c").Revert(ctx, scenarios.UsersPath, revision-1); err != nil {
			t.Fatal(err)
		}
		expectUsers(t, c.Converged(), wrong)
	}, smallestBudget)
}

func TestLargeRevertKeepsTheGuaranteesOfASmallOne(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		cached, leased := scenarios.UsersPath.Child("cached"), scenarios.UsersPath.Child("u1")
		want := writeRecords(t, node, largeRevert, 1)
		target := applyAll(ctx, t, node, cluster.Put(cached, 1), cluster.Expire(cached, time.Hour))
		writeRecords(t, node, largeRevert+1, 2)
		applyAll(ctx, t, node, cluster.Remove(cached), cluster.Put(leased, 3), cluster.Expire(leased, time.Minute),
			cluster.Put(tree.Path{"dependent"}, 1), cluster.KeepWhile(tree.Path{"dependent"}, scenarios.UsersPath.Child(fmt.Sprint("u", largeRevert))))
		mutex, _ := recipe.NewMutex(node, scenarios.UsersPath.Child("lock"), time.Minute)
		held, err := mutex.Lock(ctx)
		if err != nil {
			t.Fatal(err)
		}
		events := make(chan cluster.Event, 10)
		go func() {
			for event := range node.Watch(ctx, tree.Subtree(leased.Child("a"))) {
				events <- event
			}
		}()
		<-events
		plan, err := node.PlanRevert(ctx, nil, target)
		if err != nil || plan.Skipped != 1 || plan.Persisted != 1 {
			t.Fatalf("%+v, %v", plan, err)
		}
		plan, _ = node.PlanRevert(ctx, scenarios.UsersPath, target)
		plan.SkipTemporary()
		keyed := func() context.Context {
			return idempotency.NewContext(ctx, &idempotency.Request{Key: "k", Content: sha256.New()})
		}
		for range 2 {
			// Nothing else writes, so the revert skips no revision.
			if revision, err := plan.Apply(keyed()); err != nil || revision != plan.Revision+1 || node.Tree().Revision() != revision {
				t.Fatalf("revision %d after %d, %v", revision, plan.Revision, err)
			}
		}
		if event := <-events; event.Value.Int() != 1 {
			t.Errorf("the watch got %+v", event)
		}
		if _, stays := node.Tree().Get(tree.Path{"dependent"}); stays {
			t.Error("the dependent of a removed item remains")
		}
		if err := held.Unlock(ctx); err != nil {
			t.Error(err)
		}
		c.Advance(2 * time.Minute)
		expectUsers(t, node.Tree(), want)
	}, smallestBudget)
}

func TestRejectedLargeRevertChangesNothing(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		want := writeRecords(t, node, largeRevert, strings.Repeat("x", 50))
		writeRecords(t, node, largeRevert, 2)
		plan, err := node.PlanRevert(ctx, scenarios.UsersPath, want.Revision())
		if err != nil {
			t.Fatal(err)
		}
		expectRejected := func(ctx context.Context, wanted error, conditions ...cluster.Condition) {
			t.Helper()
			before := node.Tree()
			if _, err := plan.Apply(ctx, conditions...); !errors.Is(err, wanted) || node.Tree() != before || scenarios.Inside(node).Preparation() != nil {
				t.Fatalf("got %v, want %v", err, wanted)
			}
		}
		cancelled, cancel := context.WithCancel(ctx)
		cancel()
		expectRejected(cancelled, context.Canceled)
		expectRejected(ctx, cluster.ErrExists, cluster.Missing(scenarios.UsersPath))
		for _, quota := range []cluster.Quota{{Bytes: 100 << 10}, {}} {
			if err := node.SetQuota(ctx, scenarios.UsersPath, quota); err != nil || errors.Is(plan.Check(ctx), cluster.ErrQuota) != (quota.Bytes > 0) {
				t.Fatal(err, plan.Check(ctx))
			}
			if quota.Bytes > 0 {
				expectRejected(ctx, cluster.ErrQuota)
			}
		}
		fill(t, node)
		expectRejected(ctx, cluster.ErrQuota)
		applyAll(ctx, t, node, cluster.Remove(tree.Path{"filler"}), cluster.Put(scenarios.UsersPath.Child("u7"), 7))
		expectRejected(ctx, cluster.ErrConflict)
	}, smallestBudget)
}

// fill writes until less than a kilobyte of the memory limit is left.
func fill(t *testing.T, node *cluster.Node) {
	t.Helper()
	for i := 0; node.Memory().Limit-node.Memory().State > 1<<10; i++ {
		size := min(node.Memory().Limit-node.Memory().State, 1<<20) / 2
		applyAll(t.Context(), t, node, cluster.Put(tree.Path{"filler", fmt.Sprint(i)}, strings.Repeat("x", int(size))))
	}
}

func TestRevertToAFullStateFitsAgain(t *testing.T) {
	tier.Long(t)
	mistakes := map[string]func(*testing.T, *cluster.Node){
		"removal": func(t *testing.T, node *cluster.Node) {
			applyAll(t.Context(), t, node, cluster.Remove(scenarios.UsersPath))
		},
		"few fields":  func(t *testing.T, node *cluster.Node) { writeRecords(t, node, 20, "") },
		"many fields": func(t *testing.T, node *cluster.Node) { writeRecords(t, node, largeRevert, "") },
		"other keys": func(t *testing.T, node *cluster.Node) {
			applyAll(t.Context(), t, node, cluster.Put(scenarios.UsersPath, map[string]string{"z": strings.Repeat("x", 200<<10)}))
		},
		"leases": func(t *testing.T, node *cluster.Node) {
			for i := range 20 {
				user := scenarios.UsersPath.Child(fmt.Sprint("u", i))
				applyAll(t.Context(), t, node, cluster.Put(user, 1))
			}
			for i := range 3 {
				user := scenarios.UsersPath.Child(fmt.Sprint("u", 20+i))
				applyAll(t.Context(), t, node, cluster.Put(user, 1), cluster.Expire(user, time.Hour))
			}
		},
	}
	for name, mistake := range mistakes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := openSmall(t)
				writeRecords(t, node, largeRevert, strings.Repeat("x", 40))
				fill(t, node)
				want := node.Tree()
				mistake(t, node)
				scenarios.ExpectReverted(t, node, scenarios.UsersPath, want)
			})
		})
	}
}
