package recipe_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestQueuesThatShareDeadLettersSeeTheirOwn(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node, dead := within(t, time.Hour), c.Node("a"), tree.Path{"dead"}
		cfg := recipe.QueueConfig{Deliveries: 1, DeadLetters: dead, TTL: ttl}
		mail, billing := queueOn(t, node, cfg), must(recipe.NewQueue(node, tree.Path{"billing"}, cfg))(t)
		letter, bill := must(mail.Put(ctx, "mail"))(t), must(billing.Put(ctx, "bill"))(t)
		noError(t, must(mail.Take(ctx))(t).Nack(ctx))
		must(billing.Take(ctx))(t) // its claim expires, and the next Take moves it
		_, _ = billing.Take(within(t, 2*ttl))
		for q, want := range map[*recipe.Queue]string{mail: letter, billing: bill} {
			if letters := must(q.DeadLetters(ctx))(t); len(letters) != 1 || letters[0].Key != want || must(q.Stats(ctx))(t).Dead != 1 {
				t.Errorf("want only %s in %+v", want, letters)
			}
		}
		if err := billing.Requeue(ctx, letter); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("Requeue of another queue's letter: %v", err)
		}
		if named, all := must(billing.PurgeDeadLetters(ctx, letter))(t), must(billing.PurgeDeadLetters(ctx))(t); named != 0 || all != 1 {
			t.Errorf("purged %d and %d letters", named, all)
		}
		noError(t, mail.Requeue(ctx, letter))
		must(node.Put(ctx, dead.Child("old"), map[string]any{"value": 1, "deliveries": 1}))(t)
		if len(must(mail.DeadLetters(ctx))(t)) != 1 || len(must(billing.DeadLetters(ctx))(t)) != 1 {
			t.Error("the letter of an earlier release is hidden")
		}
	})
}

func TestQueueThatUsesTheDefaultDeadLettersOfAnotherSeesItsOwn(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		guest := must(recipe.NewQueue(node, tree.Path{"billing"}, recipe.QueueConfig{DeadLetters: queuePath.Child("dead")}))(t)
		queues := []*recipe.Queue{guest, queueOn(t, node, recipe.QueueConfig{})}
		for i, q := range queues {
			must(q.Put(ctx, i))(t)
			noError(t, must(q.Take(ctx))(t).GiveUp(ctx, nil))
		}
		for i, q := range queues {
			if letters := must(q.DeadLetters(ctx))(t); len(letters) != 1 || letters[0].Value.Int() != int64(i) {
				t.Errorf("queue %d has %+v", i, letters)
			}
		}
	})
}

func TestDeadLettersComeInPages(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		for i := range 7 {
			must(q.Put(ctx, i))(t)
			noError(t, must(q.Take(ctx))(t).GiveUp(ctx, nil))
		}
		after := ""
		for i, want := range []int{3, 3, 1} {
			page := must(q.DeadLettersAfter(ctx, after, 3))(t)
			if len(page) != want || page[0].Value.Int() != int64(3*i) {
				t.Fatalf("page %d is %+v", i, page)
			}
			if after = page[want-1].Key; i == 0 {
				must(q.PurgeDeadLetters(ctx, after, after, "none"))(t)
			}
		}
		if _, err := q.DeadLettersAfter(ctx, "", 0); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a limit of 0: %v", err)
		}
		noError(t, c.Node("a").SetSettings(ctx, cluster.Settings{Operations: 4}))
		if purged := must(q.PurgeDeadLetters(ctx))(t); purged != 6 {
			t.Errorf("purged %d letters", purged)
		}
	})
}

