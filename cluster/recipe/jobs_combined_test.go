package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
)

func oneSequence(int) recipe.PutOptions { return recipe.PutOptions{Sequence: "s"} }

func ownSequence(i int) recipe.PutOptions { return recipe.PutOptions{Sequence: strconv.Itoa(i)} }

func TestPollDoesNotWaitForAnIsolatedJob(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 2, TTL: 2 * time.Second})
		takeMany(t, jobs.Queue, 2) // the claims expire
		startWork(t, jobs, 1, recipe.WorkOptions{Grace: -1}, lasting(time.Minute))
		c.Advance(4 * time.Second)
		if task := must(jobs.Poll(within(t, time.Second), 0))(t); task != nil {
			t.Error("two jobs without a result run on one node")
		}
	})
}

func TestUnreachableInstanceDelaysLittleAndLeavesTheList(t *testing.T) {
	for name, fault := range map[string]func(*clustertest.Cluster, string){
		"paused": (*clustertest.Cluster).Pause, "cut off": func(c *clustertest.Cluster, id string) { c.Partition(id) },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				for _, id := range c.IDs() {
					startWork(t, jobsOn(t, c.Node(id), recipe.QueueConfig{TTL: time.Hour}), 2, recipe.WorkOptions{}, lasting(0))
				}
				c.Advance(time.Second)
				node, absent := c.Node(c.Leader()), c.Followers()[0]
				expectListed := func(want int) {
					t.Helper()
					if got := recipe.NewInspector(node, nil).Workers(queuePath); len(got) != want {
						t.Errorf("the workers are %v, want %d", got, want)
					}
				}
				fault(c, absent)
				putJobs(t, node, 0, 15, oneSequence)
				c.Advance(time.Second)
				expectDone(t, node, 15)
				c.Advance(recipe.DefaultTTL + time.Second)
				expectListed(2)
				if c.Heal(); name == "paused" {
					c.Resume(absent)
				}
				c.Advance(recipe.DefaultTTL)
				expectListed(3)
			})
		})
	}
}

func TestFailedSequencesKeepTheirBackoffAtAQuota(t *testing.T) {
	tier.Slow(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const n = 4000
		ctx, node := t.Context(), c.Node("a")
		jobs := jobsOn(t, node, recipe.QueueConfig{Backoff: 20 * time.Second, Deliveries: 2})
		putJobs(t, node, 0, n, ownSequence)
		queue, _ := node.Tree().Get(queuePath)
		noError(t, node.SetQuota(ctx, queuePath, cluster.Quota{Items: uint64(queue.Count())}))
		recovered := time.Now().Add(10 * time.Second)
		startWork(t, jobs, 64, recipe.WorkOptions{}, func(context.Context, *intJob) error {
			if time.Now().Before(recovered) {
				return io.EOF
			}
			return nil
		})
		c.Advance(10 * time.Second)
		if stats := must(jobs.Stats(ctx))(t); stats != (recipe.QueueStats{Delayed: n}) {
			t.Fatalf("during the outage: %+v", stats)
		}
		c.Advance(20 * time.Second)
		if stats := must(jobs.Stats(ctx))(t); stats != (recipe.QueueStats{}) {
			t.Errorf("after the outage: %+v", stats)
		}
	})
}

func TestRetriedLettersOfASequenceRunInOrderBeforeTheirFollowUps(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Minute), c.Node("a")
		jobs := jobsOn(t, node, recipe.QueueConfig{})
		putJobs(t, node, 0, 3, oneSequence)
		for range 3 {
			noError(t, must(jobs.Take(ctx))(t).GiveUp(ctx, io.EOF))
		}
		var mu sync.Mutex
		var order []int
		w := startWork(t, jobs, 4, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			if !mu.TryLock() {
				return recipe.GiveUp(errors.New("two jobs overlap"))
			}
			defer mu.Unlock()
			time.Sleep(10 * time.Millisecond)
			if order = append(order, job.Value); job.Value == 5 {
				return nil
			}
			ops, err := jobs.PutOps(max(job.Value+1, 3), recipe.PutOptions{Sequence: "s", Unique: "next"})
			job.OnAck(ops...)
			return err
		})
		must(recipe.NewOperator(node, nil).RetryDeadLetters(ctx, queuePath))(t)
		c.Advance(300 * time.Millisecond)
		if w.stop(); !slices.Equal(order, []int{0, 1, 2, 3, 4, 5}) {
			t.Errorf("the order is %v", order)
		}
		checkState(t, c, "at the end", "{}")
	})
}

