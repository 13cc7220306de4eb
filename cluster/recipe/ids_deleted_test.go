package recipe_test

import (
	"errors"
	"io"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestIDsInUseRepeatNoNumberAfterTheirPathIsDeleted(t *testing.T) {
	app, at := tree.Path{"app"}, tree.Path{"app", "ids"}
	for name, mistake := range map[string]cluster.Op{
		"removed": cluster.Remove(at), "parent removed": cluster.Remove(app), "lowered": cluster.Put(at, 1), "cleared": cluster.Set(at, nil),
	} {
		t.Run(name, func(t *testing.T) {
			for _, restored := range []bool{false, true} {
				onMembers(t, 1, func(t *testing.T, c *testCluster) {
					node, ctx := c.Node("a"), t.Context()
					if restored {
						must(node.Restore(ctx, must(node.Backup(ctx, io.Discard))(t), nil))(t)
					}
					ids, other := must(recipe.NewIDs(node, at, 1))(t), must(recipe.NewIDs(node, at, 1000))(t)
					must(ids.Next(ctx))(t)
					must(ids.Next(ctx))(t)
					highest := must(other.Next(ctx))(t) + 999
					past := node.Tree().Revision()
					must(node.Apply(ctx, mistake))(t)
					for range 3 {
						id, err := ids.Next(ctx)
						if !errors.Is(err, cluster.ErrConflict) {
							t.Fatalf("Next returns %d, %v, want ErrConflict", id, err)
						}
					}
					must(node.Revert(ctx, at, past))(t)
					id := must(ids.Next(ctx))(t)
					if id != highest+1 {
						t.Errorf("after the revert, ID %d follows %d", id, highest)
					}
				})
			}
		})
	}
}
