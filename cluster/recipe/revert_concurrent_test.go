package recipe_test

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// A lock creates and deletes the objects on its path, so only a write that leaves no data there can pass without a conflict.
func TestRevertBesideAConcurrentWriteOnThePathOfALock(t *testing.T) {
	document := tree.Path{"document"}
	put := func(text string) cluster.Op { return cluster.Put(document, must(tree.ParseJSON([]byte(text)))(t)) }
	remove := cluster.Delete(document)
	for name, test := range map[string]struct {
		past, planned, concurrent cluster.Op
		wantErr                   error
		want                      string
	}{
		"a new leaf":                   {remove, remove, put(`5`), cluster.ErrExists, `5`},
		"an object becomes an array":   {put(`{}`), put(`{}`), put(`[1]`), cluster.ErrConflict, `[1]`},
		"an array becomes an object":   {put(`[]`), put(`[]`), put(`{"a":1}`), cluster.ErrConflict, `{"a":1}`},
		"an array keeps its elements":  {put(`[7]`), put(`[7]`), put(`{"0":7}`), cluster.ErrConflict, `{"0":7}`},
		"an array would be refilled":   {put(`[7]`), put(`[]`), put(`{}`), cluster.ErrConflict, `{}`},
		"an empty object is deleted":   {put(`{"a":1,"lock":{}}`), put(`{"a":2,"lock":{}}`), cluster.Delete(document.Child("lock")), nil, `{"a":1}`},
		"an object is refilled":        {put(`{"a":1}`), put(`{}`), put(`{"b":2}`), cluster.ErrConflict, `{"b":2}`},
		"a deleted object is refilled": {put(`{"a":1}`), put(`{}`), remove, nil, `{"a":1}`},
		"a leaf changes":               {put(`4`), put(`4`), put(`5`), cluster.ErrConflict, `5`},
		"a leaf is in the way":         {put(`{"a":1}`), put(`{}`), put(`5`), cluster.ErrConflict, `5`},
		"both create the item":         {put(`{"a":1}`), remove, put(`5`), cluster.ErrExists, `5`},
		"the revert would delete it":   {remove, put(`{}`), put(`5`), cluster.ErrConflict, `5`},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				leader, follower, ctx := c.Node(c.Leader()), c.Followers()[0], t.Context()
				must(leader.Apply(ctx, test.past))(t)
				past := leader.Tree().Revision()
				must(leader.Apply(ctx, remove))(t)
				held := must(must(recipe.NewMutex(leader, document.Child("lock"), 0))(t).Lock(ctx))(t)
				if err := held.Unlock(ctx); err != nil {
					t.Fatal(err)
				}
				must(leader.Apply(ctx, test.planned))(t)
				plan := must(c.Node(follower).PlanRevert(ctx, document, past))(t)

				c.Lag(follower, 100*time.Millisecond)
				must(leader.Apply(ctx, test.concurrent))(t)
				_, err := plan.Apply(ctx)
				item, _ := c.Converged().Get(document)
				if got := item.Value().String(); !errors.Is(err, test.wantErr) || got != test.want {
					t.Errorf("the revert leaves %s, with the error %v; want %s and %v", got, err, test.want, test.wantErr)
				}
			})
		})
	}
}

func TestRevertAllowsARecipeToFillItsEmptyArray(t *testing.T) {
	document := tree.Path{"document"}
	outbox, setting := document.Child("outbox"), document.Child("setting")
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node(c.Leader()), t.Context()
		declare := cluster.Declare(cluster.Recipe{Path: outbox, Kind: "outbox", Class: cluster.ClassProgress})
		must(node.Apply(ctx, declare, cluster.Put(outbox, []string{}), cluster.Put(setting, 1)))(t)
		past := node.Tree().Revision()
		must(node.Put(ctx, setting, 2))(t)
		plan := must(node.PlanRevert(ctx, document, past))(t)

		must(node.Put(ctx, outbox.Child("0"), "x"))(t)
		must(plan.Apply(ctx))(t)
		item, _ := node.Tree().Get(document)
		if got, want := item.Value().String(), `{"outbox":["x"],"setting":1}`; got != want {
			t.Errorf("the revert leaves %s, want %s", got, want)
		}
	})
}
