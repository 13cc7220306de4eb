package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// PutOptions are the options of one put. The zero value puts a task that is available at once.
type PutOptions struct {
	// At delays the task until that time; see [Queue.PutAt].
	At time.Time
	// Delay delays the task by that duration, which counts from At if that is set, and otherwise from now.
	Delay time.Duration
	// Unique, unless it is empty, drops the put if a pending task of the queue was put with the same
	// string. A task is pending until it is acknowledged, canceled or becomes a dead letter. Unique must be
	// a valid key of the tree, and so may have at most [tree.MaxKeyBytes] bytes.
	Unique string
	// UniqueWhileWaiting frees Unique when the task is first delivered, so that a put during its run is not dropped.
	// The two tasks can then run at the same time, unless they also have the same Sequence. It requires Unique.
	UniqueWhileWaiting bool
	// Sequence, unless it is empty, makes the task wait until all earlier tasks with the same string are acknowledged,
	// canceled or dead letters, even if those are delayed. Other tasks do not wait for them. It must be a valid key of the tree.
	//
	// Canceling a running task does not wait for its worker, so the next task can start while that worker is still
	// busy. A requeued dead letter returns to its old position in the sequence, and waits for a task that is running.
	// The value of a task in a sequence may take 3 MiB.
	//
	// After a restore, or a revert of the queue's own path, a sequence repeats its tasks in order. A running task that
	// started after the restored state continues, but its acknowledgement fails with [ErrLost], and the task runs again
	// in its turn.
	//
	// The order comes from the revisions of the puts. Move pending tasks to another cluster with a restore or a whole
	// import: after "gstate import --prefix", new tasks can run before the imported ones.
	Sequence string
}

// Put appends a task with the given value and returns its key. Any ops are
// committed atomically with the task, as in the outbox pattern. Put blocks until
// the write is committed or ctx is done.
//
// After [cluster.ErrOutcomeUnknown], calling Put again could add the task twice.
// Pass the write ID in the error to [cluster.Node.Outcome] instead.
func (q *Queue) Put(ctx context.Context, value any, ops ...cluster.Op) (key string, err error) {
	return q.PutAt(ctx, time.Time{}, value, ops...)
}

// PutAt is like [Queue.Put], but unless when is zero, no worker takes the task before
// its own wall clock has reached when. Until then the task delays no other and causes no
// writes. Delayed tasks that are due are offered in order of time, but a time in the past does not
// let a task overtake those that already wait.
//
// The value of a delayed task may take 3 MiB when
// encoded; a larger one fails with [cluster.ErrTooLarge].
func (q *Queue) PutAt(ctx context.Context, when time.Time, value any, ops ...cluster.Op) (key string, err error) {
	return q.PutWith(ctx, value, PutOptions{At: when}, ops...)
}

// PutWith is like [Queue.Put] with options. If the task is dropped as a duplicate, PutWith still commits
// ops, and returns an empty key and no error.
func (q *Queue) PutWith(ctx context.Context, value any, options PutOptions, ops ...cluster.Op) (key string, err error) {
	if options.Unique != "" {
		q.repairMarker(ctx, options.Unique)
	}
	task, rest, err := q.putOps(value, options, true)
	if err != nil {
		return "", wrap("put", q.path, err)
	}
	result, err := q.node.Apply(ctx, slices.Concat(task, ops, rest)...)
	// The index of times must not be the reason that a task is refused.
	if quota, ok := errors.AsType[*cluster.QuotaError](err); ok && quota.Would == quota.Limit+1 || errors.Is(err, cluster.ErrTooLarge) {
		index := q.recordTime(true)
		task, rest, _ = q.putOps(value, options, false)
		if ok && index != nil {
			rest = append([]cluster.Op{cluster.Delete(q.times)}, rest...)
		}
		if result, err = q.node.Apply(ctx, slices.Concat(task, ops, rest)...); err == nil && ok && index != nil {
			_, _ = q.node.Apply(ctx, append(index, cluster.ConsumeSpare(q.recipe))...) // without it, ages are only too low
		}
	}
	for i := range task { // only Create has a result
		key = cmp.Or(key, result.Value(i).Str())
	}
	return key, wrap("put", q.path, err)
}

