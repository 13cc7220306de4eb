package recipe

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// QueueStats describes a queue at one revision.
type QueueStats struct {
	// Waiting counts the tasks that a worker could take now, if the queue were not paused. It includes
	// delayed tasks that are due by this node's clock, and those that wait only for an earlier task of their sequence.
	Waiting int
	// Running counts the tasks that a worker owns.
	Running int
	// Delayed counts the tasks that are not due yet, including failed ones in their backoff.
	Delayed int
	// Dead counts the dead letters.
	Dead int
	// OldestAge is the time since the oldest waiting task was put, became due or was requeued. It is 0 if no
	// task waits. A task that waits for an earlier one of its sequence counts too.
	//
	// For a task that was put without a delay, it is an estimate from the clocks of the producers. It can be
	// too high by 1 s, or by 3% of the longest wait since the queue was empty. It can be too low for a task of an
	// earlier release or another program, which record no times. The next task of a sequence can count from as late as
	// the start of its predecessor, if it was delayed or requeued, or if the node has restarted since the put.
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
// ctx is done. It visits each running task and each dead letter. Its time does not depend on the other tasks, except
// that a node's first call builds an index of those that are delayed or in sequences.
func (q *Queue) Stats(ctx context.Context) (QueueStats, error) {
	t, err := q.read(ctx)
	if err != nil {
		return QueueStats{}, wrap("stats", q.path, err)
	}
	queue, _ := t.Get(q.path)
	stats := pendingStats(q.host(), q.path, queue, time.Now())
	for range q.letters(t, "") {
		stats.Dead++
	}
	return stats, nil
}

// pendingStats describes the item of a queue, except for its dead letters.
func pendingStats(host *queueHost, path tree.Path, queue tree.Item, now time.Time) (stats QueueStats) {
	tasks, _ := queue.Child(queuelayout.Tasks)
	taken, _ := queue.Child(queuelayout.Taken)
	_, stats.Paused = queue.Child(queuelayout.Paused)
	for key := range taken.Children() {
		if _, ok := tasks.Child(key); ok {
			stats.Running++
		}
	}
	for name, claim := range queuelayout.At(queue, queuelayout.SequenceTaken).Children() {
		if queuelayout.At(queue, queuelayout.SequenceTasks, name, queuelayout.ClaimOf(claim).Key).Exists() {
			stats.Running++
		}
	}
	pending, delayed := host.Indexes.Count(path, queue, now)
	stats.Waiting, stats.Delayed, stats.OldestAge = max(pending-delayed-stats.Running, 0), delayed, oldestAge(host, path, queue, now)
	return stats
}

// Cancel deletes the waiting, delayed or running task with the given key, and frees its unique key. The worker of a
// running task gets [ErrLost] from its next call, and from a write with [Task.Condition].
//
// Cancel blocks until the write is committed or ctx is done. It returns [cluster.ErrNotFound] if the queue has no
// such task, also if it is a dead letter, so it is safe to call again after any error. To find a delayed task, it
// uses the index of [Queue.Stats].
func (q *Queue) Cancel(ctx context.Context, key string) error {
	_, err := q.read(ctx)
	if err == nil {
		err = q.changeTask(ctx, key, discard, nil, anyTask, "task")
	}
	return wrap("cancel", q.path, err)
}

// find returns the pending task of t with the given key.
func (q *Queue) find(t *tree.Tree, key string) (o offer, ok bool) {
	queue, _ := t.Get(q.path)
	task, place := q.host().Indexes.Find(q.path, queue, key)
	return offer{item: task, bucket: place.Bucket, sequence: place.Sequence}, task.Exists()
}

// Pause stops the delivery of tasks on all nodes until [Queue.Resume]. No task is claimed after Pause has returned.
// Running tasks continue, and puts are accepted.
//
// Pause may exceed a quota, but returns [cluster.ErrQuota] if the room beyond the quota is used up, for example by jobs that
// store a result and also put a next job. Remove the quota, call Pause, and set the quota again.
//
// Pause blocks until the write is committed or ctx is done. It is safe to call again after any error.
func (q *Queue) Pause(ctx context.Context) error {
	_, err := q.node.Apply(ctx, cluster.Set(q.paused, 1), cluster.DeleteWhenEmpty(q.path), cluster.Consume(q.recipe))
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