func TestEmptyQueueLeavesNothing(t *testing.T) {
	type leave func(ctx context.Context, t *testing.T, q *recipe.Queue, key string) error
	ack := func(ctx context.Context, t *testing.T, q *recipe.Queue, _ string) error {
		return must(q.Take(ctx))(t).Ack(ctx)
	}
	purge := func(ctx context.Context, t *testing.T, q *recipe.Queue) error {
		_, err := q.PurgeDeadLetters(ctx)
		return err
	}
	for name, leave := range map[string]leave{
		"ack":    ack,
		"cancel": func(ctx context.Context, _ *testing.T, q *recipe.Queue, key string) error { return q.Cancel(ctx, key) },
		"cancel while running": func(ctx context.Context, t *testing.T, q *recipe.Queue, key string) error {
			must(q.Take(ctx))(t)
			return q.Cancel(ctx, key)
		},
		"cancel in the backoff": func(ctx context.Context, t *testing.T, q *recipe.Queue, key string) error {
			return errors.Join(must(q.Take(ctx))(t).Nack(ctx), q.Cancel(ctx, key))
		},
		"cancel while paused": func(ctx context.Context, _ *testing.T, q *recipe.Queue, key string) error {
			return errors.Join(q.Pause(ctx), q.Cancel(ctx, key), q.Resume(ctx))
		},
		"purge": func(ctx context.Context, t *testing.T, q *recipe.Queue, _ string) error {
			return errors.Join(must(q.Take(ctx))(t).GiveUp(ctx, nil), purge(ctx, t, q))
		},
		"expire and purge": func(ctx context.Context, t *testing.T, q *recipe.Queue, _ string) error {
			noError(t, must(q.Take(ctx))(t).Nack(ctx))
			must(q.Take(ctx))(t)
			_, _ = q.Take(within(t, 2*ttl))
			return purge(ctx, t, q)
		},
		"requeue": func(ctx context.Context, t *testing.T, q *recipe.Queue, key string) error {
			return errors.Join(must(q.Take(ctx))(t).GiveUp(ctx, nil), q.Requeue(ctx, key), ack(ctx, t, q, key))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				ctx, node := within(t, time.Hour), c.Node("a")
				for _, dead := range []tree.Path{nil, {"dead", "mail"}} {
					q := must(recipe.NewQueue(node, tree.Path{"q"}, recipe.QueueConfig{TTL: ttl, Deliveries: 2, Backoff: time.Second, DeadLetters: dead}))(t)
					for _, options := range []recipe.PutOptions{{}, {Delay: time.Second}, {Unique: "u"}, {Unique: "u", Delay: time.Second}} {
						noError(t, leave(ctx, t, q, must(q.PutWith(ctx, 1, options))(t)))
						if state := node.Tree().Root(); state.Len() > 0 {
							t.Fatalf("with %v and %+v, the state is %v", dead, options, state.Value())
						}
					}
					// A copy of the items has no lifetimes, like a backup from below feature level 5.
					key := must(q.PutWith(ctx, 1, recipe.PutOptions{Unique: "u"}))(t)
					items, _ := node.Tree().Get(tree.Path{"q"})
					must(node.Remove(ctx, tree.Path{"q"}))(t)
					must(node.Put(ctx, tree.Path{"q"}, items.Value()))(t)
					noError(t, leave(ctx, t, q, key))
					checkState(t, c, "after a copy", "{}")
				}
			})
		})
	}
}

func TestRestoredQueueLeavesNothing(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := must(recipe.NewQueue(node, tree.Path{"q"}, recipe.QueueConfig{}))(t)
		must(q.Put(ctx, 1))(t)
		must(q.PutWith(ctx, 2, recipe.PutOptions{Delay: time.Second, Unique: "u"}))(t)
		backup := must(node.Backup(ctx, io.Discard))(t)
		task := must(q.Take(ctx))(t)
		must(node.Restore(ctx, backup, nil))(t)
		noError(t, errors.Join(task.Ack(ctx), must(q.Take(ctx))(t).Ack(ctx)))
		checkState(t, c, "after the restore", "{}")
	})
}

func TestCancelEndsARunningTask(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		key := must(q.PutWith(ctx, 1, recipe.PutOptions{Unique: "u"}))(t)
		task, operator := must(q.Take(ctx))(t), queueOn(t, c.Node("b"), recipe.QueueConfig{})
		noError(t, operator.Cancel(ctx, key))
		if ack, again := task.Ack(ctx), operator.Cancel(ctx, key); !errors.Is(ack, recipe.ErrLost) || !errors.Is(again, cluster.ErrNotFound) {
			t.Errorf("Ack: %v; a second Cancel: %v", ack, again)
		}
		if must(q.PutWith(ctx, 2, recipe.PutOptions{Unique: "u"}))(t) == "" {
			t.Error("the unique key is still held")
		}
	})
}

