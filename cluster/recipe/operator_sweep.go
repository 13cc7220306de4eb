package recipe

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// maxSweptItems is the most tasks or holders that one write of an Operator changes.
const maxSweptItems = 512

// taskChange is what an Operator does to a task.
type taskChange int

const (
	discard taskChange = iota
	revive
)

// discard returns the operations that delete a task if it is still as seen.
func (q *Queue) discard(task storedTask) []cluster.Op {
	ops := taskOf(q, task.item).remove(task.parent)
	switch task.state {
	case TaskDead: // its unique key may belong to a newer task
		ops = []cluster.Op{cluster.Remove(task.parent.Child(task.key()))}
	case "": // it may be running
		ops = append(ops, cluster.Delete(q.taken.Child(task.key())))
	}
	ops[0] = ops[0].If(task.unchanged(task.parent))
	return ops
}

// revive returns the operations that make a dead letter or a delayed task available, if it is still as seen. If spare is
// set, they add the time from which it waits.
func (q *Queue) revive(task storedTask, spare bool) []cluster.Op {
	fields := map[string]any{"value": task.item.Value()}
	if task.item.Kind() == tree.Object {
		fields = fieldsOf(task.item)
	}
	if spare {
		fields[fieldDue] = time.Now().UnixMilli()
	}
	to := q.tasks.Child(task.key())
	if task.state != TaskDead {
		return taskOf(q, task.item).keepUnique(task.parent, q.tasks, task.move(task.parent, to, fields))
	}
	delete(fields, fieldQueue)
	delete(fields, "unique") // an earlier release leaves it in the letter
	fields["deliveries"] = 0
	return task.move(task.parent, to, fields)
}

// applyChange changes tasks in one write.
func (q *Queue) applyChange(ctx context.Context, change taskChange, tasks []storedTask) error {
	apply := func(spare bool, mark cluster.Op) error {
		var ops []cluster.Op
		var containers []tree.Path
		if change == revive {
			containers = append(containers, q.tasks, q.path)
		}
		for i, task := range tasks {
			if change == revive {
				ops = append(ops, q.revive(task, spare)...)
			} else {
				ops = append(ops, q.discard(task)...)
			}
			if task.bucket != "" && (i == 0 || task.bucket != tasks[i-1].bucket) {
				containers = append(containers, task.parent, q.delayed.Child(task.bucket))
			}
		}
		containers = slices.DeleteFunc(containers, func(path tree.Path) bool {
			item, _ := q.node.Tree().Get(path)
			return item.Kind() == tree.Array // malformed, and it takes no mark
		})
		_, err := q.node.Apply(ctx, slices.Concat(ops, deleteWhenEmpty(containers...), []cluster.Op{mark})...)
		return err
	}
	err := apply(true, cluster.ConsumeSpare(optional(q.recipe)))
	if atLimit(err) {
		err = apply(false, cluster.Consume(optional(q.recipe)))
	}
	return err
}

// moved reports whether the local tree no longer has the task as it was seen. That tree is current after a rejected write.
func (q *Queue) moved(task storedTask) bool {
	item, _ := q.node.Tree().Get(task.parent.Child(task.key()))
	return item.Newest() != task.item.Newest()
}

// sweep changes all tasks of a queue that have one state, in bounded writes.
//
// A write fails as a whole if a worker claims one of its tasks, and workers claim where the sweep begins. The sweep
// therefore continues behind a failed write, and returns to those tasks in another pass with smaller writes.
type sweep struct {
	queue  *Queue
	change taskChange
	state  TaskState
	stores []letterStore
	// upTo excludes the tasks that are put or fail during the sweep, which might otherwise never end.
	upTo uint64
	done int
}

func (s *sweep) run(ctx context.Context) error {
	var from *taskCursor
	for now, size, raced := time.Now(), maxSweptItems, false; ; {
		tasks, next := s.batch(now, from, size)
		var err error
		if len(tasks) > 0 {
			err = s.queue.applyChange(ctx, s.change, tasks)
		}
		switch {
		case err == nil:
			s.done += len(tasks)
		case atLimit(err) && len(tasks) > 1, errors.Is(err, cluster.ErrExists) && len(tasks) > 1:
			size = len(tasks) / 2
			continue
		case rejected(err) && slices.ContainsFunc(tasks, s.queue.moved):
			raced = true
		default:
			return err
		}
		if from = next; next == nil && !raced {
			return nil
		} else if next == nil {
			size, raced = max(size/4, 1), false
		}
	}
}

// batch returns the tasks of one write, and the position of the next, which is nil at the end.
func (s *sweep) batch(now time.Time, from *taskCursor, size int) (tasks []storedTask, next *taskCursor) {
	t, bytes := s.queue.node.Tree(), int64(0)
	for task := range (taskScan{s.queue, t, now, s.state, s.stores}).from(from) {
		if task.state == "" || task.item.Created() > s.upTo {
			continue
		}
		if _, occupied := t.Get(s.queue.tasks.Child(task.key())); occupied && s.change == revive {
			continue
		}
		// The size also bounds a deletion, because the history has to store what it removes.
		if bytes += task.item.EncodedBytes(); len(tasks) == size || len(tasks) > 0 && bytes > maxBatchBytes {
			return tasks, new(task.cursor)
		}
		tasks = append(tasks, task)
	}
	return tasks, nil
}
