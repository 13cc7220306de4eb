package recipe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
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
	//
	// A release without this option frees the key early if it claims a delayed task or delays a failed one.
	Unique string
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
// writes. Delayed tasks that are due are offered in order of time.
//
// Workers of releases without PutAt do not see a delayed task. Its value may take 3 MiB when
// encoded; a larger one fails with [cluster.ErrTooLarge].
func (q *Queue) PutAt(ctx context.Context, when time.Time, value any, ops ...cluster.Op) (key string, err error) {
	return q.PutWith(ctx, value, PutOptions{At: when}, ops...)
}

// PutWith is like [Queue.Put] with options. If the task is dropped as a duplicate, PutWith still commits
// ops, and returns an empty key and no error.
func (q *Queue) PutWith(ctx context.Context, value any, options PutOptions, ops ...cluster.Op) (key string, err error) {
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
	if options.Unique != "" {
		return result.Value(1).Str(), wrap("put", q.path, err) // the marker comes first
	}
	return result.Value(0).Str(), wrap("put", q.path, err)
}

// PutOps returns the operations of [Queue.PutWith], so that a put can be part of any other write: of
// [cluster.Node.Apply], [cluster.Tx.Do], [Task.Ack] or [Firing.Commit]. Pass all of them, in order, to one write,
// and call PutOps again for the next. A duplicate is dropped without failing that write. The operations need
// feature level 3.
//
// PutOps does not block. It returns [cluster.ErrInvalid] or [cluster.ErrTooLarge] for a value or an option
// that cannot be stored.
func (q *Queue) PutOps(value any, options PutOptions) ([]cluster.Op, error) {
	task, rest, err := q.putOps(value, options, true)
	return append(task, rest...), wrap("put", q.path, err)
}

// putOps returns the operations of a put in two parts. Without a unique key, the first ends with the task, to which
// the caller's operations can then refer as cluster.Written. If timed is set, they update the index of times.
func (q *Queue) putOps(value any, options PutOptions, timed bool) (task, rest []cluster.Op, err error) {
	converted, err := tree.ValueOf(value)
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
	if !when.IsZero() { // even if it has passed here, because the worker's clock decides
		if !movable(converted) {
			return nil, nil, fmt.Errorf("%w: a delayed task may take %d bytes", cluster.ErrTooLarge, maxMovedBytes)
		}
		parent, containers = q.delayedUntil(when), containers[1:] // the write that removes the task marks the others
	} else if timed {
		containers = append(q.recordTime(false), containers...)
	}
	stored, declare := map[string]any{"value": converted, "deliveries": 0}, cluster.Declare(q.recipe)
	if options.Unique == "" {
		return []cluster.Op{cluster.Create(parent, stored)}, append(containers, declare), nil
	}
	marker := q.unique.Child(options.Unique)
	if err := marker.Validate(); err != nil {
		return nil, nil, fmt.Errorf("the unique key: %w", err)
	}
	stored["unique"] = options.Unique
	task = []cluster.Op{cluster.Create(parent, stored), q.holdUnique(cluster.Written, options.Unique)}
	containers = append(containers, cluster.DeleteWhenEmpty(q.unique))
	return cluster.Once(marker, append(task, containers...)...), []cluster.Op{declare}, nil
}

// holdUnique returns the operation that frees a unique key when the task at path is deleted, even by a
// release or a program that knows nothing of unique keys.
func (q *Queue) holdUnique(path tree.Path, unique string) cluster.Op {
	return cluster.OnLeave(path, cluster.Delete(q.unique.Child(unique)))
}

// delayedUntil returns the parent of the tasks that are due at when, rounded up to a millisecond.
func (q *Queue) delayedUntil(when time.Time) tree.Path {
	due := int64(math.MaxInt64)
	if when.Unix() < math.MaxInt64/1000-1 {
		due = max(when.Add(time.Millisecond-1).UnixMilli(), 0)
	}
	return q.delayed.Child(strconv.FormatInt(due, 10)).Child("tasks")
}
