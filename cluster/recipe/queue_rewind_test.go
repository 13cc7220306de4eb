package recipe_test

import (
	"errors"
	"io"
	"strconv"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
)

func TestRewoundSequenceRepeatsItsTasksInOrder(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{})
		for _, restore := range []bool{true, false} {
			// Sequence 0 has the even values, and sequence 1 the odd ones.
			putJobs(t, node, 0, 4, func(i int) recipe.PutOptions { return recipe.PutOptions{Sequence: strconv.Itoa(i % 2)} })
			takeBoth := func(position int64) []*recipe.Task {
				t.Helper()
				tasks := []*recipe.Task{must(q.Poll(ctx, time.Second))(t), must(q.Poll(ctx, time.Second))(t)}
				for _, task := range tasks {
					if task == nil || task.Value().Int()/2 != position {
						t.Fatalf("restore=%v: the task at position %d was not delivered", restore, position)
					}
				}
				return tasks
			}
			ackBoth := func(tasks []*recipe.Task, want error) {
				var acks sync.WaitGroup
				for _, task := range tasks {
					acks.Go(func() {
						if err := task.Ack(ctx); !errors.Is(err, want) {
							t.Errorf("restore=%v: Ack of %v returned %v, want %v", restore, task.Value(), err, want)
						}
					})
				}
				acks.Wait()
			}
			mark := func() (rewind func()) {
				backup, revision := must(node.Backup(ctx, io.Discard))(t), node.Tree().Revision()
				if restore {
					return func() { must(node.Restore(ctx, backup, nil))(t) }
				}
				return func() { must(node.Revert(ctx, queuePath, revision))(t) }
			}

			rewind := mark()
			ackBoth(takeBoth(0), nil)
			running := takeBoth(1)
			rewind()
			running[0].Detach()
			running[0] = must(q.Attach(ctx, running[0].Key(), running[0].Token()))(t)
			ackBoth(running, recipe.ErrLost)

			running = takeBoth(0)
			mark()() // a delivery that the earlier state includes stays valid
			ackBoth(running, nil)
			ackBoth(takeBoth(1), nil)
		}
	})
}

func TestAttachedTaskCanBePostponedAfterARestore(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{})
		for _, sequence := range []string{"", "s"} {
			for _, delay := range []time.Duration{0, time.Millisecond} {
				key := must(q.PutWith(ctx, 1, recipe.PutOptions{Sequence: sequence}))(t)
				backup := must(node.Backup(ctx, io.Discard))(t)
				task := must(q.Take(ctx))(t)
				task.Detach()
				must(node.Restore(ctx, backup, nil))(t)
				noError(t, must(q.Attach(ctx, key, task.Token()))(t).Postpone(ctx, delay))
				if task = must(q.Poll(ctx, time.Second))(t); task == nil || task.Deliveries() != 1 {
					t.Fatalf("sequence %q, delay %v: no first delivery follows; dead letters: %v", sequence, delay, must(q.DeadLetters(ctx))(t))
				}
				noError(t, task.Ack(ctx))
			}
		}
	})
}
