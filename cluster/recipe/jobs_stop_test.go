package recipe_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// onlyDelivery makes any delivery that a test wastes visible as a dead letter.
var onlyDelivery = recipe.QueueConfig{Deliveries: 1}

func TestStopUsesNoDelivery(t *testing.T) {
	const grace = recipe.DefaultJobGrace
	for name, test := range map[string]struct {
		// run is the function, which has run for 1 s at the stop. If it is nil, it hangs.
		run         jobFunc
		grace, took time.Duration
		finished    bool
	}{
		"finishes in time": {run: lasting(3 * time.Second), took: 2 * time.Second, finished: true},
		"is canceled":      {run: lasting(time.Hour), took: grace},
		"longer grace":     {run: lasting(21 * time.Second), grace: time.Minute, took: 20 * time.Second, finished: true},
		"no grace":         {run: lasting(time.Hour), grace: -1},
		"hangs":            {took: grace + time.Second},
		"returns early":    {run: func(_ context.Context, job *intJob) error { <-job.Stopping(); return io.EOF }},
		"gives up on any error": {
			run: func(ctx context.Context, job *intJob) error { return recipe.GiveUp(lasting(time.Hour)(ctx, job)) }, took: grace,
		},
		"finishes when canceled": {
			run: func(ctx context.Context, job *intJob) error { _ = lasting(time.Hour)(ctx, job); return nil }, took: grace, finished: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				jobs, run := jobsOn(t, c.Node("a"), onlyDelivery), test.run
				if run == nil {
					run = func(context.Context, *intJob) error { <-t.Context().Done(); return nil }
				}
				for i := range 3 {
					must(jobs.Put(t.Context(), i))(t)
				}
				w := startWork(t, jobs, 2, recipe.WorkOptions{Grace: test.grace}, run)
				c.Advance(time.Second)
				if took := w.stop(); (took-test.took).Abs() > 100*time.Millisecond || !errors.Is(w.err, context.Canceled) {
					t.Errorf("Work returned %v after %v, want %v", w.err, took, test.took)
				}
				if done, _ := c.Node("a").Tree().Get(jobsDone); (done.Value().Int() == 2) != test.finished {
					t.Errorf("%v jobs are done after the stop", done.Value())
				}
				if failed := w.failed(); len(failed) > 0 && failed[0] != "EOF" {
					t.Errorf("the stop was reported as %q", failed)
				}
				// The successor has another number of workers, and need not wait for a lease.
				w = startWork(t, jobs, 5, recipe.WorkOptions{}, lasting(0))
				checkDrained(t, c, `{"done":3}`)
				if took := w.stop(); took > 10*time.Millisecond { // they leave the list of workers with one write
					t.Errorf("idle workers took %v to stop", took)
				}
			})
		})
	}
}

func TestStopsAtAnyMomentMakeNoDeadLetter(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		id := c.Followers()[0]
		jobs := jobsOn(t, c.Node(id), onlyDelivery)
		for i := range 40 {
			must(jobs.Put(t.Context(), i))(t)
		}
		c.Lag(id, 3*time.Millisecond)
		for i := range 30 {
			w := startWork(t, jobs, 1+i%4, recipe.WorkOptions{Grace: -1}, lasting(5*time.Millisecond))
			time.Sleep(time.Duration(i) * 1100 * time.Microsecond)
			w.stop()
		}
		startWork(t, jobs, 8, recipe.WorkOptions{}, lasting(0))
		checkDrained(t, c, `{"done":40}`)
	})
}

func TestStopIsBoundedWithoutAQuorum(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		must(jobs.Put(t.Context(), 1))(t)
		must(jobs.Put(t.Context(), 3600))(t)
		w := startWork(t, jobs, 3, recipe.WorkOptions{Grace: time.Second}, func(ctx context.Context, job *intJob) error {
			return lasting(time.Duration(job.Value)*time.Second)(ctx, job)
		})
		c.Advance(500 * time.Millisecond)
		// This job becomes due during the partition, so that a claim is in flight too.
		must(jobs.PutWith(t.Context(), 1, recipe.PutOptions{Delay: 200 * time.Millisecond}))(t)
		c.Partition("a")
		c.Advance(time.Second)
		if took := w.stop(); took > 3100*time.Millisecond {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestWorkReturnsWhenItsNodeCloses(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		must(jobs.Put(t.Context(), 0))(t)
		w := startWork(t, jobs, 1, recipe.WorkOptions{}, lasting(time.Hour))
		c.Advance(time.Second)
		c.Node("a").Close()
		began := time.Now()
		if <-w.returned; !errors.Is(w.err, cluster.ErrClosed) || time.Since(began) > time.Second {
			t.Errorf("Work returned %v after %v", w.err, time.Since(began))
		}
		c.Restart("a")
	})
}

