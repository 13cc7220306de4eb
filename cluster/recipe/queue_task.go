package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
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
	// unique is the task's unique key, and sequence the name of its sequence. Either may be "".
	unique, sequence string
	lease            *lease
	// counted reports whether the stored task has queuelayout.FieldReported.
	counted bool
}

// taskOf converts an item to an unclaimed Task.
func taskOf(q *Queue, item tree.Item) *Task {
	value, _ := item.Child(queuelayout.FieldValue)
	deliveries, _ := item.Child(queuelayout.FieldDeliveries)
	reason, _ := item.Child(queuelayout.FieldReason)
	unique, _ := item.Child(queuelayout.FieldUnique)
	if unique.Exists() && q.unique.Child(unique.Value().Str()).Validate() != nil {
		unique = tree.Item{}
	}
	return &Task{
		queue: q, key: item.Key(), value: value.Value(), deliveries: deliveries.Value().Int(),
		reason: reason.Value().Str(), unique: unique.Value().Str(), counted: withField(queuelayout.FieldReported)(item),
	}
}

// parent returns the path under which the task is stored while it is claimed.
func (t *Task) parent() tree.Path { return t.queue.parentOf(offer{sequence: t.sequence}) }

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

// earlierDeliveries returns the count without this delivery. After a restore, Queue.Attach can find a count of 0.
func (t *Task) earlierDeliveries() int64 { return max(t.deliveries-1, 0) }

// Token returns this delivery's fencing token, which is greater than that of every
// earlier delivery of the task.
func (t *Task) Token() uint64 { return t.lease.token }

// Condition returns a write condition that is true while this worker owns the task.
// Afterwards, a write with the condition fails with [ErrLost]; see [Held.Condition].
func (t *Task) Condition() cluster.Condition { return t.lease.held() }

// Context returns a context that is canceled by [Task.Ack], [Task.Nack] or [Task.Fail], or with
// the cause [ErrLost] once four fifths of the TTL have passed since the task was taken or last
// extended. It therefore ends before the lease expires. If someone deletes the task's claim,
// another worker can take the task earlier, so guard writes with [Task.Condition].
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
	if err == nil && t.removed() {
		t.lease.leave(ctx, "drop")
		err = errTaskRemoved
	}
	if rejected(err) {
		t.lease.lose(err)
	}
	return wrap("extend", t.queue.path, err)
}

// errTaskRemoved is the error for a claim that has outlived its task, as after a restore.
var errTaskRemoved = fmt.Errorf("%w: the task is no longer in the queue", ErrLost)

// removed reports whether the local tree lacks the task. That tree is current after a write.
func (t *Task) removed() bool {
	_, exists := t.queue.node.Tree().Get(t.parent().Child(t.key))
	return !exists
}

// Ack cancels the task's context and deletes the task, so that it is never
// delivered again. Any ops are committed atomically with the deletion, so their
// effect on the tree happens exactly once. They find the task's unique key free. Ack waits as [Held.Unlock] does, so ctx
// may be canceled or be the task's own.
//
// It returns [ErrLost], and applies nothing, if the worker no longer owns the task, or if
// a restore or a revert has rewound the task's sequence to before this delivery.
// After any other error, including [cluster.ErrOutcomeUnknown], it is safe to call
// Ack again with the same ops.
//
// Concurrent calls without ops can share one write, if they have the same ctx and Queue. Each still has its own result.
func (t *Task) Ack(ctx context.Context, ops ...cluster.Op) error {
	q := t.queue
	if len(ops) == 0 {
		if err := q.acker.ack(ctx, t); !errors.Is(err, errAckAlone) {
			return wrap("ack", q.path, err)
		}
	}
	ack := func(mark cluster.Op) error {
		return t.finish(ctx, "ack", slices.Concat(t.acknowledge(), ops, []cluster.Op{mark}))
	}
	err := ack(q.finished())
	if full, ok := errors.AsType[*cluster.QuotaError](err); ok && t.paysFor(ops, full) {
		if q.host().PutsTask(ops) { // a chain must drain even if failed tasks have filled their share of the room
			return ack(t.lease.consume())
		}
		return ack(t.spare()) // results and the buckets of delayed tasks stay, so they must leave room for locks and claims
	}
	return err
}

// errRewound is the error for a delivery that the stored task does not count.
var errRewound = fmt.Errorf("%w: a restore or a revert has rewound the task's sequence", ErrLost)

