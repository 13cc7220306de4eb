package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fillQuota sets a quota on the parent of the queue, and exceeds it by the given number of items.
func fillQuota(t *testing.T, node *cluster.Node, excess int) {
	t.Helper()
	ctx, app := t.Context(), queuePath[:1]
	item, _ := must(node.Read(ctx))(t).Get(app)
	noError(t, node.SetQuota(ctx, app, cluster.Quota{Items: uint64(item.Count())}))
	for ; excess > 0; excess -= 500 {
		filler := cluster.Recipe{Path: app.Child(fmt.Sprint("filler", item.Count(), "-", excess)), Kind: "filler", Class: cluster.ClassProgress}
		must(node.Apply(ctx, cluster.Put(filler.Path, make([]int, min(excess, 500))), cluster.Consume(filler)))(t)
	}
}

// smallResult has a smaller value than its job, but more items.
func smallResult(key string) cluster.Op {
	return cluster.Put(tree.Path{queuePath[0], "results", key, "a", "b", "c", "d", "e", "f", "g", "h", "i"}, true)
}

func TestResultWaitsForRoomAtAQuota(t *testing.T) {
	const results, workers = 6, 2
	for _, event := range []string{"room", "stop", "cancel", "timeout"} {
		t.Run(event, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				ctx, node := t.Context(), c.Node("a")
				jobs := jobsOn(t, node, recipe.QueueConfig{Deliveries: 1, TTL: 3 * time.Second})
				first := must(jobs.Put(ctx, 0))(t)
				putJobs(t, node, 1, results+1, noOptions) // the last job stores nothing under the quota
				fillQuota(t, node, 600)
				var runs atomic.Int64
				run := func(_ context.Context, job *intJob) error {
					if runs.Add(1); job.Value < results {
						job.OnAck(smallResult(job.Key()).If(job.Condition()))
					} else {
						time.Sleep(10 * time.Millisecond) // its result would shorten the backoff of a job that is rejected later
						job.OnAck(cluster.Put(tree.Path{"elsewhere"}, true))
					}
					return nil
				}
				expect := func(after time.Duration, wantRuns int64, running, left int) {
					t.Helper()
					c.Advance(after)
					if s := must(jobs.Stats(ctx))(t); runs.Load() != wantRuns || s.Running != running || s.Waiting+s.Delayed+s.Running != left || s.Dead > 0 {
						t.Fatalf("%d runs and %+v, want %d runs, and %d of %d jobs running", runs.Load(), s, wantRuns, running, left)
					}
				}
				lift := func() { noError(t, node.SetQuota(ctx, queuePath[:1], cluster.Quota{})) }
				w := startWork(t, jobs, workers, recipe.WorkOptions{}, run)
				expect(5*time.Second, workers, workers, results+1)
				if failed := w.failed(); len(failed) != workers || !strings.Contains(failed[0], "quota") {
					t.Errorf("the reports are %q", failed)
				}
				switch event {
				case "room":
					lift()
					expect(3*time.Second, results+1, 0, 0)
				case "stop":
					if took := w.stop(); took > 100*time.Millisecond {
						t.Errorf("the stop took %v", took)
					}
					expect(0, workers, 0, results+1)
					lift()
					startWork(t, jobs, workers, recipe.WorkOptions{}, run)
					expect(2*time.Second, results+1+workers, 0, 0)
				case "cancel":
					noError(t, jobs.Cancel(ctx, first))
					expect(3*time.Second, workers+1, workers, results)
				case "timeout": // all jobs share one wait, so the last one is not held up for longer
					expect(50*time.Second, workers, workers, results+1)
					expect(10*time.Second, results+1, 0, results)
					lift()
					expect(75*time.Second, 2*results+1, 0, 0)

					noError(t, jobs.Pause(ctx)) // the next shortage gets a wait of its own
					putJobs(t, node, 0, results, noOptions)
					fillQuota(t, node, 600)
					noError(t, jobs.Resume(ctx))
					expect(5*time.Second, 2*results+1+workers, workers, results)
				}
			})
		})
	}
}