func TestQueueDrainsAfterRandomInterventions(t *testing.T) {
	for seed := range tier.Pick[uint64](2, 30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				ctx, node, random := within(t, time.Hour), c.Node("a"), rand.New(rand.NewPCG(seed, 0))
				jobs := jobsOn(t, node, recipe.QueueConfig{TTL: 2 * time.Second, Backoff: 100 * time.Millisecond, Deliveries: 3})
				operator, keys := recipe.NewOperator(node, nil), []string{"none"}
				backup := must(node.Backup(ctx, io.Discard))(t)
				var held []*recipe.Task
				for step := range 200 {
					var err error
					key, action := keys[max(len(keys)-1-random.IntN(10), 0)], random.IntN(30)
					switch {
					case action < 10:
						options := recipe.PutOptions{Sequence: "sss"[:random.IntN(4)], Unique: "uuu"[:random.IntN(2)*random.IntN(4)], Delay: time.Duration(random.IntN(3)/2) * time.Second / 2}
						options.UniqueWhileWaiting = options.Unique != "" && random.IntN(2) == 0
						if key, err = jobs.PutWith(ctx, step, options); key != "" {
							keys = append(keys, key)
						}
					case action < 16:
						var task *recipe.Task
						if task, err = jobs.Poll(within(t, time.Second), 0); task != nil {
							held = append(held, task)
						}
					case action < 22 && len(held) > 0:
						task := held[0]
						held, err = held[1:], []func(context.Context) error{
							task.Nack, task.Release,
							func(ctx context.Context) error { return task.Ack(ctx) },
							func(ctx context.Context) error { return task.GiveUp(ctx, io.EOF) },
							func(ctx context.Context) error { return task.Postpone(ctx, 0) },
							func(ctx context.Context) error { return task.Postpone(ctx, time.Second) },
						}[action-16](ctx)
						if errors.Is(err, cluster.ErrConflict) { // a restore has replaced the task
							err = nil
						}
					case action == 22:
						err = operator.CancelTask(ctx, queuePath, key)
					case action == 23:
						err = operator.RetryTask(ctx, queuePath, key)
					case action == 24:
						_, err = operator.RetryDeadLetters(ctx, queuePath)
					case action == 25:
						_, err = operator.PurgeQueue(ctx, queuePath, []recipe.TaskState{recipe.TaskWaiting, recipe.TaskDelayed, recipe.TaskDead}[step%3])
					case action == 26:
						backup, err = node.Backup(ctx, io.Discard)
					case action == 27 && seed%2 == 1:
						_, err = node.Restore(ctx, backup, nil)
					case action == 28:
						before := node.Tree().Revision()
						if _, err = node.Remove(ctx, queuePath); err == nil {
							_, err = node.Revert(ctx, queuePath, before)
						}
					default:
						time.Sleep(200 * time.Millisecond)
					}
					if err != nil && !errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, recipe.ErrLost) {
						t.Fatalf("step %d, action %d: %v", step, action, err)
					}
				}
				w := startWork(t, jobs, 3, recipe.WorkOptions{}, func(context.Context, *intJob) error { return nil })
				c.Advance(5 * time.Second)
				w.stop()
				must(jobs.PurgeDeadLetters(ctx))(t)
				if queue, exists := node.Tree().Get(queuePath); exists || len(w.failed()) > 0 {
					t.Errorf("%v is left, and the failures are %q", queue.Value(), w.failed())
				}
			})
		})
	}
}

