package recipe

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// QueueStats describes a queue at one revision.
type QueueStats struct {
	// Waiting counts the tasks that a worker could take now, if the queue were not paused. It includes
	// delayed tasks that are due by this node's clock.
	Waiting int
	// Running counts the tasks that a worker owns.
	Running int
	// Delayed counts the tasks that are not due yet, including failed ones in their backoff.
	Delayed int
	// Dead counts the dead letters.
	Dead int
	// OldestAge is the time since the oldest waiting task was put, became due or was requeued. It is 0 if no
	// task waits.
	//
	// For a task that was put without a delay, it is an estimate from the clocks of the producers. It can be
	// too high by 1 s, or by 3% of the longest wait since the queue was empty. It can be too low for a task of an
	// earlier release or another program, which record no times.
	OldestAge time.Duration
	// Paused reports whether the queue is paused.
	Paused bool
}

// read performs a linearizable read, and fails if the queue's path has another use.
func (q *Queue) read(ctx context.Context) (*tree.Tree, error) {
	now, err := q.node.Read(ctx)
	if err != nil {
		return nil, err
	}
	return now, checkPath(ctx, q.node, q.recipe, now)
}

// Stats counts the queue's tasks by state. It performs a linearizable read, and blocks until that read completes or
// ctx is done. Its time does not depend on the number of waiting tasks. It visits each running task, each dead
// letter, and each time at which delayed tasks are due.
func (q *Queue) Stats(ctx context.Context) (QueueStats, error) {
	t, err := q.read(ctx)
	if err != nil {
		return QueueStats{}, wrap("stats", q.path, err)
	}
	queue, _ := t.Get(q.path)
	stats := pendingStats(queue, time.Now())
	for range q.letters(t, "") {
		stats.Dead++
	}
	return stats, nil
}

// pendingStats describes the item of a queue, except for its dead letters.
func pendingStats(queue tree.Item, now time.Time) (stats QueueStats) {
	tasks, _ := queue.Child("tasks")
	taken, _ := queue.Child("taken")
	delayed, _ := queue.Child("delayed")
	_, stats.Paused = queue.Child("paused")
	for key := range taken.Children() {
		if _, ok := tasks.Child(key); ok {
			stats.Running++
		}
	}
	stats.Waiting = tasks.Len() - stats.Running
	for key, bucket := range delayed.Children() {
		tasks, _ := bucket.Child("tasks")
		if due, ok := dueTime(key); ok && due > now.UnixMilli() {
			stats.Delayed += tasks.Len()
		} else {
			stats.Waiting += tasks.Len()
		}
	}
	stats.OldestAge = oldestAge(queue, now)
	return stats
}

// oldestAge returns how long the oldest available task of a queue has waited.
func oldestAge(queue tree.Item, now time.Time) (age time.Duration) {
	// The tasks are in the order of their puts, but one that was delayed or requeued has waited less. The search
	// ends at the first other one.
	index, _ := queue.Child("times")
	samples, examined := samplesOf(index), 0
	include := func(o offer) {
		if since, ok := waitingSince(o, samples); ok {
			age = max(age, now.Sub(since))
		}
	}
	tasks, _ := queue.Child("tasks")
	taken, _ := queue.Child("taken")
	for task := range unclaimedTasks(tasks, taken, 0) {
		include(offer{item: task})
		const maxExamined = 4096
		if _, moved := task.Child(fieldDue); !moved || examined == maxExamined {
			break
		}
		examined++
	}
	delayed, _ := queue.Child("delayed")
	if first := childAt(delayed, 0); first.Exists() {
		include(offer{item: first, bucket: first.Key()})
	}
	return age
}

// Cancel deletes the waiting, delayed or running task with the given key, and frees its unique key. The worker of a
// running task gets [ErrLost] from its next call, and from a write with [Task.Condition].
//
// Cancel blocks until the write is committed or ctx is done. It returns [cluster.ErrNotFound] if the queue has no
// such task, also if it is a dead letter, so it is safe to call again after any error. To find a delayed task, it
// visits each time at which tasks are due.
func (q *Queue) Cancel(ctx context.Context, key string) error {
	if err := q.tasks.Child(key).Validate(); err != nil {
		return wrap("cancel", q.path, err)
	}
	now, err := q.read(ctx)
	for ; err == nil; now = q.node.Tree() {
		o, ok := q.find(now, key)
		if !ok {
			err = fmt.Errorf("%w: the queue has no task %q", cluster.ErrNotFound, key)
			break
		}
		ops := append(taskOf(q, o.item).remove(q.parentOf(o)), cluster.Delete(q.taken.Child(key)), cluster.Declare(optional(q.recipe)))
		if _, err = q.node.Apply(ctx, ops...); err == nil {
			q.tidy(ctx, q.delayed.Child(o.bucket), q.path)
			break
		}
		if rejected(err) && q.changed(now) { // the task has moved
			err = nil
		}
	}
	return wrap("cancel", q.path, err)
}

// find returns the pending task of t with the given key.
func (q *Queue) find(t *tree.Tree, key string) (o offer, ok bool) {
	if task, ok := t.Get(q.tasks.Child(key)); ok {
		return offer{item: task}, true
	}
	delayed, _ := t.Get(q.delayed)
	for due, bucket := range delayed.Children() {
		tasks, _ := bucket.Child("tasks")
		if task, ok := tasks.Child(key); ok {
			return offer{item: task, bucket: due}, true
		}
	}
	return offer{}, false
}

// Pause stops the delivery of tasks on all nodes until [Queue.Resume]. No task is claimed after Pause has returned.
// Running tasks continue, and puts are accepted. Workers of releases without Pause ignore it.
//
// Pause blocks until the write is committed or ctx is done. It is safe to call again after any error.
func (q *Queue) Pause(ctx context.Context) error {
	_, err := q.node.Apply(ctx, cluster.Set(q.paused, 1), cluster.DeleteWhenEmpty(q.path), cluster.Consume(q.recipe))
	if atLimit(err) { // this shape gets room below feature level 5
		_, err = q.node.Apply(ctx, cluster.Add(q.paused, 1).If(cluster.Missing(tree.Path{rand.Text()})), cluster.Consume(q.recipe))
	}
	return wrap("pause", q.path, err)
}

// Resume undoes [Queue.Pause], and does nothing if the queue is not paused. It blocks until the write is committed or
// ctx is done, and is safe to call again after any error.
func (q *Queue) Resume(ctx context.Context) error {
	_, err := q.node.Apply(ctx, cluster.Delete(q.paused), cluster.Declare(q.recipe))
	if err == nil {
		q.tidy(ctx, q.path)
	}
	return wrap("resume", q.path, err)
}