// acknowledge returns the operations that delete the finished task. A claim outlives a restore or a revert, which can
// bring back the task's predecessors in its sequence. The task must then stay, so that it runs again after them.
func (t *Task) acknowledge() []cluster.Op {
	ops := t.remove(t.parent())
	if t.sequence != "" {
		count := t.parent().Child(t.key).Child(queuelayout.FieldDeliveries)
		ops[0] = ops[0].If(cluster.Equals(count, t.earlierDeliveries()+1).FailWith(errRewound))
	}
	return ops
}

// paysFor reports whether the task counts toward the limit that has rejected ops, and is at least as large as their
// values. Such an acknowledgement drains the queue, and needs room only for containers and lifetimes.
func (t *Task) paysFor(ops []cluster.Op, full *cluster.QuotaError) bool {
	item, _ := t.queue.node.Tree().Get(t.parent().Child(t.key))
	return t.parent().HasPrefix(full.Path) && t.queue.host().Stores(ops) <= tree.Internals.UnpackedMemory(item)
}

// Nack cancels the task's context and makes the task available again after
// [QueueConfig.Backoff]. The delivery still counts toward [QueueConfig.Deliveries], and
// after the last one the task becomes a dead letter. Nack waits as [Task.Ack] does. It
// returns [ErrLost] if the worker no longer owns the task. After any other error it is
// safe to call Nack again.
func (t *Task) Nack(ctx context.Context) error { return t.Fail(ctx, nil) }

// Fail is like [Task.Nack], and records the first 1,024 bytes of the text of reason, unless
// that is nil, for [Task.Reason] and [DeadLetter.Reason]. If the value exceeds 3 MiB, Fail
// only makes the task available again.
//
// Far beyond a quota or the memory limit, Fail does not record the reason, and may lengthen the wait by
// up to a quarter, so that failed tasks take no more space than waiting ones.
func (t *Task) Fail(ctx context.Context, reason error) error {
	if errors.Is(reason, context.Canceled) && errors.Is(context.Cause(t.lease.ctx), ErrLost) {
		reason = fmt.Errorf("the task was not finished or extended within its TTL of %v: %w", t.lease.ttl, reason)
	}
	q, last := t.queue, cmp.Or(reasonOf(reason), t.reason)
	var choices [][]cluster.Op
	switch {
	case !movable(t.value): // a later move, with the reason or from the delayed tasks, might not fit
	case t.deliveries >= q.deliveries:
		choices = t.burials(last)
	case q.backoff > 0:
		choices = t.delays(q.pauseAfter(t.deliveries), t.deliveries, last)
	case last != t.reason:
		choices = append(choices, append(t.resetUnreported(), cluster.Update(t.parent().Child(t.key), map[string]any{queuelayout.FieldReason: last}), t.spare()))
	}
	if t.counted {
		choices = append(choices, t.resetUnreported())
	}
	return t.finish(ctx, "nack", append(choices, nil)...)
}

// Release cancels the task's context and makes the task available again at once, in its old position. The
// delivery does not count toward [QueueConfig.Deliveries]. Use it for a task that the worker gives back because it
// is stopping. Release waits and fails as [Task.Nack] does.
func (t *Task) Release(ctx context.Context) error {
	return t.finish(ctx, "release", t.setDeliveries(t.earlierDeliveries()), nil)
}

// yield is like Release, but puts the task behind those that wait now, if it can be moved. No worker waits for
// the time that it stores, because this node's clock may be ahead.
func (t *Task) yield(ctx context.Context) error {
	q, now := t.queue, time.Now().UnixMilli()
	var ops []cluster.Op
	switch {
	case !movable(t.value):
		return t.Release(ctx)
	case t.sequence != "":
		fields := map[string]any{queuelayout.FieldDeliveries: t.earlierDeliveries(), queuelayout.FieldSince: now + 1, queuelayout.FieldDue: 0}
		ops = []cluster.Op{cluster.Update(t.parent().Child(t.key), fields)}
	default:
		stored := t.stored(t.earlierDeliveries(), t.reason)
		if t.unique != "" {
			stored[queuelayout.FieldUnique] = t.unique
		}
		ops = t.carry(q.tasks, q.delayed.Child(fmt.Sprint(queuelayout.Returned, now)).Child(queuelayout.Tasks), stored)
	}
	return t.finish(ctx, "release", append(ops, t.spare()), t.setDeliveries(t.earlierDeliveries()), nil)
}