// PutOps returns the operations of [Queue.PutWith], so that a put can be part of any other write: of
// [cluster.Node.Apply], [cluster.Tx.Do], [Task.Ack] or [Firing.Commit]. Pass all of them, in order, to one write,
// and call PutOps again for the next. A duplicate is dropped without failing that write.
//
// PutOps returns [cluster.ErrInvalid] or [cluster.ErrTooLarge] for a value or an option that cannot be stored.
//
// PutOps does not block, with one exception. If a removal or a revert has damaged the record of the unique key,
// and the node has a leader, PutOps waits up to 1 s for the repair.
func (q *Queue) PutOps(value any, options PutOptions) ([]cluster.Op, error) {
	if options.Unique != "" && q.host().HasLeader() {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		q.repairMarker(ctx, options.Unique)
	}
	task, rest, err := q.putOps(value, options, true)
	return append(task, rest...), wrap("put", q.path, err)
}

// putOps returns the operations of a put in two parts. Without a unique key, the first ends with the task, to which
// the caller's operations can then refer as cluster.Written. If timed is set, they update the index of times.
func (q *Queue) putOps(value any, options PutOptions, timed bool) (task, rest []cluster.Op, err error) {
	converted, err := tree.ValueOf(value)
	if err == nil {
		err = q.checkOptions(options)
	}
	if err != nil {
		return nil, nil, err
	}
	when := options.At
	if options.Delay != 0 {
		if when.IsZero() {
			when = time.Now()
		}
		when = when.Add(options.Delay)
	}
	parent, containers := q.tasks, deleteWhenEmpty(q.tasks, q.path)
	stored, declare := map[string]any{queuelayout.FieldValue: converted, queuelayout.FieldDeliveries: 0}, cluster.Declare(q.recipe)
	switch delayed := !when.IsZero(); { // even if the time has passed here, because the worker's clock decides
	case (delayed || options.Sequence != "") && !movable(converted):
		return nil, nil, fmt.Errorf("%w: a delayed task or one in a sequence may take %d bytes", cluster.ErrTooLarge, maxMovedBytes)
	case options.Sequence != "":
		parent = q.sequences.Child(options.Sequence)
		containers = deleteWhenEmpty(parent, q.sequences, q.path)
		if stored[queuelayout.FieldSince] = time.Now().UnixMilli(); delayed {
			stored[queuelayout.FieldDue] = dueAt(when)
		}
	case delayed:
		parent, containers = q.delayedUntil(q.behindDueTasks(when)), containers[1:] // the write that removes the task marks the others
	case timed:
		containers = append(q.recordTime(false), containers...)
	}
	if options.Unique == "" {
		return []cluster.Op{cluster.Create(parent, stored)}, append(containers, declare), nil
	}
	if stored[queuelayout.FieldUnique] = options.Unique; options.UniqueWhileWaiting {
		stored[queuelayout.FieldWhileWaiting] = true
	}
	marker := q.unique.Child(options.Unique)
	task = slices.Concat([]cluster.Op{cluster.Create(parent, stored)}, containers, deleteWhenEmpty(q.unique))
	task = cluster.Once(marker, task...)
	if holders, marked := q.uniqueState(q.node.Tree(), options.Unique); marked && holders == 0 {
		task = slices.Insert(task, 0, cluster.Delete(marker))
	}
	return task, []cluster.Op{declare}, nil
}

// checkOptions fails if the options are invalid.
func (q *Queue) checkOptions(options PutOptions) error {
	if options.Unique != "" {
		if err := q.unique.Child(options.Unique).Validate(); err != nil {
			return fmt.Errorf("the unique key: %w", err)
		}
	} else if options.UniqueWhileWaiting {
		return fmt.Errorf("%w: a task that is unique while waiting needs a unique key", cluster.ErrInvalid)
	}
	if options.Sequence == "" {
		return nil
	}
	if err := q.sequences.Child(options.Sequence).Validate(); err != nil {
		return fmt.Errorf("the sequence: %w", err)
	}
	return nil
}

// behindDueTasks raises a time in the past to that of the last task that is already due. Raising it to the present
// would cost a bucket for each put, and would always delay the task if this node's clock is ahead.
func (q *Queue) behindDueTasks(when time.Time) time.Time {
	now := time.Now()
	if when.After(now) {
		return when
	}
	queue, _ := q.node.Tree().Get(q.path)
	return time.UnixMilli(max(dueAt(when), lastDue(queue, now), q.host().Indexes.LastDueInSequences(q.path, queue, now)))
}

// delayedUntil returns the parent of the tasks that are due at when, rounded up to a millisecond.
func (q *Queue) delayedUntil(when time.Time) tree.Path {
	return q.delayed.Child(strconv.FormatInt(dueAt(when), 10)).Child(queuelayout.Tasks)
}

// dueAt converts a time to Unix milliseconds, rounded up.
func dueAt(when time.Time) int64 {
	if when.Unix() >= math.MaxInt64/1000-1 {
		return math.MaxInt64
	}
	return max(when.Add(time.Millisecond-1).UnixMilli(), 0)
}
