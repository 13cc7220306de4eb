package recipe_test

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

func TestHandWrittenLockWorksAtAQuota(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, app := t.Context(), c.Node(c.Followers()[0]), tree.Path{"app"}
		_, err := node.Put(ctx, app.Child("user"), map[string]any{"name": "anna"})
		if err = errors.Join(err, node.SetQuota(ctx, app, cluster.Quota{Items: 1})); err != nil {
			t.Fatal(err)
		}
		join := func(lock, key string, value any) []cluster.Op {
			entry := app.Child(lock).Child(key)
			return []cluster.Op{cluster.Insert(entry, value), cluster.Expire(entry, time.Hour), cluster.DeleteWhenEmpty(app.Child(lock))}
		}
		for i := range 3 {
			if _, err := node.Apply(ctx, join("lock", strconv.Itoa(i), true)...); err != nil {
				t.Errorf("entry %d: %v", i, err)
			}
		}
		if _, err := node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(join("other", "a", true)...) }); err != nil {
			t.Errorf("in a transaction: %v", err)
		}
		for name, ops := range map[string][]cluster.Op{
			"a session":          join("sessions", "a", "anna"),
			"a flag":             join("flags", "a", true)[:2],
			"a record's field":   join("user", "online", true),
			"an entry with data": append(join("lock", "b", true), cluster.Put(app.Child("data"), "x")),
		} {
			if _, err := node.Apply(ctx, ops...); !errors.Is(err, cluster.ErrQuota) {
				t.Errorf("%s: %v, want ErrQuota", name, err)
			}
		}
	})
}
