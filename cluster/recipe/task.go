package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Task is one delivery of a queued task, returned by [Queue.Take]. Its lease is not
// refreshed in the background: a worker that needs longer than the queue's TTL must
// call [Task.Extend].
type Task struct {
	queue      *Queue
	key        string
	value      tree.Value
	deliveries int64
	reason     string
	lease      *lease
}

// taskOf converts an item to an unclaimed Task.
func taskOf(q *Queue, item tree.Item) *Task {
	value, _ := item.Child("value")
	deliveries, _ := item.Child("deliveries")
	reason, _ := item.Child("reason")
	return &Task{queue: q, key: item.Key(), value: value.Value(), deliveries: deliveries.Value().Int(), reason: reason.Value().Str()}
}

// Key returns the key that [Queue.Put] returned for this task. It is the same for
// every delivery, so it can serve as an idempotency key.
func (t *Task) Key() string { return t.key }

// Value returns the value that was passed to [Queue.Put].
func (t *Task) Value() tree.Value { return t.value }

// Decode stores the task's value in what dst points to, as [tree.Value.Decode] does. It
// returns [cluster.ErrWrongKind] if the value does not fit.
func (t *Task) Decode(dst any) error { return wrap("decode", t.queue.path, decode(t.value, dst)) }

// Reason returns the last reason that [Task.Fail] recorded for an earlier delivery, or "".
func (t *Task) Reason() string { return t.reason }

// Deliveries returns how many times the task has been delivered, including this
// time.
func (t *Task) Deliveries() int { return int(t.deliveries) }

// Token returns this delivery's fencing token, which is greater than that of every
// earlier delivery of the task.
func (t *Task) Token() uint64 { return t.lease.token }

// Condition returns a write condition that is true while this worker owns the task.
// Afterwards, a write with the condition fails with [ErrLost]; see [Held.Condition].
func (t *Task) Condition() cluster.Condition { return t.lease.held() }

// Context returns a context that is canceled before another worker can take the
// task: by [Task.Ack], [Task.Nack] or [Task.Fail], or with the cause [ErrLost] once four fifths
// of the TTL have passed since the task was taken or last extended.
func (t *Task) Context() context.Context { return heldContext{t.lease.ctx, t.lease} }

// Extend restarts the task's TTL. It blocks until the write is committed or ctx is
// done. It returns [ErrLost] if the task's context is already canceled or the
// worker no longer owns the task. After any other error it is safe to call Extend
// again.
func (t *Task) Extend(ctx context.Context) error {
	if t.Context().Err() != nil {
		return wrap("extend", t.queue.path, lost(context.Cause(t.lease.ctx)))
	}
	err := t.lease.extend(ctx)
	if rejected(err) {
		t.lease.lose(err)
	}
	return wrap("extend", t.queue.path, err)
}

// Ack cancels the task's context and deletes the task, so that it is never
// delivered again. Any ops are committed atomically with the deletion, so their
// effect on the tree happens exactly once. Ack waits as [Held.Unlock] does, so ctx
// may be canceled or be the task's own.
//
// It returns [ErrLost], and applies nothing, if the worker no longer owns the task.
// After any other error, including [cluster.ErrOutcomeUnknown], it is safe to call
// Ack again with the same ops.
func (t *Task) Ack(ctx context.Context, ops ...cluster.Op) error {
	all := append([]cluster.Op{cluster.Remove(t.queue.tasks.Child(t.key))}, ops...)
	return wrap("ack", t.queue.path, t.lease.release(ctx, "ack", all...))
}

// Nack cancels the task's context and makes the task available again after
// [QueueConfig.Backoff]. The delivery still counts toward [QueueConfig.Deliveries], and
// after the last one the task becomes a dead letter. Nack waits as [Task.Ack] does. It
// returns [ErrLost] if the worker no longer owns the task. After any other error it is
// safe to call Nack again.
func (t *Task) Nack(ctx context.Context) error { return t.Fail(ctx, nil) }

// Fail is like [Task.Nack], and records the first 1,024 bytes of the text of reason, unless
// that is nil, for [Task.Reason] and [DeadLetter.Reason]. If a limit leaves no room to record
// the failure, or the value exceeds 3 MiB, Fail only makes the task available again.
func (t *Task) Fail(ctx context.Context, reason error) error {
	if errors.Is(reason, context.Canceled) && errors.Is(context.Cause(t.lease.ctx), ErrLost) {
		reason = fmt.Errorf("the task was not finished or extended within its TTL of %v: %w", t.lease.ttl, reason)
	}
	ops := t.failure(reasonOf(reason))
	err := t.lease.release(ctx, "nack", ops...)
	refused := rejected(err) || errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrTooLarge) || errors.Is(err, cluster.ErrBusy)
	if len(ops) > 0 && refused && !errors.Is(err, ErrLost) {
		err = t.lease.release(ctx, "nack")
	}
	return wrap("nack", t.queue.path, err)
}

// failure returns the operations that record a failed delivery.
func (t *Task) failure(reason string) []cluster.Op {
	q, stored := t.queue, map[string]any{"value": t.value, "deliveries": t.deliveries}
	if last := cmp.Or(reason, t.reason); last != "" {
		stored["reason"] = last
	}
	switch {
	case !movable(t.value): // a later move, with the reason or from the delayed tasks, might not fit
	case t.deliveries >= q.deliveries:
		return move(t.key, t.deliveries, q.tasks, q.dead, stored)
	case q.backoff > 0:
		pause := q.maxBackoff
		if doublings := max(t.deliveries-1, 0); q.backoff <= pause>>doublings {
			pause = q.backoff << doublings
		}
		return move(t.key, t.deliveries, q.tasks, q.delayedUntil(time.Now().Add(pause)), stored)
	case reason != "":
		return []cluster.Op{cluster.Update(q.tasks.Child(t.key), map[string]any{"reason": reason})}
	}
	return nil
}

// DeadLetter is a task that has used up its deliveries.
type DeadLetter struct {
	// Key and Value are those of the task.
	Key   string
	Value tree.Value
	// Deliveries is how many times the task was delivered.
	Deliveries int
	// Reason is the last reason that [Task.Fail] recorded, if any.
	Reason string
}

// DeadLetters returns the dead letters, in the order in which their tasks were put. It performs a
// linearizable read, and blocks until that read completes or ctx is done.
func (q *Queue) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	now, err := q.node.Read(ctx)
	if err != nil {
		return nil, wrap("dead letters", q.path, err)
	}
	dead, _ := now.Get(q.dead)
	letters := make([]DeadLetter, 0, dead.Len())
	for key, item := range dead.Children() {
		task := taskOf(q, item)
		letters = append(letters, DeadLetter{key, task.value, task.Deliveries(), task.reason})
	}
	return letters, nil
}

// Requeue atomically moves the dead letter with the given key back into the queue, where it keeps its
// key and reason and gets all its deliveries again. It returns [cluster.ErrNotFound] if there is no such
// dead letter, so it is safe to call again after any error.
func (q *Queue) Requeue(ctx context.Context, key string) error {
	_, err := q.node.Transact(ctx, func(tx *cluster.Tx) error {
		letter, _ := tx.Get(q.dead.Child(key))
		return tx.Do(cluster.Remove(q.dead.Child(key)), cluster.Insert(q.tasks.Child(key), letter),
			cluster.Set(q.tasks.Child(key).Child("deliveries"), 0), cluster.DeleteWhenEmpty(q.tasks), cluster.DeleteWhenEmpty(q.path))
	})
	return wrap("requeue", q.path, err)
}