func TestRunningJobSurvivesTheLossOfTheLeader(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		leader, jobs := c.Leader(), jobsOn(t, c.Node(c.Followers()[0]), onlyDelivery)
		must(jobs.Put(t.Context(), 5))(t) // ends during the election
		must(jobs.Put(t.Context(), 20))(t)
		w := startWork(t, jobs, 2, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			return lasting(time.Duration(job.Value)*time.Second)(ctx, job)
		})
		c.Advance(4900 * time.Millisecond)
		c.Partition(leader)
		c.Advance(17 * time.Second)
		c.Heal()
		if checkDrained(t, c, `{"done":2}`); len(w.failed()) > 0 {
			t.Errorf("the failures are %q", w.failed())
		}
	})
}

func TestOutageCancelsAJobAndUsesNoDelivery(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		jobs := jobsOn(t, c.Node("a"), onlyDelivery)
		must(jobs.Put(t.Context(), 0))(t)
		var calls atomic.Int64
		w := startWork(t, jobs, 1, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			if calls.Add(1) == 1 {
				return lasting(time.Hour)(ctx, job)
			}
			return lasting(0)(ctx, job)
		})
		c.Advance(time.Second)
		c.Pause("b")
		c.Pause("c")
		c.Advance(25 * time.Second)
		c.Resume("b")
		c.Resume("c")
		c.Advance(10 * time.Second)
		checkDrained(t, c, `{"done":1}`)
		if failed := w.failed(); len(failed) != 1 || !strings.Contains(failed[0], recipe.ErrLost.Error()) {
			t.Errorf("the failures are %q", failed)
		}
	})
}

func TestWorkDrainsAQueueAtAQuota(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := t.Context(), c.Node("a")
		jobs := jobsOn(t, node, recipe.QueueConfig{Deliveries: 2})
		for i := range 30 {
			must(jobs.Put(ctx, i))(t)
		}
		if err := node.SetQuota(ctx, tree.Path{"queues"}, cluster.Quota{Items: 10}); err != nil {
			t.Fatal(err)
		}
		if _, err := jobs.Put(ctx, 0); !errors.Is(err, cluster.ErrQuota) {
			t.Fatalf("a put at the quota: %v", err)
		}
		startWork(t, jobs, 8, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			if job.Value == 0 || job.Value%2 == 0 && job.Deliveries() == 1 {
				return io.EOF
			}
			return lasting(time.Duration(job.Value/29)*17*time.Second)(ctx, job)
		})
		c.Advance(20 * time.Second)
		checkLetter(t, jobs, 2, "")
		if done, _ := c.Converged().Get(jobsDone); done.Value().Int() != 29 {
			t.Errorf("%v jobs are done", done.Value())
		}
	})
}

func TestCancelEndsARunningJobAndPauseHoldsTheNext(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		ctx, operator := t.Context(), jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		key := must(operator.Put(ctx, 0))(t)
		must(operator.Put(ctx, 1))(t)
		causes := make(chan error, 2)
		w := startWork(t, jobsOn(t, c.Node("b"), onlyDelivery), 1, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			if job.OnAck(cluster.Add(jobsDone, 1)); job.Value == 0 {
				<-ctx.Done()
				causes <- context.Cause(ctx)
			}
			return nil
		})
		c.Advance(time.Second)
		if err := errors.Join(operator.Pause(ctx), operator.Cancel(ctx, key)); err != nil {
			t.Fatal(err)
		}
		c.Advance(200 * time.Millisecond)
		if len(causes) != 1 || !errors.Is(<-causes, recipe.ErrLost) {
			t.Error("the context of the canceled job has not ended with ErrLost")
		}
		if stats := must(operator.Stats(ctx))(t); stats.Waiting != 1 || stats.Running+stats.Dead != 0 || !stats.Paused {
			t.Errorf("while paused: %+v", stats)
		}
		if err := operator.Resume(ctx); err != nil {
			t.Fatal(err)
		}
		if checkDrained(t, c, `{"done":1}`); len(w.failed()) > 0 {
			t.Errorf("the failures are %q", w.failed())
		}
	})
}

func TestJobsCanBePutByATransactionAndAFiring(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		jobs := jobsOn(t, node, onlyDelivery)
		must(node.Transact(t.Context(), func(tx *cluster.Tx) error {
			return tx.Do(must(jobs.PutOps(100, recipe.PutOptions{}))(t)...)
		}))(t)
		must(jobs.PutAt(t.Context(), time.Now().Add(time.Second), 10))(t)
		w := startWork(t, jobs, 1, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			job.OnAck(cluster.Add(jobsDone, job.Value))
			return nil
		})
		schedule := must(recipe.NewSchedule(node, tree.Path{"schedule"}, recipe.ScheduleConfig{When: recipe.Every(time.Second)}))(t)
		var commits int64
		_ = schedule.Run(within(t, 3300*time.Millisecond), func(ctx context.Context, f recipe.Firing) error {
			commits++
			return f.Commit(ctx, must(jobs.PutOps(1, recipe.PutOptions{}))(t)...)
		})
		c.Advance(time.Second)
		if done, _ := node.Tree().Get(jobsDone); commits < 3 || done.Value().Int() != 110+commits {
			t.Errorf("the sum is %v after %d firings, with the failures %q", done.Value(), commits, w.failed())
		}
	})
}
