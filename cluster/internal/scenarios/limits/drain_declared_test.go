package limits

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestDataThatLooksLikeALockGetsNoRoom(t *testing.T) {
	for name, session := range map[string]func(i int) (key string, value any){
		"random key":   func(int) (string, any) { return rand.Text(), "anna" },
		"random owner": func(i int) (string, any) { return fmt.Sprint(i), map[string]any{"owner": rand.Text()} },
		"flag":         func(i int) (string, any) { return fmt.Sprint(i), true },
	} {
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node, ctx, sessions := v.Nodes["a"], testcluster.Within(t, time.Hour), tree.Path{"sessions"}
			err := node.SetQuota(ctx, sessions, cluster.Quota{Items: 10})
			for i := 0; err == nil; i++ {
				key, value := session(i)
				_, err = node.Apply(ctx, cluster.Insert(sessions.Child(key), value), cluster.Expire(sessions.Child(key), 24*time.Hour), cluster.DeleteWhenEmpty(sessions))
			}
			if item, _ := node.Tree().Get(sessions); !errors.Is(err, cluster.ErrQuota) || item.Count() != 10 {
				t.Errorf("%s: %d items: %v", name, item.Count(), err)
			}
		})
	}
}

// Every task waits once, becomes a dead letter, and is requeued, while the queue alone fills the limit.
func TestTasksThatMoveDoNotUseUpTheRoom(t *testing.T) {
	tier.Long(t)
	scale := uint64(tier.Pick(1, 10))
	for name, quota := range map[string]cluster.Quota{"items": {Items: 2400 * scale}, "memory": {}, "bytes": {Bytes: 40_000 * scale}} {
		t.Run(name, func(t *testing.T) {
			budget := uint64(1 << 30)
			if name != "items" {
				tier.Slow(t)
			}
			if name == "memory" {
				budget = cluster.MinMemoryBudget
			}
			testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.MemoryBudget = budget }, func(t *testing.T, v *testcluster.Virtual) {
				node, ctx := v.Nodes["a"], testcluster.Within(t, 24*time.Hour)
				queue := scenarios.Must(recipe.NewQueue(node, tree.Path{"jobs"}, recipe.QueueConfig{Deliveries: 2, Backoff: time.Minute}))
				err, tasks := node.SetQuota(ctx, tree.Path{"jobs"}, quota), -1
				for ; err == nil; tasks++ {
					_, err = queue.Put(ctx, tasks)
				}
				if !errors.Is(err, cluster.ErrQuota) || tasks < 700 {
					t.Fatalf("after %d tasks: %v", tasks, err)
				}
				failAll(ctx, t, queue, tasks, 1)
				failAll(ctx, t, queue, tasks, 2)
				letters := scenarios.Must(queue.DeadLetters(ctx))
				for _, letter := range letters {
					if err := queue.Requeue(ctx, letter.Key); err != nil {
						t.Fatal(err)
					}
				}
				for i := range letters {
					task, err := queue.Take(ctx)
					if err != nil || task.Ack(ctx) != nil {
						t.Fatalf("task %d: %v", i, err)
					}
				}
				if len(letters) != tasks || letters[0].Reason == "" || node.Tree().Len() != 0 {
					t.Errorf("%d of %d tasks were dead letters, and %d items are left", len(letters), tasks, node.Tree().Len())
				}
			})
		})
	}
}

