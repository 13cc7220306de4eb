package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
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

// inBothLayouts runs a test for plain jobs, and for jobs that each have their own sequence.
func inBothLayouts(t *testing.T, test func(*testing.T, *clustertest.Cluster, func(int) recipe.PutOptions)) {
	for name, options := range map[string]func(int) recipe.PutOptions{
		"plain": noOptions, "sequences": func(i int) recipe.PutOptions { return recipe.PutOptions{Sequence: fmt.Sprint("s", i)} },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) { test(t, c, options) })
		})
	}
}

func TestOnlyConsecutiveCrashesSeparateJobs(t *testing.T) {
	// Each letter is a delivery of all jobs, which ends with an error or a kill.
	for history, want := range map[string]int64{"eek": 8, "kkekk": 8, "ekkk": 1, "eeeeeeeek": 1} {
		t.Run(history, func(t *testing.T) {
			inBothLayouts(t, func(t *testing.T, c *clustertest.Cluster, options func(int) recipe.PutOptions) {
				var running atomic.Int64
				for kills := range strings.Count(history, "k") + 1 {
					if kills > 0 {
						c.Kill("a")
						c.Restart("a")
					}
					running.Store(0)
					for _, path := range []tree.Path{{"long"}, {"short"}} {
						jobs := must(recipe.NewJobs[int](c.Node("a"), path, recipe.QueueConfig{TTL: 2 * time.Second, MaxBackoff: time.Millisecond}))(t)
						for i := 0; i < 4 && kills == 0; i++ {
							must(jobs.PutWith(t.Context(), i, options(i)))(t)
						}
						startWork(t, jobs, 4, recipe.WorkOptions{Grace: -1}, func(ctx context.Context, job *intJob) error {
							if n := job.Deliveries(); n <= len(history) && history[n-1] == 'e' {
								return io.EOF
							}
							running.Add(1)
							return lasting(time.Minute)(ctx, job)
						})
					}
					c.Advance(6 * time.Second)
				}
				if running.Load() != want {
					t.Errorf("%d jobs are running, want %d", running.Load(), want)
				}
			})
		})
	}
}

func TestRetriedJobsRunConcurrently(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, c *clustertest.Cluster, options func(int) recipe.PutOptions) {
		node, keys := c.Node("a"), []string(nil)
		jobs := jobsOn(t, node, recipe.QueueConfig{Backoff: time.Minute})
		for i := range 16 {
			keys = append(keys, must(jobs.PutWith(t.Context(), i, options(i)))(t))
		}
		startWork(t, jobs, 16, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			if job.Deliveries() <= 4 {
				return io.EOF
			}
			return lasting(2*time.Second)(ctx, job)
		})
		for range 4 {
			c.Advance(time.Second)
			for _, key := range keys {
				noError(t, recipe.NewOperator(node, nil).RetryTask(t.Context(), queuePath, key))
			}
		}
		c.Advance(3 * time.Second)
		expectDone(t, node, 16)
	})
}

func TestJobsThatKillTheirProcessesLeaveAQuorum(t *testing.T) {
	tier.Slow(t)
	for _, gap := range []time.Duration{0, 25 * time.Second} {
		t.Run(gap.String(), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
				crashed := make(chan string, 64)
				start := func(id string) {
					startWork(t, jobsOn(t, c.Node(id), recipe.QueueConfig{}), 16, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
						crashed <- id
						return lasting(time.Minute)(ctx, job)
					})
				}
				for _, id := range c.IDs() {
					start(id)
				}
				c.Advance(time.Second)
				for i := range rand.N(100) { // the revision of a job decides which node takes it
					must(c.Node("a").Put(t.Context(), tree.Path{"filler"}, i))(t)
				}
				putJobs(t, c.Node("a"), 0, 3, func(i int) recipe.PutOptions { return recipe.PutOptions{Delay: time.Duration(i) * gap} })
				restarts, crashes, outage := map[string]time.Time{}, map[string]int{}, time.Duration(0)
				for range 600 {
					for time.Sleep(time.Second); len(crashed) > 0; {
						if id := <-crashed; restarts[id].IsZero() {
							c.Kill(id)
							restarts[id] = time.Now().Add(min(10*time.Second<<crashes[id], 5*time.Minute)) // the kubelet's backoff
							crashes[id]++
						}
					}
					for id, at := range restarts {
						if !at.After(time.Now()) {
							delete(restarts, id)
							c.Restart(id)
							start(id)
						}
					}
					if len(restarts) > 1 {
						outage += time.Second
					}
				}
				t.Logf("%v without a quorum, crashes: %v", outage, crashes)
				if outage > 2*time.Minute {
					t.Fail()
				}
			})
		})
	}
}

