package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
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

// putJobs puts the jobs from first to last-1, with few writes.
func putJobs(tb testing.TB, node *cluster.Node, first, last int, options func(i int) recipe.PutOptions) {
	tb.Helper()
	q, err := recipe.NewQueue(node, queuePath, recipe.QueueConfig{})
	var ops, put []cluster.Op
	for i := first; i < last && err == nil; i++ {
		put, err = q.PutOps(i, options(i))
		if ops = append(ops, put...); err == nil && (len(ops) > 500 || i == last-1) {
			_, err = node.Apply(tb.Context(), ops...)
			ops = nil
		}
	}
	if err != nil {
		tb.Fatal(err)
	}
}

func noOptions(int) recipe.PutOptions { return recipe.PutOptions{} }

func expectDone(t *testing.T, node *cluster.Node, want int) {
	t.Helper()
	if done, _ := must(node.Read(t.Context()))(t).Get(jobsDone); done.Value().Int() != int64(want) {
		t.Errorf("%v jobs are done, want %d", done.Value(), want)
	}
}

func TestInstancesShareTheJobs(t *testing.T) {
	tier.Long(t)
	for _, test := range []struct {
		instances, workers, jobs int
		gap, length              time.Duration
	}{
		{6, 16, 60, 100 * time.Millisecond, time.Second}, {15, 16, 300, 100 * time.Millisecond, time.Second},
		{3, 1, 100, 0, 0}, {3, 10, 600, 0, 0}, {3, 100, 3000, 0, 0}, {5, 4, 100, 0, time.Second},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			if test.instances > 6 || test.workers > 16 {
				tier.Slow(t)
			}
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ids := c.IDs()
				for len(ids) < test.instances {
					ids = append(ids, c.AddMirror())
				}
				c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
				var rejected, total atomic.Int64
				ran := make([]atomic.Int64, len(ids))
				for i, id := range ids {
					startWork(t, jobsOn(t, rejectionCounter{c.Node(id), &rejected}, recipe.QueueConfig{}), test.workers, recipe.WorkOptions{}, func(context.Context, *intJob) error {
						time.Sleep(test.length)
						ran[i].Add(1)
						total.Add(1)
						return nil
					})
				}
				c.Advance(time.Second)
				began, index := time.Now(), c.Node("a").Status().AppliedIndex
				if test.gap == 0 {
					putJobs(t, c.Node("a"), 0, test.jobs, noOptions)
				}
				for i := 0; test.gap > 0 && i < test.jobs; i++ {
					putJobs(t, c.Node("a"), i, i+1, noOptions)
					time.Sleep(test.gap)
				}
				for deadline := time.Now().Add(7 * time.Second); total.Load() < int64(test.jobs); time.Sleep(10 * time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatalf("only %d jobs have run", total.Load())
					}
				}
				most := 0
				for i := range ran {
					most = max(most, int(ran[i].Load()))
				}
				t.Logf("in %v and %d log entries, one instance has run %d jobs, and %d claims were rejected",
					time.Since(began), c.Node("a").Status().AppliedIndex-index, most, rejected.Load())
				if most > 2*test.jobs/test.instances || rejected.Load() > int64(test.jobs/4) {
					t.Fail()
				}
			})
		})
	}
}

func TestBusyOrDeadInstanceHardlyDelaysAJob(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		jobs, others, started := jobsOn(t, c.Node(c.Leader()), recipe.QueueConfig{}), c.Followers(), make(chan struct{}, 1)
		startWork(t, jobsOn(t, c.Node(others[0]), recipe.QueueConfig{}), 4, recipe.WorkOptions{Grace: -1}, lasting(time.Hour))
		putJobs(t, c.Node("a"), 0, 4, noOptions)
		c.Advance(time.Second)
		startWork(t, jobsOn(t, c.Node(others[1]), recipe.QueueConfig{}), 4, recipe.WorkOptions{}, lasting(0))
		startWork(t, jobs, 1, recipe.WorkOptions{}, func(context.Context, *intJob) error { started <- struct{}{}; return nil })
		c.Advance(time.Second)
		c.Kill(others[1])
		for i := range 20 {
			must(jobs.Put(t.Context(), i))(t)
			select {
			case <-started:
			case <-time.After(100 * time.Millisecond):
				t.Fatalf("job %d has not started", i)
			}
		}
	})
}

func TestWorkOutlastsOtherUsesOfItsPath(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := t.Context(), c.Node("a")
		jobs, parent := jobsOn(t, node, recipe.QueueConfig{}), queuePath[:len(queuePath)-1]
		startWork(t, jobs, 2, recipe.WorkOptions{}, lasting(0))
		for i, use := range []func(){
			func() { must(node.Put(ctx, queuePath.Child("note"), "x"))(t) },
			func() { _, _ = must(recipe.NewMutex(node, queuePath, 0))(t).TryLock(ctx) },
			func() { must(node.Put(ctx, queuePath, "x"))(t) },
		} {
			c.Advance(time.Second)
			use()
			c.Advance(time.Second)
			must(node.Apply(ctx, cluster.Delete(queuePath)))(t)
			must(jobs.Put(ctx, i))(t)
			c.Advance(3 * time.Second)
			expectDone(t, node, i+1)
		}
		noError(t, recipe.NewOperator(node, nil).PauseQueue(ctx, parent))
		must(jobs.Put(ctx, 3))(t)
		c.Advance(time.Second)
		expectDone(t, node, 4)
	})
}

