package recipe

import (
	"context"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// tidy deletes the empty containers that the local tree shows in the queue, and those among more.
//
// The cluster deletes most containers with their last child, and tidy then sends nothing. A container lacks
// that mark if it comes from a restore, a revert or another program, or if the mark would have taken room at a limit.
// A failure is ignored, because the caller's own write has succeeded and the next call tries again.
func (q *Queue) tidy(ctx context.Context, more ...tree.Path) {
	const rounds = 4 // a deletion can empty a parent, or race with another one
	for range rounds {
		ops := q.tidying(q.node.Tree(), more)
		if len(ops) == 0 {
			return
		}
		writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
		_, err := q.node.Apply(writing, ops...)
		if cancel(); err != nil && !rejected(err) {
			return
		}
		more = append(more, q.path)
	}
}

// tidyAfter is tidy after the end of deliveries.
func (q *Queue) tidyAfter(ctx context.Context, tasks ...*Task) {
	more := []tree.Path{q.path}
	for _, task := range tasks {
		if task.sequence != "" {
			more = append(more, task.parent())
		}
	}
	q.tidy(ctx, more...)
}

// tidying returns the write that deletes the empty containers in t, or nil.
func (q *Queue) tidying(t *tree.Tree, more []tree.Path) (ops []cluster.Op) {
	queue, _ := t.Get(q.path)
	var empty []tree.Path
	note := func(path tree.Path) {
		item, _ := t.Get(path)
		isBucket := len(path) == len(q.delayed)+1 && path.HasPrefix(q.delayed)
		if (emptyObject(item) || isBucket && emptyBucket(item)) && !slices.ContainsFunc(empty, path.Equal) {
			empty = append(empty, path)
		}
	}
	for _, key := range [...]string{queuelayout.Tasks, queuelayout.Taken, queuelayout.Delayed, queuelayout.SequenceTasks, queuelayout.SequenceTaken, queuelayout.Unique, queuelayout.Workers, queuelayout.Dead} {
		if emptyObject(queuelayout.At(queue, key)) {
			empty = append(empty, q.path.Child(key))
		}
	}
	for _, path := range more {
		note(path)
	}
	delayed, _ := t.Get(q.delayed)
	for key, bucket := range delayed.Children() {
		if !emptyBucket(bucket) || len(empty) >= maxBatchTasks {
			break
		}
		note(q.delayed.Child(key))
	}
	tasks, _ := t.Get(q.tasks)
	if times, _ := t.Get(q.times); times.Kind() == tree.Bytes && tasks.Len() == 0 {
		empty = append(empty, q.times)
	}
	if marker := childAt(queuelayout.At(queue, queuelayout.Unique), 0); marker.Kind() == tree.Bool && tasks.Len()+delayed.Len()+queuelayout.At(queue, queuelayout.SequenceTasks).Len() == 0 {
		empty = append(empty, q.unique) // the tasks were removed by hand
	}
	ops = q.dropPointers(t, more)
	left := queue.Len() - len(ops)
	for _, path := range empty {
		ops = append(ops, cluster.Remove(path).If(unchanged(t, path)))
		if len(path) == len(q.path)+1 && path.HasPrefix(q.path) {
			left--
		}
	}
	if left == 0 && queue.Len() > 0 {
		// With the declaration, a revert knows that the queue has finished its work.
		ops = append(ops, cluster.DeleteWhenEmpty(q.path), cluster.Declare(optional(q.recipe)))
	}
	return ops
}

func emptyObject(item tree.Item) bool { return item.Kind() == tree.Object && item.Len() == 0 }

// emptyBucket reports whether a child of Queue.delayed has nothing but an empty container.
func emptyBucket(bucket tree.Item) bool {
	tasks, _ := bucket.Child(queuelayout.Tasks)
	return emptyObject(bucket) || bucket.Len() == 1 && emptyObject(tasks)
}
