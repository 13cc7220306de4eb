package writes

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func mustBeWrongKind(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, cluster.ErrWrongKind) {
		t.Errorf("%s: got %v, want ErrWrongKind", what, err)
	}
}

// A node that has just started does not know the feature level yet.
func TestPutBelowALeafIsRefusedRightAfterAStart(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, notes := t.Context(), tree.Path{"files", "notes"}
		for range 2 {
			scenarios.Must(v.Nodes["a"].Set(ctx, notes, "precious"))
			_, err := v.Nodes["a"].Put(ctx, notes.Child("bak"), 1)
			mustBeWrongKind(t, "a put", err)
			for _, id := range []string{"a", "b", "c"} {
				v.Stop(id)
			}
			v.StartAll()
		}
		_, err := cluster.NewMap[int](v.Nodes["b"], notes).Put(ctx, "bak", 1)
		mustBeWrongKind(t, "the first write after a restart", err)
	})
}

func TestLockInARecordSurvivesItsHoldersWrites(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		type order struct{ Count int }
		ctx, node, path := t.Context(), c.Node(c.Leader()), tree.Path{"orders", "x"}
		ref := cluster.NewRef[order](node, path)
		first := scenarios.Must(ref.Put(ctx, order{1}))
		mutex := scenarios.Must(recipe.NewMutex(node, path.Child("lock"), time.Minute))
		held := scenarios.Must(mutex.Lock(ctx))

		scenarios.Must(ref.Put(ctx, order{2}, held.Condition()))
		_, err := ref.Overwrite(ctx, order{2}, held.Condition())
		mustBeWrongKind(t, "a fenced put", err)
		_, err = node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Put(path, order{2}) })
		mustBeWrongKind(t, "a transaction", err)
		lock, _ := node.Tree().Get(path.Child("lock"))
		for entry := range lock.Children() {
			_, err = node.Apply(ctx, cluster.Persist(path.Child("lock").Child(entry)))
			mustBeWrongKind(t, "a persist of the entry", err)
		}

		scenarios.Must(ref.Update(ctx, func(o order) (order, error) { return order{o.Count + 1}, nil }, held.Condition()))
		scenarios.Must(node.Set(ctx, path, order{3}, held.Condition()))
		scenarios.Must(node.Revert(ctx, path, first))
		_, err = mutex.TryLock(ctx)
		if got := scenarios.Must(ref.Get()).Value; !errors.Is(err, recipe.ErrLocked) || got.Count != 1 {
			t.Errorf("a second caller gets %v, and the record is %v", err, got)
		}
		err = held.Unlock(ctx)
		if err != nil {
			t.Fatal(err)
		}
		scenarios.Must(ref.Put(ctx, order{4}))
	})
}

// The view of a transaction cannot predict these refusals, so they do not show that it was stale.
func TestTransactionReportsARefusalWhileOthersWrite(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, record, list := t.Context(), c.Node(c.Leader()), tree.Path{"order"}, tree.Path{"list"}
		scenarios.Must(node.Put(ctx, list, []int{1, 2}))
		scenarios.Must(scenarios.Must(recipe.NewMutex(node, record.Child("lock"), time.Minute)).Lock(ctx))
		for name, op := range map[string]cluster.Op{
			"a put over a lock":  cluster.Put(record, 1),
			"a TTL in the array": cluster.Expire(list.Child("0"), time.Hour),
		} {
			runs := 0
			_, err := node.Transact(testcluster.Within(t, 5*time.Second), func(tx *cluster.Tx) error {
				runs++
				scenarios.Must(node.Apply(ctx, cluster.Add(tree.Path{"unrelated"}, 1)))
				return tx.Do(op)
			})
			mustBeWrongKind(t, name, err)
			if runs != 1 {
				t.Errorf("%s: the function ran %d times, want once", name, runs)
			}
		}
	})
}

func TestLifetimeOfAnElementOutlastsTheUpgrade(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, list := t.Context(), tree.Path{"list"}
		v.StartAt(protocol.ProtectLevel - 1)
		v.Upgrade("a")
		node := v.Nodes["a"]
		scenarios.Must(node.Apply(ctx, cluster.Put(list, []int{1, 2}), cluster.Expire(list.Child("1"), time.Hour)))
		var file bytes.Buffer
		scenarios.Must(node.Backup(ctx, &file))
		v.Upgrade("b")
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.KnownLevel))
		scenarios.Must(node.Delete(ctx, list))
		scenarios.Must(node.Restore(ctx, scenarios.Must(cluster.ReadBackup(&file)), nil))
		expire := func(ctx context.Context, index string) error {
			_, err := node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(cluster.Expire(list.Child(index), time.Second)) })
			return err
		}
		mustBeWrongKind(t, "a new TTL", expire(ctx, "0"))
		err := expire(ctx, "1")
		time.Sleep(3 * time.Second)
		if item, _ := node.Tree().Get(list); err != nil || item.Value().String() != "[1]" {
			t.Errorf("after a renewal with the error %v, the list is %v", err, item.Value())
		}
	})
}

func TestFailedOnLeaveOperationsAreCounted(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, me, left := t.Context(), c.Node(c.Leader()), tree.Path{"me"}, tree.Path{"left"}
		for _, op := range []cluster.Op{cluster.Remove(tree.Path{"gone"}), cluster.Insert(left, 0)} {
			scenarios.Must(node.Apply(ctx, cluster.Insert(me, 1), cluster.OnLeave(me, cluster.Add(left, 1), op), cluster.Remove(me)))
		}
		failures := -1.0
		for _, metric := range node.Metrics() {
			if metric.Name == "gstate_on_leave_failures_total" {
				failures = metric.Samples[0].Value
			}
		}
		if item, _ := node.Tree().Get(left); item.Value().Int() != 1 || failures != 1 {
			t.Errorf("left is %v after %v failures, want 1 and 1", item.Value(), failures)
		}
	})
}
