package recipe_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
)

// takeMany puts n tasks and takes them.
func takeMany(t *testing.T, q *recipe.Queue, n int) (tasks []*recipe.Task) {
	for i := range n {
		must(q.Put(t.Context(), i))(t)
		tasks = append(tasks, must(q.Take(t.Context()))(t))
	}
	return tasks
}

// ackConcurrently returns the result of each acknowledgement.
func ackConcurrently(tasks []*recipe.Task, ctx func(i int) context.Context) []error {
	errs := make([]error, len(tasks))
	var all sync.WaitGroup
	for i, task := range tasks {
		all.Go(func() { errs[i] = task.Ack(ctx(i)) })
	}
	all.Wait()
	return errs
}

func TestConcurrentAcknowledgementsShareAWrite(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var writes atomic.Int64
		q := queueOn(t, countingNode{c.Node("a"), &writes}, recipe.QueueConfig{})
		for range 100 { // the scheduler decides which calls meet
			tasks := takeMany(t, q, 16)
			writes.Store(0)
			noError(t, errors.Join(ackConcurrently(tasks, func(int) context.Context { return t.Context() })...))
			if checkState(t, c, "after the acknowledgements", "{}"); writes.Load() < 16 {
				return
			}
		}
		t.Error("each acknowledgement has its own write")
	})
}

func TestLostTaskFailsNoOtherAcknowledgement(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{})
		tasks := takeMany(t, q, 16)
		noError(t, q.Cancel(t.Context(), tasks[7].Key()))
		for i, err := range ackConcurrently(tasks, func(int) context.Context { return t.Context() }) {
			if i == 7 && !errors.Is(err, recipe.ErrLost) || i != 7 && err != nil || tasks[i].Context().Err() == nil {
				t.Errorf("task %d: %v", i, err)
			}
		}
		checkState(t, c, "at the end", "{}")
	})
}

func TestSharedAcknowledgementWithUnknownOutcomeCanBeRepeated(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		tasks := takeMany(t, queueOn(t, c.Node("a"), recipe.QueueConfig{}), 8)
		slowDisks(c, 20*time.Millisecond)
		short := within(t, 10*time.Millisecond)
		if err := errors.Join(ackConcurrently(tasks, func(int) context.Context { return short })...); !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("the first attempts: %v", err)
		}
		noError(t, errors.Join(ackConcurrently(tasks, func(int) context.Context { return t.Context() })...))
		checkState(t, c, "at the end", "{}")
	})
}

func TestAcknowledgementsWithDifferentContextsShareNoWrite(t *testing.T) {
	type incomparable struct {
		context.Context
		_ []int
	}
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		var writes atomic.Int64
		tasks := takeMany(t, queueOn(t, countingNode{c.Node("a"), &writes}, recipe.QueueConfig{}), 16)
		writes.Store(0)
		noError(t, errors.Join(ackConcurrently(tasks, func(i int) context.Context {
			if i%2 == 0 {
				return incomparable{Context: t.Context()}
			}
			return cluster.WithAuthor(t.Context(), tasks[i].Key())
		})...))
		if writes.Load() != 16 {
			t.Errorf("%d writes", writes.Load())
		}
	})
}
