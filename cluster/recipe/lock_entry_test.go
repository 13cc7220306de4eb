package recipe_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestCopiedEntryNeitherHoldsNorBlocks(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, record := within(t, time.Minute), c.Node("a"), tree.Path{"orders", "x"}
		path := record.Child("lock")
		mutex := must(recipe.NewMutex(node, path, 0))(t)
		first := must(mutex.Lock(ctx))(t)
		read, _ := node.Tree().Get(record)
		must(node.Set(ctx, record, read.Value()))(t)
		if _, err := mutex.TryLock(ctx); !errors.Is(err, recipe.ErrLocked) {
			t.Fatalf("after the holder has merged its own entry: %v, want ErrLocked", err)
		}
		noError(t, first.Unlock(ctx))
		second := must(mutex.Lock(ctx))(t)
		must(node.Set(ctx, record, read.Value()))(t)
		time.AfterFunc(time.Second, func() { _ = second.Unlock(context.Background()) })
		third := must(mutex.Lock(ctx))(t)
		if second.Context().Err() == nil {
			t.Error("the lock has two holders")
		}
		in := recipe.NewInspector(node, nil)
		if lock := in.State(must(in.Find(path))(t), 5).Lock; len(lock.Entries) != 1 || lock.Entries[0].Token != third.Token() {
			t.Errorf("the listing has %+v, want only token %d", lock.Entries, third.Token())
		}
		if broken := must(recipe.NewOperator(node, nil).BreakLock(ctx, path, 0))(t); broken != 1 {
			t.Errorf("broke %d holders, want 1", broken)
		}
		must(mutex.TryLock(ctx))(t)
	})
}

// emptyTreeNode is a node whose local tree lacks the entries that a transaction sees.
type emptyTreeNode struct {
	recipe.Node
	empty *tree.Tree
}

func (n emptyTreeNode) Tree() *tree.Tree { return n.empty }

func TestTryLockDecidesByTheViewOfItsTransaction(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node("a"), tree.Path{"lock"}
		other := must(recipe.NewMutex(emptyTreeNode{node, node.Tree()}, path, 0))(t)
		must(must(recipe.NewMutex(node, path, 0))(t).Lock(t.Context()))(t)
		if _, err := other.TryLock(t.Context()); !errors.Is(err, recipe.ErrLocked) {
			t.Errorf("got %v, want ErrLocked", err)
		}
	})
}

func TestLockOutsideItsRecordSurvivesAPut(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := t.Context(), c.Node("a")
		mutex := must(recipe.NewMutex(node, tree.Path{"locks", "orders", "x"}, 0))(t)
		held := must(mutex.Lock(ctx))(t)
		must(node.Put(ctx, tree.Path{"orders", "x"}, map[string]int{"total": 1}, held.Condition()))(t)
		if _, err := mutex.TryLock(ctx); !errors.Is(err, recipe.ErrLocked) {
			t.Errorf("got %v, want ErrLocked", err)
		}
	})
}

// throughWrappers runs test with a wrapper that embeds the interface, and with one that hides the node.
func throughWrappers(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, wrapper recipe.Node)) {
	for name, wrap := range map[string]func(recipe.Node) recipe.Node{
		"embedded": func(n recipe.Node) recipe.Node { return struct{ recipe.Node }{n} },
		"private":  func(n recipe.Node) recipe.Node { return struct{ privateNode }{n} },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) { test(t, c, wrap(c.Node("a"))) })
		})
	}
}

func TestLocksNestThroughAWrapper(t *testing.T) {
	throughWrappers(t, func(t *testing.T, _ *clustertest.Cluster, wrapper recipe.Node) {
		ctx := within(t, time.Minute)
		must(must(recipe.NewMutex(wrapper, tree.Path{"db", "users"}, 0))(t).Lock(ctx))(t)
		outer := must(recipe.NewMutex(wrapper, tree.Path{"db"}, 0))(t)
		for _, lock := range []func(context.Context) (*recipe.Held, error){outer.Lock, outer.TryLock} {
			held := must(lock(ctx))(t)
			if _, err := outer.TryLock(ctx); !errors.Is(err, recipe.ErrLocked) {
				t.Errorf("got %v, want ErrLocked", err)
			}
			noError(t, held.Unlock(ctx))
		}
	})
}

func TestIdleWorkersFillNoQuotaThroughAWrapper(t *testing.T) {
	throughWrappers(t, func(t *testing.T, c *clustertest.Cluster, wrapper recipe.Node) {
		node := c.Node("a")
		noError(t, node.SetQuota(t.Context(), queuePath, cluster.Quota{Items: 20}))
		for range 20 {
			startWork(t, must(recipe.NewJobs[int](wrapper, queuePath, recipe.QueueConfig{}))(t), 1, recipe.WorkOptions{}, lasting(0))
		}
		c.Advance(time.Second)
		putJobs(t, node, 0, 1, func(int) recipe.PutOptions { return recipe.PutOptions{} })
		c.Advance(time.Second)
		expectDone(t, node, 1)
	})
}
