package history

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestRevertOfRemovedTemporaryDataNeedsAChoice(t *testing.T) {
	root := tree.Path{"app"}
	draft, inBox := root.Child("draft"), root.Child("box", "draft")
	leased := func(at tree.Path) []cluster.Op {
		return []cluster.Op{cluster.Put(at, "text"), cluster.Expire(at, time.Minute)}
	}
	for name, test := range map[string]struct {
		before, after       []cluster.Op
		listed, skip, keeps string
	}{
		"deleted":             {leased(draft), []cluster.Op{cluster.Delete(draft)}, "[app.draft]", `{"n":1}`, `{"draft":"text","n":1}`},
		"deleted with parent": {leased(draft), []cluster.Op{cluster.Delete(root)}, "[app.draft]", `{"n":1}`, `{"draft":"text","n":1}`},
		"expired":             {leased(draft), nil, "[app.draft]", `{"n":1}`, `{"draft":"text","n":1}`},
		"in a container": {append(leased(inBox), cluster.DeleteWhenEmpty(root.Child("box"))), nil,
			"[app.box.draft]", `{"box":{},"n":1}`, `{"box":{"draft":"text"},"n":1}`},
		"with a dependent": {append(leased(draft), cluster.Put(root.Child("index"), 1), cluster.KeepWhile(root.Child("index"), draft)), nil,
			"[app.draft app.index]", `{"n":1}`, `{"draft":"text","index":1,"n":1}`},
	} {
		for _, keep := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", keep), func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node, ctx := c.Node("a"), t.Context()
					applyAll(ctx, t, node, append(test.before, cluster.Put(root.Child("n"), 1))...)
					held := scenarios.Must(scenarios.Must(recipe.NewMutex(node, root.Child("locks", "x"), time.Minute)).Lock(ctx))
					past := node.Tree().Revision()
					err := held.Unlock(ctx)
					if err != nil {
						t.Fatal(err)
					}
					applyAll(ctx, t, node, append(test.after, cluster.Put(root.Child("n"), 2))...)
					time.Sleep(2 * time.Minute)
					before := node.Tree().Revision()
					_, err = node.Revert(ctx, root, past)
					plan := scenarios.Must(node.PlanRevert(ctx, root, past))
					checked := plan.Check(ctx)
					if !errors.Is(err, cluster.ErrWrongKind) || !errors.Is(checked, cluster.ErrWrongKind) || node.Tree().Revision() != before || fmt.Sprint(plan.Temporary) != test.listed {
						t.Fatalf("Revert: %v; Check: %v; Temporary: %v", err, checked, plan.Temporary)
					}
					want := test.skip
					if keep {
						want, err = test.keeps, plan.KeepTemporary(ctx)
					} else {
						err = nil
						plan.SkipTemporary()
					}
					if err != nil {
						t.Fatal(err)
					}
					scenarios.Must(plan.Apply(ctx))
					time.Sleep(2 * time.Minute)
					got, _ := node.Tree().Get(root)
					if got.Value().String() != want {
						t.Errorf("got %v, want %s", got.Value(), want)
					}
				})
			})
		}
	}
}

func TestRevertNeedsNoChoiceForEphemeralItemsAndRecipes(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, root := c.Node("a"), t.Context(), tree.Path{"app"}
		online, cursor := root.Child("online", "b"), root.Child("cursor")
		applyAll(ctx, t, node, cluster.Put(root.Child("n"), 1))
		applyAll(ctx, t, c.Node("b"), cluster.Put(online, true), cluster.Ephemeral(online, 10*time.Second),
			cluster.Put(cursor, map[string]int{"x": 1}), cluster.KeepWhile(cursor, online))
		scenarios.Must(scenarios.Must(recipe.NewMutex(c.Node("b"), root.Child("locks", "x"), 30*time.Second)).Lock(ctx))
		past := scenarios.Must(node.Read(ctx)).Revision()
		c.Kill("b")
		time.Sleep(time.Minute)
		applyAll(ctx, t, node, cluster.Put(root.Child("n"), 2))
		scenarios.Must(node.Revert(ctx, root, past))
		got, _ := node.Tree().Get(root)
		if got.Value().String() != `{"n":1,"online":{}}` {
			t.Errorf("got %v", got.Value())
		}
	})
}

// revertSkipping is a revert that leaves out temporary data.
func revertSkipping(ctx context.Context, node *cluster.Node, path tree.Path, revision uint64) (uint64, error) {
	plan, err := node.PlanRevert(ctx, path, revision)
	if err != nil {
		return 0, err
	}
	plan.SkipTemporary()
	return plan.Apply(ctx)
}
