package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

func TestRevertGivesTheItemOfThatRevision(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		random := rand.New(rand.NewPCG(43, 1))
		var value func(depth int) any
		value = func(depth int) any {
			switch draw := random.IntN(4); {
			case depth == 0 || draw == 0:
				return random.IntN(3)
			case draw == 1:
				return []any{value(depth - 1), value(depth - 1), value(depth - 1)}[:random.IntN(4)]
			}
			return map[string]any{"a": value(depth - 1), string(rune('b' + random.IntN(2))): value(depth - 1)}
		}
		node := c.Node("a")
		trees := []*tree.Tree{node.Tree()}
		for i := range 150 {
			path := tree.Path{string(rune('a' + random.IntN(3)))}
			switch draw := random.IntN(10); {
			case i%50 == 49:
				restoreTree(t, node, map[string]any{"a": value(3), "b": value(3)})
				restartAll(c)
				node = c.Node("a")
			case draw < 4:
				applyAll(t.Context(), t, node, cluster.Put(path, value(3)))
			case draw < 5:
				applyAll(t.Context(), t, node, cluster.Delete(path))
			default:
				scenarios.ExpectReverted(t, node, path[:random.IntN(2)], trees[random.IntN(len(trees))])
			}
			trees = append(trees, node.Tree())
		}
	}, scenarios.QuickSnapshots)
}

func TestRevertNeitherBringsBackNorRemovesALock(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		lock := func(name string) *recipe.Held {
			mutex, _ := recipe.NewMutex(node, tree.Path{"app", name}, time.Minute)
			held, err := mutex.Lock(testcluster.Within(t, time.Second))
			if err != nil {
				t.Fatal(name, err)
			}
			return held
		}
		for _, end := range []string{"release", "removal", "restore"} {
			applyAll(ctx, t, node, cluster.Put(tree.Path{"app", "data"}, end), cluster.Put(tree.Path{"app", "cached"}, 1), cluster.Expire(tree.Path{"app", "cached"}, time.Second))
			first := lock("first")
			target := node.Tree().Revision()
			c.Advance(3 * time.Second)
			if end == "removal" {
				applyAll(ctx, t, node, cluster.Remove(tree.Path{"app"}))
			} else if end == "restore" {
				restoreTree(t, node, map[string]any{"app": map[string]int{"first": 1}})
			}
			_ = first.Unlock(ctx) // it may be lost
			applyAll(ctx, t, node, cluster.Put(tree.Path{"app", "data"}, "wrong"))
			second := lock("second")
			plan, err := node.PlanRevert(ctx, nil, target)
			if err != nil || plan.Skipped != 2 {
				t.Fatalf("%s: %+v, %v", end, plan, err)
			}
			plan.SkipTemporary()
			if _, err := plan.Apply(ctx); err != nil {
				t.Fatal(err)
			}
			data, _ := node.Tree().Get(tree.Path{"app", "data"})
			if _, cached := node.Tree().Get(tree.Path{"app", "cached"}); cached || data.Value().Str() != end {
				t.Errorf("%s: the tree is %v", end, node.Tree().Root().Value())
			}
			if err := errors.Join(second.Unlock(ctx), lock("first").Unlock(ctx)); err != nil {
				t.Errorf("%s: %v", end, err)
			}
		}
	})
}