func TestPausedQueueDeliversNothing(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		operator := queueOn(t, c.Node("b"), recipe.QueueConfig{})
		must(q.Put(ctx, 1))(t)
		must(q.Put(ctx, 2))(t)
		running := must(q.Take(ctx))(t)
		noError(t, errors.Join(operator.Pause(ctx), operator.Pause(ctx), running.Ack(ctx)))
		began := time.Now()
		resume := time.AfterFunc(time.Minute, func() {
			if stats, err := operator.Stats(ctx); err != nil || !stats.Paused || stats.Waiting != 1 || operator.Resume(ctx) != nil {
				t.Errorf("%+v, %v", stats, err)
			}
		})
		defer resume.Stop()
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
		if waited := time.Since(began); waited < time.Minute || waited > time.Minute+time.Second {
			t.Errorf("the task was taken after %v", waited)
		}
		noError(t, operator.Resume(ctx))
		checkState(t, c, "at the end", "{}")
	})
}

func TestStatsCountTasksAndTheirAge(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, 24*time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		check := func(want recipe.QueueStats, margin time.Duration) {
			t.Helper()
			got := must(q.Stats(ctx))(t)
			if (got.OldestAge - want.OldestAge).Abs() <= margin {
				got.OldestAge = want.OldestAge
			}
			if got != want {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		check(recipe.QueueStats{}, 0)
		must(q.PutWith(ctx, "later", recipe.PutOptions{Delay: 10 * time.Minute}))(t)
		const tasks = 150
		var puts []time.Time
		for i := range tasks {
			puts = append(puts, time.Now())
			must(q.Put(ctx, i))(t)
			c.Advance(1100 * time.Millisecond)
		}
		for i, put := range puts {
			check(recipe.QueueStats{Waiting: tasks - i, Delayed: 1, OldestAge: time.Since(put)}, time.Since(puts[0])*3/100)
			noError(t, must(q.Take(ctx))(t).Ack(ctx))
		}
		c.Advance(time.Until(puts[0].Add(11 * time.Minute)))
		check(recipe.QueueStats{Waiting: 1, OldestAge: time.Minute}, time.Second)
		task := must(q.Take(ctx))(t)
		check(recipe.QueueStats{Running: 1}, 0)
		noError(t, task.Release(ctx))
		check(recipe.QueueStats{Waiting: 1, OldestAge: time.Minute}, time.Second)
		noError(t, must(q.Take(ctx))(t).GiveUp(ctx, nil))
		check(recipe.QueueStats{Dead: 1}, 0)
		noError(t, q.Requeue(ctx, task.Key()))
		c.Advance(5 * time.Second)
		check(recipe.QueueStats{Waiting: 1, OldestAge: 5 * time.Second}, time.Second)
	})
}

func TestFullQueueKeepsItsCapacityAndItsAge(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		noError(t, c.Node("a").SetQuota(ctx, queuePath, cluster.Quota{Items: 1 + 5*3}))
		for i := range 6 {
			if _, err := q.Put(ctx, i); errors.Is(err, cluster.ErrQuota) != (i == 5) {
				t.Fatalf("task %d: %v", i, err)
			}
			c.Advance(10 * time.Second)
		}
		if stats := must(q.Stats(ctx))(t); stats.Waiting != 5 || stats.OldestAge.Round(10*time.Second) != time.Minute {
			t.Errorf("%+v", stats)
		}
	})
}

func BenchmarkQueueStats(b *testing.B) {
	for name, delay := range map[string]time.Duration{"waiting": 0, "delayed": time.Hour} {
		b.Run(name, func(b *testing.B) {
			node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
			if err != nil {
				b.Fatal(err)
			}
			defer node.Close()
			q, _ := recipe.NewQueue(node, queuePath, recipe.QueueConfig{})
			const tasks = 100_000
			var ops []cluster.Op
			for i := range time.Duration(tasks) {
				put, _ := q.PutOps(1, recipe.PutOptions{Delay: delay * (i + 1)})
				if ops = append(ops, put[0]); len(ops) == 1000 {
					if _, err := node.Apply(b.Context(), ops...); err != nil {
						b.Fatal(err)
					}
					ops = nil
				}
			}
			for b.Loop() {
				if stats, err := q.Stats(b.Context()); err != nil || stats.Waiting+stats.Delayed != tasks {
					b.Fatal(stats, err)
				}
			}
		})
	}
}
