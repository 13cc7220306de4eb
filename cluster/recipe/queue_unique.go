package recipe

import (
	"context"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// A unique key is held while a pending task has it. The marker under Queue.unique only makes concurrent puts collide.
// A removal or a revert can leave a marker without a task, a task without a marker, or two tasks with one key, so
// the writes that use a marker first compare it with the node's index of the tasks.

// uniqueState returns the number of pending tasks in t with a unique key, and whether its marker exists.
func (q *Queue) uniqueState(t *tree.Tree, unique string) (holders int, marked bool) {
	queue, _ := t.Get(q.path)
	return q.host().Indexes.Holders(q.path, queue, unique), queuelayout.At(queue, queuelayout.Unique, unique).Exists()
}

// repairMarker makes the marker of a unique key agree with the tasks, if the local tree shows that it does not.
// A failure is ignored: the put that follows is then a duplicate at worst.
func (q *Queue) repairMarker(ctx context.Context, unique string) {
	t, marker := q.node.Tree(), q.unique.Child(unique)
	switch holders, marked := q.uniqueState(t, unique); {
	case marked && holders == 0:
		_, _ = q.node.Apply(ctx, cluster.Delete(marker).If(unchanged(t, marker)), q.finished())
	case !marked && holders > 0: // if the task ends meanwhile, the put finds a marker without a task
		_, _ = q.node.Apply(ctx, cluster.Put(marker, true), cluster.DeleteWhenEmpty(q.unique), cluster.ConsumeSpare(q.recipe))
	}
}

// freeUnique returns the operations that free the task's unique key, if it has one that no other task has.
func (t *Task) freeUnique() []cluster.Op {
	if t.unique == "" {
		return nil
	}
	if holders, _ := t.queue.uniqueState(t.queue.node.Tree(), t.unique); holders > 1 {
		return nil
	}
	return []cluster.Op{cluster.Delete(t.queue.unique.Child(t.unique))}
}

// keepUnique extends the operations that move the task, so that they do not free its unique key.
// A task that was stored below feature level 6 has an on-leave operation that would.
func (t *Task) keepUnique(from tree.Path, ops []cluster.Op) []cluster.Op {
	if t.unique == "" {
		return ops
	}
	return slices.Concat([]cluster.Op{cluster.OnLeave(from.Child(t.key))}, ops)
}
