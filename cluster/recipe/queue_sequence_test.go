package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
)

func TestQueueListsItsWorkersAndWhereTasksRun(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		jobs, id := jobsOn(t, node, recipe.QueueConfig{}), node.Status().ID
		w := startWork(t, jobs, 3, recipe.WorkOptions{}, func(context.Context, *intJob) error { time.Sleep(2 * time.Second); return nil })
		c.Advance(time.Second)
		inspected(t, node, queuePath, "idle")
		if got := recipe.NewInspector(node, nil).Workers(queuePath); !slices.Equal(got, []recipe.QueueWorkers{{Node: id, Count: 3}}) {
			t.Errorf("the workers are %v", got)
		}
		putJobs(t, node, 0, 2, func(i int) recipe.PutOptions { return recipe.PutOptions{Sequence: "s"[:i]} })
		c.Advance(time.Second)
		tasks, _, err := recipe.NewInspector(node, nil).Tasks(queuePath, "", "", 10)
		if err != nil || len(tasks) != 2 || tasks[1].Sequence != "s" || slices.ContainsFunc(tasks, func(task recipe.TaskInfo) bool {
			return task.Node != id || time.Since(task.Started).Round(time.Second) != time.Second
		}) {
			t.Errorf("%+v, %v", tasks, err)
		}
		w.stop()
		checkState(t, c, "after the stop", "{}")
	})
}

func TestSequenceRunsOneTaskAtATimeInOrder(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{TTL: 2 * time.Second, Backoff: time.Second})
		putJobs(t, node, 0, 30, func(int) recipe.PutOptions { return recipe.PutOptions{Sequence: "tasks"} })
		take := func(want int64) *recipe.Task {
			t.Helper()
			task := must(q.Take(ctx))(t)
			if other := must(q.Poll(ctx, 0))(t); task.Value().Int() != want || other != nil {
				t.Fatalf("took %v and %v, want only %d", task.Value(), other, want)
			}
			return task
		}
		noError(t, take(0).Fail(ctx, io.EOF))
		if stats := must(q.Stats(ctx))(t); stats != (recipe.QueueStats{Waiting: 29, Delayed: 1, OldestAge: stats.OldestAge}) {
			t.Errorf("%+v", stats)
		}
		must(q.PutWith(ctx, -1, recipe.PutOptions{Sequence: "other"}))(t)
		noError(t, take(-1).Ack(ctx))
		take(0) // the claim expires
		noError(t, take(0).Release(ctx))
		first := take(0)
		noError(t, first.Postpone(ctx, 2*time.Hour))
		noError(t, recipe.NewOperator(node, nil).RetryTask(ctx, queuePath, first.Key()))
		noError(t, take(0).GiveUp(ctx, nil))
		noError(t, q.Cancel(ctx, take(1).Key()))
		running := take(2)
		noError(t, q.Requeue(ctx, first.Key()))
		if task := must(q.Poll(ctx, 0))(t); task != nil {
			t.Error("a requeued task runs beside another")
		}
		if err := must(q.Attach(ctx, first.Key(), running.Token()))(t).Ack(ctx); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("Ack with the token of another task: %v", err)
		}
		noError(t, must(q.Attach(ctx, running.Key(), running.Token()))(t).Ack(ctx))
		noError(t, take(0).Ack(ctx))
		backup := must(node.Backup(ctx, io.Discard))(t)
		noError(t, take(3).Ack(ctx))
		must(node.Restore(ctx, backup, nil))(t)
		running = take(3)
		if purged := must(recipe.NewOperator(node, nil).PurgeQueue(ctx, queuePath, recipe.TaskWaiting))(t); purged != 26 {
			t.Errorf("purged %d tasks", purged)
		}
		noError(t, running.Ack(ctx))
		if item, exists := node.Tree().Get(queuePath); exists {
			t.Errorf("%v is left", item.Value())
		}
	})
}

func TestLongSequenceDelaysNoOtherTask(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		putJobs(t, c.Node("a"), 0, 52, func(i int) recipe.PutOptions {
			return recipe.PutOptions{Sequence: []string{"long", "short", ""}[max(i-49, 0)]}
		})
		var order []int64
		for range 5 {
			time.Sleep(100 * time.Millisecond)
			task := must(q.Take(ctx))(t)
			order = append(order, task.Value().Int())
			noError(t, task.Ack(ctx))
		}
		if slices.Sort(order[:3]); !slices.Equal(order, []int64{0, 50, 51, 1, 2}) {
			t.Errorf("the order is %v", order)
		}
	})
}

func TestKeyThatIsUniqueWhileWaitingIsFreeDuringTheRun(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		for _, options := range []recipe.PutOptions{{}, {Delay: time.Second}, {Sequence: "7"}} {
			options.Unique, options.UniqueWhileWaiting = "reindex 7", true
			put := func() bool { return must(q.PutWith(ctx, 7, options))(t) != "" }
			added := []bool{put(), put()}
			task := must(q.Take(ctx))(t)
			added = append(added, put(), put())
			noError(t, task.Ack(ctx))
			if added = append(added, put()); !slices.Equal(added, []bool{true, false, true, false, false}) {
				t.Errorf("%+v: added %v", options, added)
			}
			noError(t, must(q.Take(ctx))(t).Ack(ctx))
			checkState(t, c, "at the end", "{}")
		}
	})
}