// Postpone is like [Task.Release], but the task gives up its position, and no worker takes it before delay has passed. Far beyond a quota or
// the memory limit, the wait may be longer by a quarter.
//
// If the task cannot be delayed, because its value exceeds 3 MiB or no room is left, Postpone returns
// [cluster.ErrTooLarge] or the error of the limit, and the worker still has to finish the task.
func (t *Task) Postpone(ctx context.Context, delay time.Duration) error {
	switch {
	case delay <= 0:
		return t.yield(ctx)
	case !movable(t.value):
		return wrap("postpone", t.queue.path, fmt.Errorf("%w: a delayed task may take %d bytes", cluster.ErrTooLarge, maxMovedBytes))
	}
	return t.finish(ctx, "postpone", t.delays(delay, t.earlierDeliveries(), t.reason)...)
}

// GiveUp is like [Task.Fail], but makes the task a dead letter however many deliveries it has left. If there
// is no room for the dead letter, the task loses its deliveries, and [Queue.Take] moves it later.
func (t *Task) GiveUp(ctx context.Context, reason error) error {
	var choices [][]cluster.Op
	if movable(t.value) {
		choices = t.burials(cmp.Or(reasonOf(reason), t.reason))
	}
	return t.finish(ctx, "give up", append(choices, t.setDeliveries(max(t.deliveries, t.queue.deliveries)), nil)...)
}

// finish ends the claim together with the first of the choices that the cluster accepts.
func (t *Task) finish(ctx context.Context, kind string, choices ...[]cluster.Op) (err error) {
	for _, ops := range choices {
		err = t.lease.release(ctx, kind, ops...)
		if !rejected(err) && !atLimit(err) || errors.Is(err, ErrLost) {
			break
		}
	}
	if err == nil {
		t.queue.tidyAfter(ctx, t)
	} else if errors.Is(err, errRewound) {
		t.lease.leave(ctx, "drop")
	} else if rejected(err) && !errors.Is(err, ErrLost) && t.removed() {
		t.lease.leave(ctx, "drop")
		err = fmt.Errorf("%w: %w", errTaskRemoved, err)
	}
	return wrap(kind, t.queue.path, err)
}

// atLimit reports whether a write was rejected by a limit that a smaller write may pass.
func atLimit(err error) bool {
	return errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrTooLarge) || errors.Is(err, cluster.ErrBusy)
}

func (t *Task) spare() cluster.Op { return cluster.ConsumeSpare(optional(t.queue.recipe)) }

func (t *Task) setDeliveries(n int64) []cluster.Op {
	return []cluster.Op{cluster.Replace(t.parent().Child(t.key).Child(queuelayout.FieldDeliveries), n), t.lease.consume()}
}

// stored returns the item of the task with the given fields.
func (t *Task) stored(deliveries int64, reason string) map[string]any {
	stored := map[string]any{queuelayout.FieldValue: t.value, queuelayout.FieldDeliveries: deliveries}
	if reason != "" {
		stored[queuelayout.FieldReason] = reason
	}
	return stored
}

// burials returns the ways to make a claimed task a dead letter: with the reason, and in less space without it.
func (t *Task) burials(reason string) [][]cluster.Op {
	bury := func(reason string, mark cluster.Op) []cluster.Op {
		q := t.queue
		ops := move(t.key, t.deliveries, t.parent(), q.dead, q.letter(t.stored(t.deliveries, reason), t.sequence))
		return append(slices.Concat(ops, t.freeUnique(), q.pointToLetters()), cluster.DeleteWhenEmpty(q.dead), mark)
	}
	if !t.queue.dead.Equal(t.queue.path.Child(queuelayout.Dead)) {
		// Such a letter names its queue. Take moves it later, when no released claim hides that growth.
		return [][]cluster.Op{bury(reason, t.spare())}
	}
	return [][]cluster.Op{bury(reason, t.spare()), bury(t.reason, t.lease.consume())}
}

// carry is like move for a task that stays pending, and so keeps its unique key.
func (t *Task) carry(from, to tree.Path, value any) []cluster.Op {
	return t.keepUnique(from, move(t.key, t.deliveries, from, to, value))
}

// remove returns the operations that delete the task from parent. They free its unique key at once, because
// on-leave operations run after the write, which may use the key again.
func (t *Task) remove(parent tree.Path) []cluster.Op {
	path := parent.Child(t.key)
	if t.unique == "" {
		return []cluster.Op{cluster.Remove(path)}
	}
	return append([]cluster.Op{cluster.OnLeave(path), cluster.Remove(path)}, t.freeUnique()...)
}