func TestTakeAndWorkShareSequences(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const sequences, n = 6, 90
		mirror := c.Node(c.AddMirror())
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		var done [sequences]atomic.Int64
		run := func(value int) {
			if before := done[value%sequences].Load(); before != int64(value/sequences) {
				t.Errorf("job %d starts after %d of its sequence", value, before)
			}
			time.Sleep(30 * time.Millisecond)
			done[value%sequences].Add(1)
		}
		for _, node := range []*cluster.Node{c.Node("a"), mirror} {
			startWork(t, jobsOn(t, node, recipe.QueueConfig{}), 2, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				run(job.Value)
				return lasting(0)(ctx, job)
			})
		}
		putJobs(t, mirror, 0, n, func(i int) recipe.PutOptions { return ownSequence(i % sequences) })
		var takers sync.WaitGroup
		for _, id := range c.IDs() {
			ctx, q := within(t, 2*time.Second), queueOn(t, c.Node(id), recipe.QueueConfig{})
			takers.Go(func() {
				for ctx.Err() == nil {
					task, err := q.Take(ctx)
					if err == nil {
						run(int(task.Value().Int()))
						err = task.Ack(ctx, cluster.Add(jobsDone, 1))
					}
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
				}
			})
		}
		takers.Wait()
		expectDone(t, mirror, n)
	})
}

func TestJobsWithThreeDeliveriesAreIsolatedOnlyForTheLast(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		cfg := recipe.QueueConfig{Deliveries: 3, TTL: 2 * time.Second}
		putJobs(t, c.Node("a"), 0, 8, noOptions)
		for crashes, want := range []int{8, 8, 1} {
			jobs := jobsOn(t, c.Node("a"), cfg)
			startWork(t, jobs, 8, recipe.WorkOptions{}, lasting(time.Minute))
			c.Advance(7 * time.Second)
			if stats := must(jobs.Stats(t.Context()))(t); stats.Running != want {
				t.Fatalf("%d jobs run after %d crashes, want %d", stats.Running, crashes, want)
			}
			c.Kill("a")
			c.Restart("a")
		}
	})
}

func TestDelayedTaskBehindAnotherOfItsSequenceCountsAsDelayed(t *testing.T) {
	for state, left := range map[recipe.TaskState]recipe.QueueStats{recipe.TaskWaiting: {Delayed: 20}, recipe.TaskDelayed: {Waiting: 40}} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			expect := func(want recipe.QueueStats) {
				t.Helper()
				stats := must(queueOn(t, node, recipe.QueueConfig{}).Stats(t.Context()))(t)
				if stats.OldestAge = 0; stats != want {
					t.Errorf("%s: %+v, want %+v", state, stats, want)
				}
			}
			putJobs(t, node, 0, 60, func(i int) recipe.PutOptions {
				return recipe.PutOptions{Sequence: strconv.Itoa(i % 2), Delay: []time.Duration{time.Hour, 0, time.Second}[i%3]}
			})
			expect(recipe.QueueStats{Waiting: 20, Delayed: 40})
			c.Advance(2 * time.Second)
			must(recipe.NewOperator(node, nil).PurgeQueue(t.Context(), queuePath, state))(t)
			expect(left)
		})
	}
}

func TestWorkLeavesNothingAfterARestore(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putJobs(t, node, 0, 3, oneSequence)
		backup := must(node.Backup(t.Context(), io.Discard))(t)
		w := startWork(t, jobsOn(t, node, recipe.QueueConfig{}), 1, recipe.WorkOptions{}, lasting(0))
		c.Advance(time.Second)
		must(node.Restore(t.Context(), backup, nil))(t)
		c.Advance(time.Second)
		w.stop()
		expectDone(t, node, 3)
		if queue, exists := node.Tree().Get(queuePath); exists {
			t.Errorf("%v is left", queue.Value())
		}
	})
}