func TestJobsWithResultsRunOnceAtTheMemoryLimit(t *testing.T) {
	tier.Slow(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const count = 5800
		ctx, node, filler := t.Context(), c.Node("a"), tree.Path{"filler"}
		putJobs(t, node, 0, count, noOptions)
		for i, size := 0, 100_000; size >= 100; i++ {
			if _, err := node.Put(ctx, filler.Child(fmt.Sprint(i)), strings.Repeat("x", size)); errors.Is(err, cluster.ErrQuota) {
				size /= 10
			} else {
				noError(t, err)
			}
		}
		var runs atomic.Int64
		for _, id := range c.IDs() {
			c.SlowDisk(id, 2*time.Millisecond)
			startWork(t, jobsOn(t, c.Node(id), recipe.QueueConfig{}), 16, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
				runs.Add(1)
				result := tree.Path{"results", job.Key()}
				job.OnAck(cluster.Put(result, "ok"), cluster.Expire(result, time.Hour))
				return nil
			})
		}
		c.Advance(30 * time.Second)
		if n := runs.Load(); n >= count {
			t.Fatalf("%d runs, although only some results have room", n)
		}
		must(node.Remove(ctx, filler))(t)
		c.Advance(10 * time.Second)
		if results, _ := node.Tree().Get(tree.Path{"results"}); results.Len() != count || runs.Load() != count {
			t.Errorf("%d runs have stored %d results, want %d", runs.Load(), results.Len(), count)
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = 4 * cluster.MinMemoryBudget })
}

func TestRemovingAQuotaMakesRoomForAPause(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, app := t.Context(), c.Node("a"), queuePath[:1]
		jobs := must(recipe.NewJobs[string](node, queuePath, recipe.QueueConfig{}))(t)
		next := must(recipe.NewJobs[int](node, app.Child("next"), recipe.QueueConfig{}))(t)
		for range 40 {
			must(jobs.Put(ctx, strings.Repeat("x", 1000)))(t)
		}
		item, _ := node.Tree().Get(app)
		fillQuota(t, node, 1400)
		for range 40 {
			task := must(jobs.Take(ctx))(t)
			if err := task.Ack(ctx, append(must(next.PutOps(0, recipe.PutOptions{}))(t), smallResult(task.Key()))...); !errors.Is(err, cluster.ErrQuota) {
				noError(t, err)
			}
		}
		if err := jobs.Pause(ctx); !errors.Is(err, cluster.ErrQuota) {
			t.Fatalf("Pause without room: %v", err)
		}
		noError(t, node.SetQuota(ctx, app, cluster.Quota{}))
		noError(t, jobs.Pause(ctx))
		noError(t, node.SetQuota(ctx, app, cluster.Quota{Items: uint64(item.Count())}))
		if !must(jobs.Stats(ctx))(t).Paused {
			t.Error("the queue is not paused")
		}
	})
}

func TestResultsThatAreLargerThanTheirJobsAtAQuota(t *testing.T) {
	const count = 60
	for name, test := range map[string]struct {
		every, workers int
		quota          tree.Path
	}{
		"all jobs have one":            {1, 2, queuePath[:1]},
		"one job has one":              {count, 1, queuePath[:1]},
		"half of the jobs have one":    {2, 2, queuePath[:1]},
		"the quota excludes the queue": {1, 2, tree.Path{"tenant"}},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				ctx, node := t.Context(), c.Node("a")
				jobs := jobsOn(t, node, recipe.QueueConfig{Deliveries: 1})
				putJobs(t, node, 0, count, noOptions)
				noError(t, node.SetQuota(ctx, test.quota, cluster.Quota{Bytes: 1000}))
				var runs atomic.Int64
				startWork(t, jobs, test.workers, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
					if runs.Add(1); job.Value%test.every == 0 {
						job.OnAck(cluster.Put(test.quota.Child("result"), strings.Repeat("x", 2000)))
					}
					return nil
				})
				c.Advance(2 * time.Second)
				if s := must(jobs.Stats(ctx))(t); runs.Load() < count || s.Running > 0 || s.Waiting+s.Delayed+s.Running != count/test.every {
					t.Errorf("%d runs and %+v", runs.Load(), s)
				}
				noError(t, node.SetQuota(ctx, test.quota, cluster.Quota{}))
				c.Advance(3 * time.Second)
				if s := must(jobs.Stats(ctx))(t); s != (recipe.QueueStats{}) {
					t.Errorf("with room: %d runs and %+v", runs.Load(), s)
				}
			})
		})
	}
}

