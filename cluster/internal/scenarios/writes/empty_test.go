package writes

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestDeleteWhenEmptyDoesNotBlockAnUpgrade(t *testing.T) {
	testcluster.RunUpgrade(t, "c", func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(0)
		ctx, node := testcluster.Within(t, time.Hour), v.Nodes["a"]
		insert, mark, remove := cluster.Insert(tree.Path{"box"}.Child("x"), 1), cluster.DeleteWhenEmpty(tree.Path{"box"}), cluster.Remove(tree.Path{"box"}.Child("x"))
		stays := func() bool {
			_, inserted := node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(insert, mark) })
			_, removed := node.Apply(ctx, remove, mark)
			if err := errors.Join(inserted, removed); err != nil {
				t.Fatal(err)
			}
			_, exists := node.Tree().Get(tree.Path{"box"})
			return exists
		}
		if !stays() {
			t.Error("the operation was applied below its level")
		}
		_, applied := node.Apply(ctx, mark, insert)
		_, transacted := node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(mark, insert) })
		if !errors.Is(applied, cluster.ErrLevel) || !errors.Is(transacted, cluster.ErrLevel) {
			t.Errorf("before another operation: %v, %v", applied, transacted)
		}
		v.Upgrade("c")
		time.Sleep(10 * time.Second)
		if stays() {
			t.Error("the empty object stays after the upgrade")
		}
	})
}

func TestDeleteWhenEmptyAppliesToTheFirstWrite(t *testing.T) {
	testcluster.RunUpgrade(t, "", func(t *testing.T, v *testcluster.Virtual) {
		node, entry := v.Nodes["a"], tree.Path{"box"}.Child("x")
		if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Insert(entry, 1), cluster.Remove(entry), cluster.DeleteWhenEmpty(tree.Path{"box"})); err != nil {
			t.Fatal(err)
		}
		if state := node.Tree().Root(); state.Len() != 0 {
			t.Errorf("the state is %v", state.Value())
		}
	})
}
