package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

const (
	workers = 8
	// backoff is long enough for hundreds of tasks to be delayed at once.
	backoff = 5 * time.Second
)

var queueConfig = recipe.QueueConfig{Deliveries: 2, Backoff: backoff}

// errLong is the longest reason that a task stores. A thousand of them exceed the room beyond a quota.
var errLong = errors.New(strings.Repeat("x", 1024))

// errDone ends the workers of a phase.
var errDone = errors.New("done")

// work repeats step in each of the workers. It returns the first error, or nil if that is errDone.
// finished, if not nil, is polled, and ends the workers by returning true.
func work(ctx context.Context, finished func() bool, step func(ctx context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for ctx.Err() == nil {
				// A worker that was starved of CPU loses its task, which is then delivered again.
				if err := retry(ctx, func() error { return step(ctx) }); err != nil && !errors.Is(err, recipe.ErrLost) {
					stop(err)
				}
			}
		})
	}
	for finished != nil && pause(ctx) {
		if finished() {
			stop(errDone)
		}
	}
	running.Wait()
	if err := context.Cause(ctx); err != errDone {
		return err
	}
	return nil
}

func putTasks(ctx context.Context, node *cluster.Node, path tree.Path, n int) error {
	queue, err := recipe.NewQueue(node, path, queueConfig)
	if err != nil {
		return err
	}
	var put atomic.Int64
	return work(ctx, nil, func(context.Context) error {
		number := put.Add(1)
		if number > int64(n) {
			return errDone
		}
		_, err := queue.Put(ctx, number) // errDone must not cancel the other workers' last writes
		return err
	})
}

// drainQueue takes all tasks through each state at once: delayed, dead, waiting again, and gone.
func drainQueue(ctx context.Context, node *cluster.Node, path tree.Path) error {
	queue, err := recipe.NewQueue(node, path, queueConfig)
	if err != nil {
		return err
	}
	isEmpty := func(states ...string) bool {
		now := node.Tree()
		for _, state := range states {
			if item, _ := now.Get(path.Child(state)); item.Len() > 0 {
				return false
			}
		}
		return true
	}
	var deliveries atomic.Int64
	err = work(ctx, func() bool { return isEmpty("tasks", "delayed") }, func(ctx context.Context) error {
		task, err := queue.Take(ctx)
		if err != nil {
			return err
		}
		deliveries.Add(1)
		return task.Fail(ctx, errLong)
	})
	if err != nil {
		return fmt.Errorf("failing tasks, after %d deliveries: %w", deliveries.Load(), err)
	}
	requeued, err := requeueAll(ctx, queue)
	if err != nil {
		return err
	}
	var taken sync.Map
	var distinct atomic.Int64
	err = work(ctx, func() bool { return isEmpty("tasks", "delayed", "dead") }, func(ctx context.Context) error {
		task, err := queue.Take(ctx)
		if err != nil {
			return err
		}
		if _, again := taken.LoadOrStore(task.Key(), true); !again {
			distinct.Add(1)
		}
		return task.Ack(ctx)
	})
	if err != nil {
		return fmt.Errorf("acknowledging task %d of %d: %w", distinct.Load(), requeued, err)
	}
	if distinct.Load() != int64(requeued) {
		return fmt.Errorf("%d of %d requeued tasks were delivered", distinct.Load(), requeued)
	}
	fmt.Println(requeued)
	return nil
}

// requeueAll requeues the dead letters, and returns their number.
func requeueAll(ctx context.Context, queue *recipe.Queue) (int, error) {
	var dead []recipe.DeadLetter
	err := retry(ctx, func() (err error) { dead, err = queue.DeadLetters(ctx); return err })
	if err != nil {
		return 0, err
	}
	for i, letter := range dead {
		attempts := 0
		err := retry(ctx, func() error { attempts++; return queue.Requeue(ctx, letter.Key) })
		if err != nil && (attempts == 1 || !errors.Is(err, cluster.ErrNotFound)) {
			return 0, fmt.Errorf("requeueing dead letter %d of %d: %w", i+1, len(dead), err)
		}
	}
	return len(dead), nil
}