func TestIdleQueuesCauseNoWakesAndFewWrites(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, idle := c.Node("a"), &wakeCounter{Node: c.Node("a")}
		for i := range tier.Pick(100, 1000) {
			jobs := must(recipe.NewJobs[int](idle, queuePath[:1].Child(fmt.Sprint("idle", i)), recipe.QueueConfig{}))(t)
			startWork(t, jobs, 1, recipe.WorkOptions{}, lasting(0))
		}
		startWork(t, jobsOn(t, node, recipe.QueueConfig{}), 1, recipe.WorkOptions{}, lasting(0))
		c.Advance(5 * time.Second)
		index, events := node.Status().AppliedIndex, idle.events.Load()
		c.Advance(time.Minute)
		entries := node.Status().AppliedIndex - index
		putJobs(t, node, 0, 10, noOptions)
		c.Advance(time.Second)
		expectDone(t, node, 10)
		wakes := idle.events.Load() - events
		if t.Logf("%d log entries in a minute, and %d wakes", entries, wakes); entries > 4 || wakes > 0 {
			t.Fail()
		}
	})
}

func TestPostponedJobsStarveNoOther(t *testing.T) {
	postponed := tier.Pick(30, 300)
	round := time.Duration(postponed) * time.Second / 4
	for _, delay := range []time.Duration{0, tier.Pick(3*time.Second, time.Minute)} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			putJobs(t, c.Node("a"), -postponed, 10, noOptions)
			startWork(t, jobsOn(t, c.Node("a"), recipe.QueueConfig{}), 4, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				if time.Sleep(time.Second); job.Value < 0 {
					return recipe.Postpone(delay)
				}
				return lasting(0)(ctx, job)
			})
			c.Advance(round + 4*time.Second)
			expectDone(t, c.Node("a"), 10)
			putJobs(t, c.Node("a"), 10, 11, noOptions)
			c.Advance(round + 3*time.Second)
			expectDone(t, c.Node("a"), 11)
		})
	}
}

func TestInterruptedJobsStarveNoOther(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		putJobs(t, c.Node("a"), -4, 10, noOptions)
		for range 2 {
			w := startWork(t, jobsOn(t, c.Node("a"), recipe.QueueConfig{}), 4, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				if job.Value < 0 {
					return lasting(8*time.Minute)(ctx, job)
				}
				return lasting(time.Second)(ctx, job)
			})
			c.Advance(5 * time.Second)
			w.stop()
		}
		expectDone(t, c.Node("a"), 10)
	})
}

func TestJobThatKillsItsProcessBuriesNoOther(t *testing.T) {
	t.Run("one instance", func(t *testing.T) { crashRepeatedly(t, 3*time.Second, "a") }) // chance cannot separate the jobs
	t.Run("three instances", func(t *testing.T) {
		tier.Slow(t)
		crashRepeatedly(t, recipe.DefaultTTL, "a", "b", "c")
	})
}

func crashRepeatedly(t *testing.T, ttl time.Duration, ids ...string) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		cfg, crashed := recipe.QueueConfig{TTL: ttl}, make(chan string, 16)
		putJobs(t, c.Node("a"), 0, 41, noOptions)
		start := func(id string) {
			startWork(t, jobsOn(t, c.Node(id), cfg), 16, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				if job.Value == 0 {
					crashed <- id
				}
				return lasting(time.Second)(ctx, job)
			})
		}
		for _, id := range ids {
			start(id)
		}
		for range recipe.DefaultDeliveries {
			id := <-crashed
			time.Sleep(100 * time.Millisecond)
			c.Kill(id)
			c.Restart(id)
			start(id)
		}
		c.Advance(ttl + 20*time.Second)
		expectDone(t, c.Node("a"), 40)
		checkLetter(t, jobsOn(t, c.Node("a"), cfg), recipe.DefaultDeliveries, "crashed")
	})
}

func TestOldInstanceBuriesNoJobOfANewType(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := must(recipe.NewJobs[string](c.Node(c.Leader()), queuePath, recipe.QueueConfig{}))(t)
		for _, id := range c.Followers() {
			startWork(t, jobsOn(t, c.Node(id), recipe.QueueConfig{}), 4, recipe.WorkOptions{}, lasting(200*time.Millisecond))
		}
		count, deploy := tier.Pick(40, 200), tier.Pick(3*time.Second, 20*time.Second)
		putJobs(t, c.Node("a"), 0, count, noOptions)
		_ = old.WorkWith(within(t, deploy), 4, recipe.WorkOptions{Failed: func(string, error) {}}, func(context.Context, *recipe.Job[string]) error { return nil })
		c.Advance(2 * deploy)
		expectDone(t, c.Node("a"), count)
	})
}

