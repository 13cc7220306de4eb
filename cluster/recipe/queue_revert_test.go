package recipe_test

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func mixedOptions(i int) recipe.PutOptions {
	return []recipe.PutOptions{{}, {Sequence: "s"}, {At: time.Unix(1, 0)}, {Unique: "u"}}[i%4]
}

func TestRevertOfARestoreDropsOnlyTheFinishedTasks(t *testing.T) {
	for name, want := range map[string][]int64{
		"idle": nil, "moved since": nil, "removed since": nil, "new tasks": {4, 5}, "moved before": {0}, "removed before": {0, 1, 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				ctx, node := t.Context(), c.Node("a")
				q := queueOn(t, node, recipe.QueueConfig{})
				must(q.Put(ctx, 0))(t)
				putJobs(t, node, 1, 4, mixedOptions)
				backup := must(node.Backup(ctx, io.Discard))(t)
				postpone := func() { noError(t, must(q.Take(ctx))(t).Postpone(ctx, time.Second)) }
				if name == "moved before" {
					postpone()
				}
				if name != "removed before" {
					finishAll(t, q)
				}
				past := node.Tree().Revision()
				switch name {
				case "new tasks":
					must(q.Put(ctx, 4))(t)
				case "removed before":
					must(node.Remove(ctx, queuePath))(t)
				}
				must(node.Restore(ctx, backup, nil))(t)
				switch name {
				case "new tasks":
					must(q.Put(ctx, 5))(t)
				case "moved since":
					postpone()
				case "removed since":
					must(node.Remove(ctx, queuePath))(t)
				}
				must(node.Revert(ctx, nil, past))(t)
				if root := node.Tree().Root(); want == nil && root.Len() > 0 {
					t.Errorf("the revert has left %v", root.Value())
				}
				c.Advance(2 * time.Second)
				if got := slices.Sorted(slices.Values(finishAll(t, q))); !slices.Equal(got, want) {
					t.Errorf("the tasks %v ran, want %v", got, want)
				}
			})
		})
	}
}

func TestRevertOfAnEmptiedQueueBringsItsTasksBack(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := t.Context(), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{})
		purge := func() { must(recipe.NewOperator(node, nil).PurgeQueue(ctx, queuePath, recipe.TaskWaiting))(t) }
		for i, test := range []struct {
			empty func()
			path  tree.Path
			want  int
		}{
			{purge, queuePath, 4},
			{purge, queuePath.Child("tasks"), 2},
			{purge, nil, 0},
			{func() { finishAll(t, q) }, queuePath, 4},
			{func() {
				must(node.Apply(ctx, cluster.Expire(queuePath, time.Hour)))(t)
				must(node.Remove(ctx, queuePath))(t)
			}, queuePath, 0},
		} {
			putJobs(t, node, 0, 4, mixedOptions)
			past := node.Tree().Revision()
			test.empty()
			must(node.Revert(ctx, test.path, past))(t)
			if got := finishAll(t, q); len(got) != test.want {
				t.Errorf("case %d: the tasks %v came back, want %d", i, got, test.want)
			}
		}
	})
}

func TestRevertKeepsTheTasksThatARestoreHasRescued(t *testing.T) {
	for _, steps := range []string{
		"put backup target purge restore",
		"target put backup purge restore",
		"put backup target cancel restore",
		"put backup postpone target purge restore",
		"put backup target postpone restore",
		"put backup target purge restore postpone",
		"put backup target purge restore remove",
		"put backup target purge restore purge restore",
		"put backup finish target purge restore",
		"put backup finish target restore purge restore",
	} {
		t.Run(steps, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				ctx, node := t.Context(), c.Node("a")
				q, target := queueOn(t, node, recipe.QueueConfig{}), uint64(0)
				backup := must(node.Backup(ctx, io.Discard))(t)
				var keys []string
				var want []int64
				for step := range strings.FieldsSeq(steps) {
					switch step {
					case "put":
						for i := range 14 {
							options := recipe.PutOptions{Delay: time.Second}
							if i < 4 {
								options = mixedOptions(i)
							}
							keys, want = append(keys, must(q.PutWith(ctx, i, options))(t)), append(want, int64(i))
						}
					case "backup":
						backup = must(node.Backup(ctx, io.Discard))(t)
					case "target":
						target = must(node.Put(ctx, tree.Path{"data"}, 1))(t)
					case "purge":
						must(recipe.NewOperator(node, nil).PurgeQueue(ctx, queuePath, recipe.TaskDelayed))(t)
						must(recipe.NewOperator(node, nil).PurgeQueue(ctx, queuePath, recipe.TaskWaiting))(t)
					case "cancel":
						noError(t, q.Cancel(ctx, keys[3]))
					case "postpone":
						noError(t, must(q.Take(ctx))(t).Postpone(ctx, time.Second))
					case "finish":
						noError(t, must(q.Take(ctx))(t).Ack(ctx))
						want = want[1:]
					case "remove":
						must(node.Remove(ctx, queuePath))(t)
					case "restore":
						must(node.Restore(ctx, backup, nil))(t)
					}
				}
				must(node.Revert(ctx, nil, target))(t)
				if _, marked := node.Tree().Get(queuePath.Child("unique").Child("u")); !marked {
					t.Error("the unique key has lost its marker")
				}
				c.Advance(2 * time.Second)
				if got := slices.Sorted(slices.Values(finishAll(t, q))); !slices.Equal(got, want) {
					t.Errorf("the tasks %v ran, want %v", got, want)
				}
			})
		})
	}
}