func TestRevertMakesAnItemPermanentAgain(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, item, entry := t.Context(), tree.Path{"t", "w"}, tree.Path{"t", "w", "entry"}
		for _, end := range []string{"none", "expiry", "removal", "restart"} {
			node := c.Node("a")
			applyAll(ctx, t, node, cluster.Put(item, map[string]int{"x": 1}))
			want := node.Tree()
			applyAll(ctx, t, node, cluster.Insert(entry, 1), cluster.Expire(entry, time.Hour))
			target := node.Tree().Revision()
			// Neither a renewal nor a change of the lease's kind makes the entry count as data.
			applyAll(ctx, t, node, cluster.Put(entry, 2), cluster.Expire(entry, time.Hour))
			applyAll(ctx, t, node, cluster.Put(entry, 3), cluster.Persist(entry), cluster.Expire(entry, time.Hour))
			applyAll(ctx, t, node, cluster.Put(item, "oops"), cluster.Expire(cluster.Written, 3*time.Second))
			if end == "removal" {
				applyAll(ctx, t, node, cluster.Remove(item[:1]))
			} else if end != "none" {
				c.Advance(time.Minute)
			}
			if end == "restart" {
				restoreTree(t, node, map[string]any{}) // the earlier changes are then read from their encoding
				restartAll(c)
				node = c.Node("a")
			}
			if _, err := revertSkipping(ctx, node, item, target); err != nil {
				t.Fatal(end, err)
			}
			c.Advance(time.Minute)
			if got := node.Tree().Root().Value(); !got.Equal(want.Root().Value()) {
				t.Errorf("%s: the tree is %v", end, got)
			}
		}
		// An item that was created with its lease may be a lock, whatever its path had before.
		node := c.Node("a")
		target := node.Tree().Revision()
		applyAll(ctx, t, node, cluster.Remove(item), cluster.Insert(item, 1), cluster.Expire(item, time.Hour))
		if plan, err := node.PlanRevert(ctx, item, target); err != nil || plan.Persisted != 0 || plan.Leased != 1 {
			t.Errorf("%+v, %v", plan, err)
		}
	}, scenarios.QuickSnapshots)
}

func TestRevertCheckAgreesWithApply(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, random := c.Node("a"), t.Context(), rand.New(rand.NewPCG(43, 2))
		anyPath := func(least int) tree.Path {
			return tree.Path{"a", string(rune('a' + random.IntN(2))), string(rune('a' + random.IntN(3)))}[:least+random.IntN(4-least)]
		}
		outcomes := make(map[[2]bool]int)
		for range 400 {
			applyAll(ctx, t, node, []cluster.Op{cluster.Delete(anyPath(1)), cluster.Set(anyPath(1), "leaf"), cluster.Set(anyPath(2), []int{1, 2})}[random.IntN(3)])
			limited, limit := anyPath(1), 1+random.Uint64N(5)
			err := node.SetQuota(ctx, limited, []cluster.Quota{{Items: limit}, {Children: limit/3 + 1}, {Bytes: 1 + random.Uint64N(40)}}[random.IntN(3)])
			plan, planErr := node.PlanRevert(ctx, anyPath(0), random.Uint64N(node.Tree().Revision()+1))
			if err != nil || planErr != nil {
				t.Fatal(err, planErr)
			}
			checked := plan.Check(ctx)
			_, err = plan.Apply(ctx)
			outcome := [2]bool{errors.Is(err, cluster.ErrQuota), errors.Is(err, cluster.ErrWrongKind)}
			if outcomes[outcome]++; outcome != [2]bool{errors.Is(checked, cluster.ErrQuota), errors.Is(checked, cluster.ErrWrongKind)} {
				t.Fatalf("Check: %v; Apply: %v", checked, err)
			}
			if err := node.SetQuota(ctx, limited, cluster.Quota{}); err != nil {
				t.Fatal(err)
			}
		}
		if len(outcomes) != 3 {
			t.Errorf("the outcomes are %v", outcomes)
		}
	})
}