func TestChainDrainsAtTheMemoryLimit(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		orders, mails := must(recipe.NewJobs[string](node, tree.Path{"orders"}, recipe.QueueConfig{}))(t), jobsOn(t, node, recipe.QueueConfig{})
		for i := 0; node.Memory().Limit-node.Memory().State > 200_000; i++ {
			must(node.Put(t.Context(), tree.Path{"filler", strconv.Itoa(i)}, strings.Repeat("x", 100_000)))(t)
		}
		count := 0
		for ; ; count++ {
			if _, err := orders.Put(t.Context(), strings.Repeat("x", 1000)); errors.Is(err, cluster.ErrQuota) {
				break
			} else {
				noError(t, err)
			}
		}
		startWork(t, mails, 4, recipe.WorkOptions{}, func(context.Context, *intJob) error { return nil })
		var runs atomic.Int64
		_ = orders.WorkWith(within(t, 5*time.Second), 8, recipe.WorkOptions{Failed: func(string, error) {}}, func(_ context.Context, job *recipe.Job[string]) error {
			runs.Add(1)
			put, err := mails.PutOps(1, recipe.PutOptions{})
			job.OnAck(append(put, cluster.Add(jobsDone, 1))...)
			return err
		})
		if expectDone(t, node, count); runs.Load() != int64(count) || must(mails.Stats(t.Context()))(t) != (recipe.QueueStats{}) {
			t.Errorf("%d orders have run %d times, or mails are left", count, runs.Load())
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

func TestAcknowledgementThatIsLostInAStopIsReported(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		w := startWork(t, jobsOn(t, c.Node("a"), recipe.QueueConfig{}), 1, recipe.WorkOptions{}, lasting(2*time.Second))
		putJobs(t, c.Node("a"), 0, 1, noOptions)
		c.Advance(time.Second)
		c.Partition("a")
		if w.stop(); len(w.failed()) != 1 || !strings.Contains(w.failed()[0], "acknowledgement was not confirmed") {
			t.Errorf("reported %q", w.failed())
		}
		c.Heal()
		c.Advance(5 * time.Second)
		if len(recipe.NewInspector(c.Node("a"), nil).Workers(queuePath)) != 0 {
			t.Error("the stopped worker is still listed")
		}
	})
}

func TestUniqueKeyHoldsAfterRemovalsAndReverts(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{})
		put := func(wantNew bool) string {
			t.Helper()
			key := must(q.PutWith(ctx, 1, recipe.PutOptions{Unique: "u"}))(t)
			if key != "" != wantNew {
				t.Fatalf("the key is %q", key)
			}
			return key
		}
		put(true)
		before := node.Tree().Revision()
		must(node.Remove(ctx, queuePath))(t)
		put(true)
		must(node.Revert(ctx, queuePath[:1], before))(t)
		noError(t, must(q.Take(ctx))(t).Ack(ctx)) // one of two tasks with the key
		put(false)
		must(node.Remove(ctx, queuePath.Child("unique")))(t)
		put(false)
		for _, part := range []string{"unique", "tasks"} {
			must(node.Remove(ctx, queuePath.Child(part)))(t)
			putJobs(t, node, 0, 2, func(int) recipe.PutOptions { return recipe.PutOptions{Unique: "u"} })
			if waiting := must(q.Stats(ctx))(t).Waiting; waiting != 1 {
				t.Fatalf("after the removal of %s, PutOps has left %d tasks", part, waiting)
			}
		}
		put(false)
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
		put(true)
	})
}

func TestDelayedUniqueJobIsSmall(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const count = 500
		before := c.Node("a").Memory().State
		putJobs(t, c.Node("a"), 0, count, func(i int) recipe.PutOptions {
			return recipe.PutOptions{Delay: time.Duration(i+1) * time.Hour, Unique: fmt.Sprint("reminder-", i)}
		})
		size := (c.Node("a").Memory().State - before) / count
		if t.Logf("a job counts %d bytes", size); size >= 1500 {
			t.Fail()
		}
	})
}

func TestPartitionsFitTheirWritesToTheSettings(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		noError(t, c.Node("a").SetSettings(t.Context(), cluster.Settings{Operations: 128}))
		var served atomic.Int64
		err := must(recipe.NewPartitions(c.Node("a"), lockPath, recipe.PartitionsConfig{Count: 64}))(t).Run(within(t, 20*time.Second), "a", func(ctx context.Context, _ recipe.Partition) error {
			served.Add(1)
			<-ctx.Done()
			return nil
		})
		if served.Load() != 64 {
			t.Errorf("served %d partitions: %v", served.Load(), err)
		}
	})
}
