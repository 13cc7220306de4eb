package callers

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestConcurrentCallersGetDistinctNumbers(t *testing.T) {
	type next = func(context.Context) (int64, error)
	forEach(t, map[string]func(f *fixture) next{
		"IDs.Next": func(f *fixture) next { return scenarios.Must(recipe.NewIDs(f.node, f.path, 2)).Next },
		"Counter.Add": func(f *fixture) next {
			counter := scenarios.Must(recipe.NewCounter(f.node, f.path))
			return func(ctx context.Context) (int64, error) { return counter.Add(ctx, 1) }
		},
	}, func(f *fixture, open func(*fixture) next) {
		handles := []next{open(f), open(f)}
		var seen sync.Map
		repeatedly(func(caller int) {
			n := scenarios.Must(handles[caller%2](f.ctx))
			if _, repeated := seen.LoadOrStore(n, true); repeated {
				f.errorf("two callers got %d", n)
			}
		})
	})
}

// runFor runs a recipe's loop on all callers, and stops each at another time from d on, so that the others take over.
func (f *fixture) runFor(d time.Duration, run func(ctx context.Context, name string) error) {
	f.t.Helper()
	f.winners(context.DeadlineExceeded, func(caller int) error {
		return run(testcluster.Within(f.t, d+time.Duration(caller)*100*time.Millisecond), fmt.Sprint("caller", caller))
	})
}

func TestConcurrentRunnersCommitEachFiringOnce(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		schedule := scenarios.Must(recipe.NewSchedule(f.node, f.path, recipe.ScheduleConfig{When: recipe.Every(200 * time.Millisecond)}))
		var section occupancy
		f.runFor(time.Second, func(ctx context.Context, _ string) error {
			return schedule.Run(ctx, func(ctx context.Context, firing recipe.Firing) error {
				section.visit(f, 1)
				return firing.Commit(ctx, cluster.Add(f.tally().Child(fmt.Sprint("at", firing.Time().UnixMilli())), 1))
			})
		})
		commits := scenarios.Must(cluster.NewRef[map[string]int](f.node, f.tally()).Read(f.ctx)).Value
		if len(commits) < 4 {
			f.errorf("got the firings %v, want at least 4", commits)
		}
		for at, n := range commits {
			f.equal("commits "+at, n, 1)
		}
	})
}

func TestConcurrentRunnersReactInOrder(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		reaction := scenarios.Must(recipe.NewReaction(f.node, f.path, tree.Subtree(f.tally()), recipe.ReactionConfig{}))
		var writers sync.WaitGroup
		defer writers.Wait()
		writers.Go(func() {
			time.Sleep(500 * time.Millisecond)
			together(func(int) { f.ok(f.apply(cluster.Add(f.tally(), 1))) })
		})
		var section occupancy
		var last atomic.Int64
		f.runFor(time.Second, func(ctx context.Context, _ string) error {
			return reaction.OnLeader(ctx, func(_ context.Context, c recipe.Change) error {
				if previous := last.Swap(c.Value.Int()); c.Value.Int() > previous+1 {
					f.errorf("change %v follows %d", c.Value, previous)
				}
				section.visit(f, 1)
				return nil
			})
		})
		f.equal("last change", int(last.Load()), callers)
	})
}

func TestConcurrentRunnersOwnDistinctPartitions(t *testing.T) {
	const count = 8
	type work = func(ctx context.Context, index int) error
	cfg := recipe.PartitionsConfig{Count: count}
	forEach(t, map[string]func(ctx context.Context, f *fixture, name string, own work) error{
		"Partitions.Run": func(ctx context.Context, f *fixture, name string, own work) error {
			partitions := scenarios.Must(recipe.NewPartitions(f.node, f.path, cfg))
			return partitions.Run(ctx, name, func(ctx context.Context, p recipe.Partition) error { return own(ctx, p.Index()) })
		},
		"Supervisor.Run": func(ctx context.Context, f *fixture, name string, own work) error {
			entries := cluster.NewMap[int](f.node, f.tally())
			supervisor := scenarios.Must(recipe.NewSupervisor(f.node, f.path, entries, recipe.SupervisorConfig{Partitions: cfg}))
			return supervisor.Run(ctx, name, func(ctx context.Context, a recipe.Assigned[int]) error { return own(ctx, a.Value) })
		},
	}, func(f *fixture, run func(context.Context, *fixture, string, work) error) {
		for i := range count {
			f.ok(f.apply(cluster.Put(f.tally().Child(fmt.Sprint("k", i)), i)))
		}
		var owners, starts [count]atomic.Int32
		f.runFor(2*time.Second, func(ctx context.Context, name string) error {
			return run(ctx, f, name, func(ctx context.Context, i int) error {
				starts[i].Add(1)
				f.equal("owners", int(owners[i].Add(1)), 1)
				<-ctx.Done()
				time.Sleep(20 * latency)
				owners[i].Add(-1)
				return nil
			})
		})
		for i := range starts {
			if starts[i].Load() == 0 {
				f.errorf("number %d never had an owner", i)
			}
		}
	})
}

func TestConcurrentMembersLeaveNothingBehind(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		members := scenarios.Must(recipe.NewMembers(f.node, f.path, 0))
		var joined [callers]*recipe.Membership
		together(func(caller int) {
			joined[caller] = scenarios.Must(members.Join(f.ctx, fmt.Sprint("caller", caller), 0))
			f.ok(joined[caller].Update(f.ctx, 1))
		})
		f.equal("members", len(scenarios.Must(members.List(f.ctx))), callers)
		together(func(caller int) { f.ok(joined[caller].Leave(f.ctx)) })
		if item, exists := f.node.Tree().Get(f.path); exists {
			f.errorf("the members have left %v", item.Value())
		}
	})
}
