package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fencedWork is the function of a long-running recipe.
type fencedWork func(ctx context.Context, fence ...cluster.Condition) error

// putInputs stores the entry that the recipes of longRunning work on, and a job in each of the first queues.
func putInputs(t *testing.T, node *cluster.Node, queues int) {
	must(node.Put(t.Context(), tree.Path{"in", "x"}, 1))(t)
	for i := range queues {
		jobs := must(recipe.NewJobs[int](node, tree.Path{fmt.Sprint("jobs", i)}, recipe.QueueConfig{}))(t)
		must(jobs.Put(t.Context(), 1))(t)
	}
}

// longRunning returns a call of each recipe that runs until its context is done.
func longRunning(t *testing.T, node *cluster.Node) map[string]func(context.Context, tree.Path, fencedWork) error {
	entries := cluster.NewMap[int](node, tree.Path{"in"})
	return map[string]func(context.Context, tree.Path, fencedWork) error{
		"election": func(ctx context.Context, path tree.Path, do fencedWork) error {
			e := must(recipe.NewElection(node, path, 0))(t)
			return e.RunWhileLeader(ctx, true, func(ctx context.Context, token uint64) error { return do(ctx, e.Condition(token)) })
		},
		"partitions": func(ctx context.Context, path tree.Path, do fencedWork) error {
			s := must(recipe.NewPartitions(node, path, recipe.PartitionsConfig{Count: 1}))(t)
			return s.Run(ctx, "x", func(ctx context.Context, p recipe.Partition) error { return do(ctx, p.Condition()) })
		},
		"supervisor": func(ctx context.Context, path tree.Path, do fencedWork) error {
			s := must(recipe.NewSupervisor(node, path, entries, recipe.SupervisorConfig{}))(t)
			return s.Run(ctx, "x", func(ctx context.Context, a recipe.Assigned[int]) error { return do(ctx, a.Condition()) })
		},
		"schedule": func(ctx context.Context, path tree.Path, do fencedWork) error {
			s := must(recipe.NewSchedule(node, path, recipe.ScheduleConfig{When: recipe.Every(time.Second)}))(t)
			return s.Run(ctx, func(ctx context.Context, f recipe.Firing) error { return do(ctx, f.Condition()) })
		},
		"reaction": func(ctx context.Context, path tree.Path, do fencedWork) error {
			r := must(recipe.NewReaction(node, path, tree.Subtree(entries.Path()), recipe.ReactionConfig{}))(t)
			return r.OnLeader(ctx, func(ctx context.Context, c recipe.Change) error { return do(ctx, c.Condition()) })
		},
		"jobs": func(ctx context.Context, path tree.Path, do fencedWork) error {
			jobs := must(recipe.NewJobs[int](node, path, recipe.QueueConfig{}))(t)
			return jobs.WorkWith(ctx, 1, recipe.WorkOptions{Grace: -1}, func(ctx context.Context, _ *recipe.Job[int]) error { return do(ctx) })
		},
	}
}

// TestLongRunningRecipesOutlastAnOutage has each function return the error of a write, which arrives before the
// lease ends. The delay and the timeout of the write decide which error that is.
func TestLongRunningRecipesOutlastAnOutage(t *testing.T) {
	tier.Long(t)
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		id := c.Followers()[0]
		putInputs(t, c.Node(id), 4)
		node, cut := c.Node(id), make(chan struct{})
		for kind, run := range longRunning(t, node) {
			for i, write := range []struct{ delay, timeout time.Duration }{{0, time.Second / 2}, {0, time.Hour}, {3 * time.Second, time.Second}, {3 * time.Second, time.Hour}} {
				var written atomic.Bool
				do := func(ctx context.Context, fence ...cluster.Condition) error {
					<-cut
					time.Sleep(write.delay)
					limited, cancel := context.WithTimeout(ctx, write.timeout)
					defer cancel()
					if _, err := node.Set(limited, tree.Path{"out"}, 1, fence...); err != nil {
						return fmt.Errorf("cleaning up: %w", err)
					}
					written.Store(true)
					<-ctx.Done()
					return nil
				}
				stop := background(t, func(ctx context.Context) error { return run(ctx, tree.Path{fmt.Sprint(kind, i)}, do) })
				defer func() {
					if err := stop(); !errors.Is(err, context.Canceled) || !written.Load() {
						t.Errorf("%s with %v returned %v; it has written: %v", kind, write, err, written.Load())
					}
				}()
			}
		}
		time.Sleep(16 * time.Second)
		c.Partition(id)
		close(cut)
		time.Sleep(20 * time.Second)
		c.Heal()
		time.Sleep(time.Minute)
	})
}

func TestLongRunningRecipesWaitAfterARestartWithoutAQuorum(t *testing.T) {
	for _, stored := range []bool{false, true} {
		onMembers(t, 2, func(t *testing.T, c *testCluster) {
			putInputs(t, c.Node("a"), 1)
			c.Kill("b")
			c.Restart("a")
			var calls atomic.Int32
			for kind, run := range longRunning(t, c.Node("a")) {
				var called atomic.Bool
				stop := background(t, func(ctx context.Context) error {
					return run(ctx, tree.Path{kind + "0"}, func(ctx context.Context, _ ...cluster.Condition) error {
						calls.Add(1)
						called.Store(true)
						<-ctx.Done()
						return nil
					})
				})
				defer func() {
					if err := stop(); !errors.Is(err, context.Canceled) || !called.Load() {
						t.Errorf("%s with ServeWithoutQuorum %v returned %v; it has run: %v", kind, stored, err, called.Load())
					}
				}()
			}
			if _, err := c.Node("a").Set(t.Context(), tree.Path{"out"}, 1); !errors.Is(err, cluster.ErrNoLeader) {
				t.Errorf("a write: %v", err)
			}
			if time.Sleep(20 * time.Second); calls.Load() > 0 {
				t.Errorf("%d functions ran without a quorum", calls.Load())
			}
			c.Restart("b")
			time.Sleep(30 * time.Second)
		}, func(cfg *cluster.Config) { cfg.ServeWithoutQuorum = stored })
	}
}

func TestRunWhileLeaderReturnsErrorsThatNoOutageHasCaused(t *testing.T) {
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		err := electionOn(t, node).RunWhileLeader(within(t, time.Minute), 1, func(context.Context, uint64) error {
			_, err := node.ReadAt(within(t, time.Second), 1<<40)
			return err
		})
		if _, ofRead := errors.AsType[*cluster.Error](err); !ofRead {
			t.Errorf("after a timeout in a healthy cluster: %v", err)
		}
		for _, own := range []error{nil, errors.New("own"), context.DeadlineExceeded} {
			err := electionOn(t, node).RunWhileLeader(within(t, time.Minute), 1, func(context.Context, uint64) error {
				c.Partition("a")
				return own
			})
			if c.Heal(); err != own {
				t.Errorf("during an outage: %v, want %v", err, own)
			}
		}
	})
}
