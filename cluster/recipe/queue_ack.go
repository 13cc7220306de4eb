package recipe

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"sync"

	"example.com/gstate/cluster"
)

// acker combines the concurrent acknowledgements of one Queue that have no operations of their own.
//
// Only calls with the same context share a write, so each keeps its deadline, author and trace. The first
// call of a group sends the write. No call waits for a timer or for another group.
type acker struct {
	mu sync.Mutex
	// open has the groups that calls can still join.
	open map[context.Context]*ackGroup
}

// ackGroup is the tasks of one write. err is final when done is closed.
type ackGroup struct {
	tasks []*Task
	done  chan struct{}
	err   error
}

// errAckAlone means that nothing was applied, and that the task needs a write of its own.
var errAckAlone = errors.New("the acknowledgement was not combined")

// ack acknowledges a task together with others, or returns errAckAlone.
func (a *acker) ack(ctx context.Context, task *Task) error {
	if task.lease.pending.Load() != nil || !reflect.ValueOf(ctx).Comparable() {
		return errAckAlone
	}
	a.mu.Lock()
	if g := a.open[ctx]; g != nil && len(g.tasks) < maxBatchTasks {
		g.tasks = append(g.tasks, task)
		a.mu.Unlock()
		<-g.done
		return g.err
	}
	g := &ackGroup{tasks: []*Task{task}, done: make(chan struct{}), err: errAckAlone}
	defer close(g.done)
	a.open[ctx] = g
	gather(&a.mu, &g.tasks)
	if a.open[ctx] == g {
		delete(a.open, ctx)
	}
	a.mu.Unlock()
	if len(g.tasks) > 1 {
		g.err = task.queue.ackAll(ctx, g.tasks)
	}
	return g.err
}

// gather lets other goroutines run for as long as they add to a batch. Workers that one commit has woken
// then share the next write. The caller holds mu, which guards the batch.
func gather[T any](mu *sync.Mutex, batch *[]T) {
	for size := 0; size < len(*batch) && len(*batch) < maxBatchTasks; {
		size = len(*batch)
		mu.Unlock()
		runtime.Gosched()
		mu.Lock()
	}
}

// ackAll acknowledges tasks in one write. It returns errAckAlone if one task, or their number, may have caused a failure.
func (q *Queue) ackAll(ctx context.Context, tasks []*Task) error {
	leases, ops := make([]*lease, len(tasks)), make([]cluster.Op, len(tasks), 2*len(tasks)+1)
	for i, task := range tasks {
		leases[i], ops[i] = task.lease, task.lease.removal()
		ops = append(ops, task.acknowledge()...)
	}
	writing, cancel := beginRelease(ctx, leases...)
	defer cancel()
	switch err := applyRelease(writing, "ack", append(ops, q.finished()), leases...); {
	case err == nil:
		q.tidyAfter(ctx, tasks...)
		return nil
	case errors.Is(err, cluster.ErrOutcomeUnknown), errors.Is(err, cluster.ErrNoLeader), writing.Err() != nil && !rejected(err):
		return err
	}
	return errAckAlone
}

// finished returns the last operation of an acknowledgement, by which a revert knows who emptied the queue.
func (q *Queue) finished() cluster.Op { return cluster.Declare(optional(q.recipe)) }
