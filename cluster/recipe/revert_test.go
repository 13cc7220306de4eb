package recipe_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRevertAfterAGeneratorWasLostRepeatsNoID(t *testing.T) {
	app, at := tree.Path{"app"}, tree.Path{"app", "ids"}
	for name, mistake := range map[string][]cluster.Op{
		"removed": {cluster.Remove(at)}, "parent removed": {cluster.Remove(app)}, "parent is a leaf": {cluster.Remove(at), cluster.Set(app, nil)},
		"lowered": {cluster.Put(at, 1)}, "cleared": {cluster.Set(at, nil)},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, ctx := c.Node("a"), t.Context()
				next := func() int64 { return must(must(recipe.NewIDs(node, at, 1))(t).Next(ctx))(t) }
				must(node.Set(ctx, app.Child("n"), 1))(t)
				unused := node.Tree().Revision()
				next()
				for _, past := range []uint64{node.Tree().Revision(), unused} {
					for _, path := range []tree.Path{nil, app, at} {
						for _, usedAgain := range []bool{false, true} {
							last := next()
							if must(node.Apply(ctx, mistake...))(t); usedAgain {
								next()
							}
							must(node.Revert(ctx, path, past))(t)
							d, _ := node.Declared(at)
							if id := next(); id != last+1 || d.Kind != recipe.KindIDs {
								t.Fatalf("revert %q to %d: ID %d follows %d, and the kind is %q", path, past, id, last, d.Kind)
							}
						}
					}
				}
			})
		})
	}
}

func TestRevertLeavesNoPathOfAFinishedRecipe(t *testing.T) {
	for _, path := range []tree.Path{nil, {"r"}, {"r", "locks", "a"}, {"r", "permits"}} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node, ctx := c.Node("a"), t.Context()
			must(node.Set(ctx, tree.Path{"own"}, map[string]any{}))(t)
			queue := must(recipe.NewQueue(node, tree.Path{"r", "queues", "a"}, recipe.QueueConfig{}))(t)
			held := []*recipe.Held{
				must(must(recipe.NewMutex(node, tree.Path{"r", "locks", "a"}, 0))(t).Lock(ctx))(t),
				must(must(recipe.NewMutex(node, tree.Path{"own", "lock"}, 0))(t).Lock(ctx))(t),
				must(must(recipe.NewSemaphore(node, tree.Path{"r", "permits"}, 2, 0))(t).Acquire(ctx))(t),
			}
			must(queue.Put(ctx, 1))(t)
			past := node.Tree().Revision()
			must(0, must(queue.Take(ctx))(t).Ack(ctx))(t)
			for _, h := range held {
				must(0, h.Unlock(ctx))(t)
			}
			must(node.Revert(ctx, path, past))(t)
			if got := node.Tree().Root().Value().String(); got != `{"own":{}}` {
				t.Errorf("the revert of %q has left %s", path, got)
			}
		})
	}
}

func TestRevertBringsBackDurableRecipesWithTheirDeclarations(t *testing.T) {
	for _, mistake := range []string{"remove", "overwrite", "restore"} {
		t.Run(mistake, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, ctx, r := c.Node("a"), t.Context(), tree.Path{"r"}
				empty := must(node.Backup(ctx, new(bytes.Buffer)))(t)
				startAll(t, c, node, "r")
				past := node.Tree().Revision()
				restart := func() {
					node = c.Restart("a")
					must(node.Read(ctx))(t)
				}
				switch restart(); mistake {
				case "remove":
					must(node.Remove(ctx, r))(t)
				case "overwrite":
					c.Advance(30 * time.Second) // no value overwrites a lock until its lease expires
					must(node.Apply(ctx, cluster.Delete(r.Child("ids")), cluster.Delete(r.Child("put")),
						cluster.Delete(r.Child("schedule")), cluster.Delete(r.Child("reaction")), cluster.Set(r, 1)))(t)
				case "restore":
					must(node.Restore(ctx, empty, nil))(t)
					c.Advance(30 * time.Second) // the preserved leases expire
				}
				restart()
				must(node.Revert(ctx, nil, past))(t)
				want := []string{"ids r.ids", "queue r.put", "reaction r.reaction", "schedule r.schedule"}
				if got := declared(node, cluster.DeclarationFilter{}); !slices.Equal(got, want) || children(node, r) != len(want)+1 { // and the counter
					t.Errorf("%q are declared in %v", got, node.Tree().Root().Value())
				}
			})
		})
	}
}

func TestLargeRevertDeclaresManyRecipes(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const recipes = 100
		node, ctx, r := c.Node("a"), t.Context(), tree.Path{"r"}
		for i := range recipes {
			must(0, starters["ids"].run(ctx, node, tree.Path{"r", "ids", fmt.Sprint(i)}))(t)
		}
		many := make([]int, tier.Pick(10, 25000)) // the larger revert is prepared in the background
		must(node.Set(ctx, r.Child("data"), many))(t)
		past := node.Tree().Revision()
		must(node.Apply(ctx, cluster.Delete(r.Child("ids")), cluster.Put(r.Child("data"), slices.Repeat([]int{1}, len(many)))))(t)
		must(node.Revert(ctx, r, past))(t)
		if got := len(declared(node, cluster.DeclarationFilter{})); got != recipes {
			t.Errorf("%d recipes are declared, want %d", got, recipes)
		}
	})
}