func TestJobsThatFillAQuotaDrainAlthoughTheirResultsAreLarger(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const count = 100
		ctx, node, app := t.Context(), c.Node("a"), queuePath[:1]
		putJobs(t, node, 0, count, noOptions)
		item, _ := node.Tree().Get(app)
		noError(t, node.SetQuota(ctx, app, cluster.Quota{Bytes: uint64(item.Bytes())}))
		jobs := jobsOn(t, node, recipe.QueueConfig{})
		var runs atomic.Int64
		startWork(t, jobs, 4, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			runs.Add(1)
			result := app.Child("results").Child(job.Key())
			job.OnAck(cluster.Put(result, strings.Repeat("x", 500)), cluster.Expire(result, time.Hour))
			return nil
		})
		c.Advance(3 * time.Second)
		results, _ := node.Tree().Get(app.Child("results"))
		if s := must(jobs.Stats(ctx))(t); s != (recipe.QueueStats{}) || results.Len() != count || runs.Load() > 2*count {
			t.Errorf("%d runs have stored %d results, and the queue has %+v", runs.Load(), results.Len(), s)
		}
	})
}

func TestResultThatBecomesStaleWhileItWaitsUsesNoDelivery(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, price := t.Context(), c.Node("a"), tree.Path{"price"}
		jobs := jobsOn(t, node, recipe.QueueConfig{Deliveries: 1})
		must(jobs.Put(ctx, 0))(t)
		must(node.Put(ctx, price, 1))(t)
		fillQuota(t, node, 600)
		startWork(t, jobs, 1, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			read, _ := node.Tree().Get(price)
			job.OnAck(smallResult(job.Key()).If(cluster.Equals(price, read.Value().Int())))
			return nil
		})
		c.Advance(2 * time.Second)
		must(node.Put(ctx, price, 2))(t)
		noError(t, node.SetQuota(ctx, queuePath[:1], cluster.Quota{}))
		c.Advance(5 * time.Second)
		if s := must(jobs.Stats(ctx))(t); s != (recipe.QueueStats{}) {
			t.Errorf("the queue has %+v", s)
		}
	})
}

func TestTrickleOfRoomDoesNotProlongTheWaitOfOtherJobs(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const results = 40
		ctx, node := t.Context(), c.Node("a")
		putJobs(t, node, 0, results+1, noOptions)
		fillQuota(t, node, 490)
		var reached atomic.Bool
		startWork(t, jobsOn(t, node, recipe.QueueConfig{}), 1, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			if job.Value < results {
				job.OnAck(smallResult(job.Key()))
			} else {
				reached.Store(true)
			}
			return nil
		})
		c.Advance(30 * time.Second)
		must(node.Remove(ctx, tree.Path{queuePath[0], "results"}))(t)
		c.Advance(32 * time.Second)
		if !reached.Load() {
			t.Error("the job that needs no room has not run")
		}
	})
}

func TestResultsDoNotHoldUpAQueueWhoseOtherJobsNeedNoRoom(t *testing.T) {
	for name, ops := range map[string][]cluster.Op{"no operations": nil, "a deletion": {cluster.Delete(tree.Path{"old"})}} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				const results = 20
				ctx, node := t.Context(), c.Node("a")
				jobs := jobsOn(t, node, recipe.QueueConfig{})
				var others atomic.Int64
				startWork(t, jobs, 2, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
					if job.Value < results {
						job.OnAck(smallResult(job.Key()))
					} else {
						job.OnAck(ops...)
						others.Add(1)
					}
					return nil
				})
				must(jobs.Put(ctx, results))(t)
				c.Advance(time.Second)
				noError(t, jobs.Pause(ctx))
				putJobs(t, node, 0, results+1, noOptions)
				fillQuota(t, node, 600)
				noError(t, jobs.Resume(ctx))
				c.Advance(500 * time.Millisecond)
				if s := must(jobs.Stats(ctx))(t); others.Load() != 2 || s.Delayed != results {
					t.Errorf("%d of 2 other jobs have run, and the queue has %+v", others.Load(), s)
				}
			})
		})
	}
}