func TestRevertOfALargeSubtreeIsOneWriteWithinQuotas(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, ctx := c.Node(c.AddMirror()), t.Context()
		applyAll(ctx, t, mirror, cluster.Put(scenarios.UsersPath.Child("list"), []string{strings.Repeat("a", 200<<10), strings.Repeat("b", 300<<10), "c"}))
		want := writeUsers(t, mirror, 5)
		applyAll(ctx, t, mirror, cluster.Remove(scenarios.UsersPath))
		if err := mirror.SetQuota(ctx, scenarios.UsersPath, cluster.Quota{Bytes: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		if _, err := mirror.Revert(ctx, scenarios.UsersPath, want.Revision()); !errors.Is(err, cluster.ErrQuota) || mirror.Tree().Len() > 0 {
			t.Fatalf("beyond the quota: %v", err)
		}
		if err := mirror.SetQuota(ctx, scenarios.UsersPath, cluster.Quota{}); err != nil {
			t.Fatal(err)
		}
		scenarios.ExpectReverted(t, mirror, scenarios.UsersPath, want)
		c.Converged()
		if changes := scenarios.ListHistory(t, c.Node("b"), scenarios.UsersPath.Child("g4")); len(changes) != 3 || changes[0].Author != mirror.Status().ID {
			t.Errorf("%d changes", len(changes))
		}
	})
}

// The memory budget is small, so the history is on disk, and the revert exceeds the journal.
func TestLargeRemovalIsRevertedWithinTheMemoryLimit(t *testing.T) {
	tier.Slow(t)
	dir, ctx := t.TempDir(), testcluster.Within(t, 5*time.Minute)
	open := func() *cluster.Node {
		cfg := cluster.Config{ID: "a", Dir: dir, Network: memnet.New().Host("a"), Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, MemoryBudget: 128 << 20}
		node, err := cluster.Open(ctx, cfg)
		if err == nil {
			t.Cleanup(func() { node.Close() })
			err = node.WaitReady(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		return node
	}
	node := open()
	want := writeUsers(t, node, 9)
	applyAll(ctx, t, node, cluster.Remove(scenarios.UsersPath))
	if err := errors.Join(scenarios.Inside(node).TakeSnapshot(), node.Close()); err != nil {
		t.Fatal(err)
	}
	node = open()
	for i := 0; node.Memory().Limit-node.Memory().State > 5<<20; i++ {
		applyAll(ctx, t, node, cluster.Put(tree.Path{"filler", fmt.Sprint(i)}, strings.Repeat("x", 1<<20)))
	}
	if _, err := node.Revert(ctx, scenarios.UsersPath, want.Revision()); !errors.Is(err, cluster.ErrQuota) {
		t.Fatalf("beyond the memory limit: %v", err)
	}
	applyAll(ctx, t, node, cluster.Remove(tree.Path{"filler"}))
	empty := node.Tree()
	scenarios.ExpectReverted(t, node, scenarios.UsersPath, want)
	scenarios.ExpectReverted(t, node, nil, empty)
	expectOldest(t, node, 0)
}

func TestRevertIsRejected(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		_, revisions := scenarios.WriteOrders(t, node)
		stale, _ := node.PlanRevert(ctx, scenarios.OrdersPath, revisions[2])
		applyAll(ctx, t, node, cluster.Put(scenarios.OrdersPath, "a leaf"))
		if _, err := stale.Apply(ctx); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("a stale plan: %v", err)
		}
		if err := node.CompactHistory(ctx, revisions[1]); err != nil {
			t.Fatal(err)
		}
		cancelled, cancel := context.WithCancel(ctx)
		cancel()
		want := node.Tree()
		for wanted, revert := range map[error]func() (uint64, error){
			cluster.ErrCompacted: func() (uint64, error) { return node.Revert(ctx, scenarios.OrdersPath, revisions[0]) },
			cluster.ErrInvalid:   func() (uint64, error) { return node.Revert(ctx, scenarios.OrdersPath, 99) },
			cluster.ErrWrongKind: func() (uint64, error) { return node.Revert(ctx, scenarios.OrdersPath.Child("o1"), revisions[2]) },
			cluster.ErrExists: func() (uint64, error) {
				return node.Revert(ctx, scenarios.OrdersPath, revisions[2], cluster.Missing(scenarios.OrdersPath))
			},
			context.Canceled: func() (uint64, error) { return node.Revert(cancelled, scenarios.OrdersPath, revisions[2]) },
		} {
			if _, err := revert(); !errors.Is(err, wanted) || node.Tree() != want {
				t.Errorf("got %v, want %v", err, wanted)
			}
		}
	})
}