func TestStatsAndCancelFollowALargeQueue(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q, began := queueOn(t, node, recipe.QueueConfig{}), time.Now()
		putJobs(t, node, 0, 60, func(i int) recipe.PutOptions {
			return recipe.PutOptions{At: began, Delay: time.Duration(i/3+1) * time.Second, Sequence: strings.Repeat(strconv.Itoa(i%20), i%2)}
		})
		for range 12 {
			c.Advance(time.Second)
			noError(t, must(q.Take(ctx))(t).Postpone(ctx, 3*time.Second))
			waiting, _, _ := recipe.NewInspector(node, nil).Tasks(queuePath, recipe.TaskWaiting, "", 100)
			delayed, _, _ := recipe.NewInspector(node, nil).Tasks(queuePath, recipe.TaskDelayed, "", 100)
			if stats := must(q.Stats(ctx))(t); stats.Waiting != len(waiting) || stats.Delayed != len(delayed) {
				t.Fatalf("%+v, but %d and %d are listed", stats, len(waiting), len(delayed))
			}
			noError(t, errors.Join(q.Cancel(ctx, waiting[0].Key), q.Cancel(ctx, delayed[len(delayed)-1].Key)))
		}
	})
}

func TestTaskThatAFastClockHasReturnedIsAvailable(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := within(t, time.Minute), c.Node("a")
		q, delayed := queueOn(t, node, recipe.QueueConfig{}), queuePath.Child("delayed")
		must(q.Put(ctx, 1))(t)
		noError(t, must(q.Take(ctx))(t).Postpone(ctx, 0))
		buckets, _ := node.Tree().Get(delayed)
		for key, bucket := range buckets.Children() {
			must(node.Apply(ctx, cluster.Put(delayed.Child(key+"0"), bucket.Value()), cluster.Remove(delayed.Child(key))))(t)
		}
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
	})
}

func TestListOfWorkersIsTrueAfterRestoresAndReverts(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		jobs := jobsOn(t, node, recipe.QueueConfig{})
		w := startWork(t, jobs, 1, recipe.WorkOptions{}, lasting(0))
		c.Advance(time.Second)
		backup, before := must(node.Backup(ctx, io.Discard))(t), node.Tree().Revision()
		for i, undo := range []func(){
			func() { must(node.Revert(ctx, queuePath, before))(t) },
			func() { must(node.Revert(ctx, queuePath[:1], before))(t) },
			func() { must(node.Restore(ctx, backup, nil))(t) },
		} {
			w.stop()
			w = startWork(t, jobs, 2, recipe.WorkOptions{}, lasting(0))
			c.Advance(time.Second)
			undo()
			c.Advance(time.Second)
			inspected(t, node, queuePath, "idle")
			if got := recipe.NewInspector(node, nil).Workers(queuePath); len(got) != 1 || got[0].Count != 2 {
				t.Errorf("after step %d, the workers are %v", i, got)
			}
		}
		w.stop()
		must(node.Restore(ctx, backup, nil))(t)
		if item, exists := node.Tree().Get(queuePath); exists {
			t.Errorf("%v is left", item.Value())
		}
	})
}

// BenchmarkQueueSize measures calls whose cost must not depend on the other tasks or queues.
func BenchmarkQueueSize(b *testing.B) {
	run := func(name string, sizes []int, prepare func(b *testing.B, node *cluster.Node, q *recipe.Jobs[int], size int) func() error) {
		for _, size := range sizes {
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
				if err != nil {
					b.Fatal(err)
				}
				b.Cleanup(func() { _ = node.Close() })
				q, _ := recipe.NewJobs[int](node, queuePath, recipe.QueueConfig{})
				step := prepare(b, node, q, size)
				b.ReportAllocs()
				for err = step(); err == nil && b.Loop(); {
					err = step()
				}
				if err != nil {
					b.Fatal(err)
				}
			})
		}
	}
	run("put, Stats and Cancel beside delayed", []int{5000, 50_000}, func(b *testing.B, node *cluster.Node, q *recipe.Jobs[int], size int) func() error {
		putJobs(b, node, 0, size, func(i int) recipe.PutOptions {
			return recipe.PutOptions{Delay: time.Hour + time.Duration(i)*time.Second}
		})
		return func() error {
			key, put := q.PutWith(b.Context(), 0, recipe.PutOptions{Delay: 100 * time.Hour})
			_, stats := q.Stats(b.Context())
			return errors.Join(put, stats, q.Cancel(b.Context(), key))
		}
	})
	run("job beside blocked", []int{100, 100_000}, func(b *testing.B, node *cluster.Node, q *recipe.Jobs[int], size int) func() error {
		putJobs(b, node, 0, size, func(i int) recipe.PutOptions {
			return recipe.PutOptions{Delay: time.Hour, Sequence: strconv.Itoa(i / 10)}
		})
		return serveOne(b, q)
	})
	run("job beside idle queues", []int{0, 5000}, func(b *testing.B, node *cluster.Node, q *recipe.Jobs[int], size int) func() error {
		for i := range size {
			idle, _ := recipe.NewJobs[int](node, queuePath[:1].Child(fmt.Sprint("idle", i)), recipe.QueueConfig{})
			serveOne(b, idle)
		}
		for len(slices.Collect(node.Declarations(cluster.DeclarationFilter{}))) < size {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)
		return serveOne(b, q)
	})
}

// serveOne starts a worker, and returns a function that puts a job and waits until it runs.
func serveOne(b *testing.B, jobs *recipe.Jobs[int]) func() error {
	var working sync.WaitGroup
	b.Cleanup(working.Wait)
	ran := make(chan error, 1)
	working.Go(func() { _ = jobs.Work(b.Context(), 1, func(context.Context, *intJob) error { ran <- nil; return nil }) })
	return func() error {
		if _, err := jobs.Put(b.Context(), 0); err != nil {
			return err
		}
		return <-ran
	}
}
