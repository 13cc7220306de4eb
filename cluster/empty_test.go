package cluster_test

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

func TestDeleteWhenEmptyDoesNotBlockAnUpgrade(t *testing.T) {
	upgradeInVirtualTime(t, "c", func(t *testing.T, v *virtual) {
		v.mustBeAt(0)
		ctx, node := within(t, time.Hour), v.nodes["a"]
		insert, mark, remove := cluster.Insert(path("box").Child("x"), 1), cluster.DeleteWhenEmpty(path("box")), cluster.Remove(path("box").Child("x"))
		stays := func() bool {
			_, inserted := node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(insert, mark) })
			_, removed := node.Apply(ctx, remove, mark)
			if err := errors.Join(inserted, removed); err != nil {
				t.Fatal(err)
			}
			_, exists := node.Tree().Get(path("box"))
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
		v.upgrade("c")
		time.Sleep(10 * time.Second)
		if stays() {
			t.Error("the empty object stays after the upgrade")
		}
	})
}

func TestDeleteWhenEmptyAppliesToTheFirstWrite(t *testing.T) {
	upgradeInVirtualTime(t, "", func(t *testing.T, v *virtual) {
		node, entry := v.nodes["a"], path("box").Child("x")
		if _, err := node.Apply(within(t, time.Minute), cluster.Insert(entry, 1), cluster.Remove(entry), cluster.DeleteWhenEmpty(path("box"))); err != nil {
			t.Fatal(err)
		}
		if state := node.Tree().Root(); state.Len() != 0 {
			t.Errorf("the state is %v", state.Value())
		}
	})
}
