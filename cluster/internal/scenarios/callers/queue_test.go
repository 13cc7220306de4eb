package callers

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func (f *fixture) queuePath() tree.Path { return tree.Path{f.role, "queue"} }

func (f *fixture) queue() *recipe.Queue {
	return scenarios.Must(recipe.NewQueue(f.node, f.queuePath(), recipe.QueueConfig{}))
}

// producers holds the calls that put a task with options.
var producers = map[string]func(f *fixture, n int, options recipe.PutOptions) error{
	"Queue.PutWith": func(f *fixture, n int, options recipe.PutOptions) error {
		return errOf(f.queue().PutWith(f.ctx, n, options))
	},
	"Node.Apply": func(f *fixture, n int, options recipe.PutOptions) error {
		return f.apply(scenarios.Must(f.queue().PutOps(n, options))...)
	},
	"Tx.Do": func(f *fixture, n int, options recipe.PutOptions) error {
		return f.transact(func(tx *cluster.Tx) error { return tx.Do(scenarios.Must(f.queue().PutOps(n, options))...) })
	},
}

func TestConcurrentPutsOfAUniqueKeyAddOneTask(t *testing.T) {
	forEach(t, producers, func(f *fixture, put func(*fixture, int, recipe.PutOptions) error) {
		for _, options := range []recipe.PutOptions{
			{}, {UniqueWhileWaiting: true}, {Sequence: "s"}, {Delay: 100 * time.Millisecond}, {},
		} {
			options.Unique = "u"
			together(func(caller int) { f.ok(put(f, caller, options)) })
			stats := scenarios.Must(f.queue().Stats(f.ctx))
			f.equal("tasks", stats.Waiting+stats.Delayed, 1)
			f.ok(scenarios.Must(f.queue().Take(f.ctx)).Ack(f.ctx))
		}
	})
}

func TestConcurrentWorkersKeepASequenceInOrder(t *testing.T) {
	forEach(t, producers, func(f *fixture, put func(*fixture, int, recipe.PutOptions) error) {
		together(func(caller int) {
			for round := range rounds {
				f.ok(put(f, caller*rounds+round, recipe.PutOptions{Sequence: fmt.Sprint("s", caller%2)}))
			}
		})
		queue := f.queue()
		var sequences [2]occupancy
		var delivered [callers]atomic.Int32
		repeatedly(func(int) {
			task := scenarios.Must(queue.Take(f.ctx))
			producer, round := int(task.Value().Int())/rounds, int(task.Value().Int())%rounds
			f.equal("position among the producer's tasks", int(delivered[producer].Add(1))-1, round)
			sequences[producer%2].visit(f, 1)
			f.ok(task.Ack(f.ctx))
		})
	})
}

func TestConcurrentWorkersGetEachTaskOnceAndNeverEarly(t *testing.T) {
	drain := func(ctx context.Context, take func(context.Context) (*recipe.Task, error), handle func(int)) error {
		for {
			task, err := take(ctx)
			if err == nil && task != nil {
				handle(int(task.Value().Int()))
				err = task.Ack(ctx)
			}
			if err != nil {
				return err
			}
		}
	}
	forEach(t, map[string]func(ctx context.Context, f *fixture, handle func(int)) error{
		"Queue.Take": func(ctx context.Context, f *fixture, handle func(int)) error {
			return drain(ctx, f.queue().Take, handle)
		},
		"Queue.Poll": func(ctx context.Context, f *fixture, handle func(int)) error {
			return drain(ctx, func(ctx context.Context) (*recipe.Task, error) { return f.queue().Poll(ctx, 50*latency) }, handle)
		},
		"Jobs.Work": func(ctx context.Context, f *fixture, handle func(int)) error {
			jobs := scenarios.Must(recipe.NewJobs[int](f.node, f.queuePath(), recipe.QueueConfig{}))
			return jobs.Work(ctx, 2, func(_ context.Context, job *recipe.Job[int]) error { handle(job.Value); return nil })
		},
	}, func(f *fixture, work func(context.Context, *fixture, func(int)) error) {
		due := time.Now().Add(300 * time.Millisecond)
		together(func(caller int) {
			f.ok(errOf(f.queue().Put(f.ctx, caller)))
			f.ok(errOf(f.queue().PutAt(f.ctx, due, callers+caller)))
		})
		var deliveries [2 * callers]atomic.Int32
		f.runFor(time.Second, func(ctx context.Context, _ string) error {
			return work(ctx, f, func(n int) {
				if deliveries[n].Add(1); n >= callers && time.Now().Before(due) {
					f.errorf("task %d is %v early", n, time.Until(due))
				}
			})
		})
		for n := range deliveries {
			f.equal(fmt.Sprint("deliveries of task ", n), int(deliveries[n].Load()), 1)
		}
	})
}

func TestOneOfConcurrentCallsOnATaskWins(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		queue := f.queue()
		for round := range rounds {
			key := scenarios.Must(queue.Put(f.ctx, 1))
			f.equal("calls of Cancel", len(f.winners(cluster.ErrNotFound, func(int) error { return queue.Cancel(f.ctx, key) })), 1)

			key = scenarios.Must(queue.Put(f.ctx, 2))
			f.ok(scenarios.Must(queue.Take(f.ctx)).GiveUp(f.ctx, errFull))
			f.equal("calls of Requeue", len(f.winners(cluster.ErrNotFound, func(int) error { return queue.Requeue(f.ctx, key) })), 1)

			task := scenarios.Must(queue.Take(f.ctx))
			task.Detach()
			f.winners(recipe.ErrLost, func(int) error {
				attached, err := queue.Attach(f.ctx, key, task.Token())
				if err != nil {
					return err
				}
				return attached.Ack(f.ctx, cluster.Add(f.tally(), 1))
			})
			f.equal("applied acknowledgements", f.stored(f.tally()), round+1)
		}
	})
}

func TestConcurrentCancelledTakesUseNoDelivery(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		queue := f.queue()
		together(func(caller int) { f.ok(errOf(queue.Put(f.ctx, caller))) })
		repeatedly(func(caller int) {
			if task, err := queue.Take(testcluster.Within(f.t, time.Duration(2*caller+1)*latency)); err == nil {
				f.ok(task.Release(f.ctx))
			}
		})
		together(func(int) {
			task := scenarios.Must(queue.Take(f.ctx))
			f.equal("deliveries", task.Deliveries(), 1)
			f.ok(task.Ack(f.ctx))
		})
	})
}