// failAll takes and fails each task once. A task that came back without its wait would have another delivery.
func failAll(ctx context.Context, t *testing.T, queue *recipe.Queue, tasks, delivery int) {
	t.Helper()
	for i := range tasks {
		task, err := queue.Take(ctx)
		if err != nil || task.Deliveries() != delivery {
			t.Fatalf("delivery %d of task %d: %v, %+v", delivery, i, err, task)
		}
		if err := task.Fail(ctx, errors.New(strings.Repeat("x", 900))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // each task is due at another time
	}
}

// A failure releases its claim, and the space of that claim must not pay for a reason or a due time.
func TestFailingJobsNeverFillAQuotasRoom(t *testing.T) {
	tier.Slow(t)
	for name, cfg := range map[string]recipe.QueueConfig{"retries": {}, "dead letters elsewhere": {Deliveries: 1, DeadLetters: tree.Path{"app", "dead"}}} {
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node, ctx := v.Nodes["a"], testcluster.Within(t, time.Hour)
			jobs := scenarios.Must(recipe.NewJobs[int](node, tree.Path{"app", "jobs"}, cfg))
			err := node.SetQuota(ctx, tree.Path{"app"}, cluster.Quota{Items: 12_000})
			for err == nil {
				_, err = jobs.Put(ctx, 1)
			}
			working, stop := context.WithTimeout(ctx, 5*time.Second)
			defer stop()
			jobs.WorkWith(working, 16, recipe.WorkOptions{Failed: func(string, error) {}}, func(context.Context, *recipe.Job[int]) error { return errors.New("failed") })
			if app, _ := node.Tree().Get(tree.Path{"app"}); app.Count() > 12_000+(2048+12_000/16)*7/8 {
				t.Errorf("%s: the queue has %d items", name, app.Count())
			}
		})
	}
}

func TestRequeueWorksAtEveryLimit(t *testing.T) {
	var key string
	prepare := func(c *fullCluster) {
		ctx, queue := testcluster.Within(c.t, time.Minute), c.queue(c.mirror, "failing")
		key = scenarios.Must(queue.Put(ctx, strings.Repeat("x", 10_000)))
		for range 2 {
			if err := scenarios.Must(queue.Take(ctx)).Nack(ctx); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	for _, name := range []string{"memory", "quota", "disk"} {
		atLimit(t, name, prepare, func(c *fullCluster) {
			ctx, queue := testcluster.Within(c.t, time.Minute), c.queue(c.mirror, "failing")
			if err := queue.Requeue(ctx, key); err != nil || scenarios.Must(queue.Take(ctx)).Ack(ctx) != nil {
				c.t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// The recipes start at the lowest level, and some of their calls are in flight when the level rises.
func TestRecipesWorkThroughAnUpgradeAtALimit(t *testing.T) {
	tier.Long(t)
	atLimit(t, "quota at level 7", func(c *fullCluster) { c.apply(cluster.Set(tree.Path{"visits"}, 1)) }, func(c *fullCluster) {
		ctx := testcluster.Within(c.t, time.Hour)
		held := scenarios.Must(scenarios.Must(recipe.NewMutex(c.mirror, tree.Path{"old"}, time.Minute)).Lock(ctx))
		everyRecipe := func() {
			for kind, client := range recipeClients {
				c.together(kind, 4, func(ctx context.Context, node *cluster.Node, i int) error {
					return client(ctx, node, tree.Path{"recipes", kind}, i, 4)
				})
			}
		}
		everyRecipe()
		clear(c.Releases)
		c.restart()
		time.Sleep(30 * time.Second)
		if level := c.mirror.Status().Level; level != uint64(protocol.KnownLevel) {
			c.t.Fatalf("the level is %d", level)
		}
		everyRecipe()
		c.fillAgain()
		if _, err := scenarios.Must(recipe.NewCounter(c.mirror, tree.Path{"visits"})).Add(ctx, 1); err != nil {
			c.t.Error(err)
		}
		if d, _ := c.mirror.Declared(held.Path()); d.Kind != recipe.KindLock || !d.Path.Equal(tree.Path{"old"}) || held.Unlock(ctx) != nil {
			c.t.Errorf("the lock from before the upgrade is declared as %+v, or was lost", d)
		}
	})
}

func TestCounterFromBeforeItsDeclarationWorksAtTheMemoryLimit(t *testing.T) {
	atLimit(t, "lowered budget", func(c *fullCluster) { c.apply(cluster.Set(tree.Path{"visits"}, 1)) }, func(c *fullCluster) {
		if sum, err := scenarios.Must(recipe.NewCounter(c.mirror, tree.Path{"visits"})).Add(testcluster.Within(c.t, time.Minute), 1); sum != 2 {
			c.t.Errorf("%d, %v", sum, err)
		}
	})
}