func TestJobOutlastsUnrelatedKills(t *testing.T) {
	for _, role := range []string{"a", "c", "mirror"} {
		t.Run(role, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				id := role
				if role == "mirror" {
					id = c.AddMirror()
				}
				startWork(t, interruptJob(t, c, id, 3), 1, recipe.WorkOptions{}, lasting(time.Second))
				c.Advance(10 * time.Second)
				expectDone(t, c.Node(id), 1)
			})
		})
	}
}

// interruptJob puts a job, kills a node during each of its first deliveries, and returns the queue on the restarted node.
func interruptJob(t *testing.T, c *clustertest.Cluster, id string, kills int) *recipe.Jobs[int] {
	t.Helper()
	cfg, started := recipe.QueueConfig{TTL: 2 * time.Second, Deliveries: 4}, make(chan struct{}, 1)
	putJobs(t, c.Node(id), 0, 1, noOptions)
	for i := range kills {
		startWork(t, jobsOn(t, c.Node(id), cfg), 1, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
			started <- struct{}{}
			return lasting(time.Second)(ctx, job)
		})
		select {
		case <-started:
		case <-time.After(15 * time.Second):
			t.Fatalf("delivery %d has not started", i+1)
		}
		c.Kill(id)
		c.Restart(id)
	}
	return jobsOn(t, c.Node(id), cfg)
}

func TestInterruptedJobWaitsWhileAVoterIsDown(t *testing.T) {
	for _, returns := range []bool{true, false} {
		t.Run(fmt.Sprint("returns=", returns), func(t *testing.T) {
			worker, down := "a", "c"
			if !returns {
				tier.Slow(t)
				worker, down = down, worker
			}
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				jobs := interruptJob(t, c, worker, 2)
				c.Kill(down)
				startWork(t, jobs, 1, recipe.WorkOptions{}, lasting(time.Second))
				c.Advance(15 * time.Second)
				if must(jobs.Poll(within(t, time.Second), 0))(t) != nil {
					t.Fatal("Poll has taken the job")
				}
				expectDone(t, c.Node(worker), 0)
				if returns {
					c.Restart(down)
					c.Advance(10 * time.Second)
				} else {
					c.Advance(10 * time.Minute)
				}
				expectDone(t, c.Node(worker), 1)
			})
		})
	}
}

func TestInterruptedJobDoesNotWaitForABacklog(t *testing.T) {
	for _, workers := range []string{"a", "abc"} {
		t.Run(workers, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				interruptJob(t, c, "a", 2)
				putJobs(t, c.Node("a"), 1, 50, noOptions)
				var started atomic.Bool
				for _, id := range workers {
					startWork(t, jobsOn(t, c.Node(string(id)), recipe.QueueConfig{}), 1, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
						if job.Value == 0 {
							started.Store(true)
						}
						return lasting(3*time.Second)(ctx, job)
					})
				}
				if c.Advance(20 * time.Second); !started.Load() {
					t.Error("the interrupted job still waits behind later ones")
				}
			})
		})
	}
}

func TestResultsOfJobsLeaveRoomForCoordination(t *testing.T) {
	tier.Slow(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := t.Context(), c.Node("a")
		other := must(recipe.NewQueue(node, tree.Path{"other"}, recipe.QueueConfig{}))(t)
		must(other.Put(ctx, 0))(t)
		putJobs(t, node, 0, 8000, noOptions)
		for i, size := 0, 100_000; size >= 100; i++ {
			if _, err := node.Put(ctx, tree.Path{"filler", fmt.Sprint(i)}, strings.Repeat("x", size)); errors.Is(err, cluster.ErrQuota) {
				size /= 10
			} else {
				noError(t, err)
			}
		}
		startWork(t, jobsOn(t, node, recipe.QueueConfig{Backoff: time.Minute}), 16, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			time.Sleep(10 * time.Millisecond)
			result := tree.Path{"results", job.Key()}
			job.OnAck(cluster.Put(result, "ok"), cluster.Expire(result, time.Hour))
			return nil
		})
		mutex := must(recipe.NewMutex(node, tree.Path{"mutex"}, 0))(t)
		for range 40 {
			c.Advance(250 * time.Millisecond)
			noError(t, must(mutex.TryLock(ctx))(t).Unlock(ctx))
		}
		noError(t, must(other.Take(ctx))(t).Ack(ctx))
		noError(t, recipe.NewOperator(node, nil).PauseQueue(ctx, queuePath))
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = 4 * cluster.MinMemoryBudget })
}
