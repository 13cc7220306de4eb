package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// expectReverted reverts an item to the revision of want, and compares it with that tree.
func expectReverted(t *testing.T, node *cluster.Node, path tree.Path, want *tree.Tree) {
	t.Helper()
	before := node.Tree().Revision()
	revision, err := node.Revert(t.Context(), path, want.Revision())
	if err != nil {
		t.Fatal(err)
	}
	got, _ := node.Tree().Get(path)
	if item, _ := want.Get(path); got.Exists() != item.Exists() || !got.Value().Equal(item.Value()) || revision > before+1 {
		t.Fatalf("%v at revision %d after %d is %.200v, want %.200v", path, revision, before, got.Value().String(), item.Value().String())
	}
}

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
				expectReverted(t, node, path[:random.IntN(2)], trees[random.IntN(len(trees))])
			}
			trees = append(trees, node.Tree())
		}
	}, quickSnapshots)
}

func TestRevertNeitherBringsBackNorRemovesALock(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		lock := func(name string) *recipe.Held {
			mutex, _ := recipe.NewMutex(node, path("app", name), time.Minute)
			held, err := mutex.Lock(within(t, time.Second))
			if err != nil {
				t.Fatal(name, err)
			}
			return held
		}
		for _, end := range []string{"release", "removal", "restore"} {
			applyAll(ctx, t, node, cluster.Put(path("app", "data"), end), cluster.Put(path("app", "cached"), 1), cluster.Expire(path("app", "cached"), time.Second))
			first := lock("first")
			target := node.Tree().Revision()
			c.Advance(3 * time.Second)
			if end == "removal" {
				applyAll(ctx, t, node, cluster.Remove(path("app")))
			} else if end == "restore" {
				restoreTree(t, node, map[string]any{"app": map[string]int{"first": 1}})
			}
			_ = first.Unlock(ctx) // it may be lost
			applyAll(ctx, t, node, cluster.Put(path("app", "data"), "wrong"))
			second := lock("second")
			plan, err := node.PlanRevert(ctx, nil, target)
			if err != nil || plan.Skipped != 2 {
				t.Fatalf("%s: %+v, %v", end, plan, err)
			}
			if _, err := plan.Apply(ctx); err != nil {
				t.Fatal(err)
			}
			data, _ := node.Tree().Get(path("app", "data"))
			if _, cached := node.Tree().Get(path("app", "cached")); cached || data.Value().Str() != end {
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
		ctx, item, entry := t.Context(), path("t", "w"), path("t", "w", "entry")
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
			if _, err := node.Revert(ctx, item, target); err != nil {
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
	}, quickSnapshots)
}

func TestRevertCheckAgreesWithApply(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, random := c.Node("a"), t.Context(), rand.New(rand.NewPCG(43, 2))
		anyPath := func(least int) tree.Path {
			return tree.Path{"a", string(rune('a' + random.IntN(2))), string(rune('a' + random.IntN(3)))}[:least+random.IntN(4-least)]
		}
		outcomes := make(map[[2]bool]int)
		for range 400 {
			applyAll(ctx, t, node, []cluster.Op{cluster.Delete(anyPath(1)), cluster.Put(anyPath(1), "leaf"), cluster.Put(anyPath(2), []int{1, 2})}[random.IntN(3)])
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
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, ctx := c.Node(c.AddMirror()), t.Context()
		applyAll(ctx, t, mirror, cluster.Put(usersPath.Child("list"), []string{strings.Repeat("a", 200<<10), strings.Repeat("b", 300<<10), "c"}))
		want := writeUsers(t, mirror, 5)
		applyAll(ctx, t, mirror, cluster.Remove(usersPath))
		if err := mirror.SetQuota(ctx, usersPath, cluster.Quota{Bytes: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		if _, err := mirror.Revert(ctx, usersPath, want.Revision()); !errors.Is(err, cluster.ErrQuota) || mirror.Tree().Len() > 0 {
			t.Fatalf("beyond the quota: %v", err)
		}
		if err := mirror.SetQuota(ctx, usersPath, cluster.Quota{}); err != nil {
			t.Fatal(err)
		}
		expectReverted(t, mirror, usersPath, want)
		c.Converged()
		if changes := listHistory(t, c.Node("b"), usersPath.Child("g4")); len(changes) != 3 || changes[0].Author != mirror.Status().ID {
			t.Errorf("%d changes", len(changes))
		}
	})
}

// The memory budget is small, so the history is on disk, and the revert exceeds the journal.
func TestLargeRemovalIsRevertedWithinTheMemoryLimit(t *testing.T) {
	dir, ctx := t.TempDir(), within(t, 5*time.Minute)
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
	applyAll(ctx, t, node, cluster.Remove(usersPath))
	if err := errors.Join(node.TakeSnapshot(), node.Close()); err != nil {
		t.Fatal(err)
	}
	node = open()
	for i := 0; node.Memory().Limit-node.Memory().State > 5<<20; i++ {
		applyAll(ctx, t, node, cluster.Put(path("filler", fmt.Sprint(i)), strings.Repeat("x", 1<<20)))
	}
	if _, err := node.Revert(ctx, usersPath, want.Revision()); !errors.Is(err, cluster.ErrQuota) {
		t.Fatalf("beyond the memory limit: %v", err)
	}
	applyAll(ctx, t, node, cluster.Remove(path("filler")))
	empty := node.Tree()
	expectReverted(t, node, usersPath, want)
	expectReverted(t, node, nil, empty)
	expectOldest(t, node, 0)
}

func TestRevertIsRejected(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		_, revisions := writeOrders(t, node)
		stale, _ := node.PlanRevert(ctx, ordersPath, revisions[2])
		applyAll(ctx, t, node, cluster.Put(ordersPath, "a leaf"))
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
			cluster.ErrCompacted: func() (uint64, error) { return node.Revert(ctx, ordersPath, revisions[0]) },
			cluster.ErrInvalid:   func() (uint64, error) { return node.Revert(ctx, ordersPath, 99) },
			cluster.ErrWrongKind: func() (uint64, error) { return node.Revert(ctx, ordersPath.Child("o1"), revisions[2]) },
			cluster.ErrExists:    func() (uint64, error) { return node.Revert(ctx, ordersPath, revisions[2], cluster.Missing(ordersPath)) },
			context.Canceled:     func() (uint64, error) { return node.Revert(cancelled, ordersPath, revisions[2]) },
		} {
			if _, err := revert(); !errors.Is(err, wanted) || node.Tree() != want {
				t.Errorf("got %v, want %v", err, wanted)
			}
		}
	})
}

func TestChangesOfAnEarlierReleaseHaveNoStampAndCanBeReverted(t *testing.T) {
	node := openDataDir(t, logStores["bolt"], unzip(t, filepath.Join("testdata/releases/c75bdd97", "bolt.zip")))
	ctx, old := within(t, time.Minute), listHistory(t, node, path("log", "n"))
	for _, change := range old {
		if !change.Time.IsZero() || change.Author != "" {
			t.Errorf("revision %d is by %q at %v", change.Revision, change.Author, change.Time)
		}
	}
	past, err := node.TreeAt(ctx, old[0].Revision-1)
	if err != nil {
		t.Fatal(err)
	}
	expectReverted(t, node, path("log", "n"), past)
	if _, err := node.RevisionAt(ctx, time.Now().Add(-time.Hour)); !errors.Is(err, cluster.ErrCompacted) {
		t.Errorf("a time before the upgrade: %v", err)
	}
}
