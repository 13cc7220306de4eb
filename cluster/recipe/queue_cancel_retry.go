package recipe

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// This file cancels, retries and purges tasks, for both Queue and Operator.

// maxSweptItems is the most tasks or holders that one write changes.
const maxSweptItems = 512

// taskChange is what is done to a task.
type taskChange int

const (
	discard taskChange = iota
	revive
)

func anyTask(storedTask) bool { return true }

// changeTask applies change to the pending task, or the letter in stores, that has the given key and that accept accepts.
// wanted describes such tasks. The local tree must be current.
func (q *Queue) changeTask(ctx context.Context, key string, change taskChange, stores []letterStore, accept func(storedTask) bool, wanted string) error {
	if err := q.tasks.Child(key).Validate(); err != nil {
		return err
	}
	for {
		t := q.node.Tree()
		found := lettersWithKey(t, stores, key) // a revert can leave a key in several places
		if o, ok := q.find(t, key); ok {
			found = slices.Insert(found, 0, storedTask{offer: o, parent: q.parentOf(o), claim: q.claimOf(t, o)})
		}
		i := slices.IndexFunc(found, accept)
		if i < 0 {
			return fmt.Errorf("%w: the queue has no %s %q", cluster.ErrNotFound, wanted, key)
		}
		err := q.applyChange(ctx, change, found[i:i+1])
		if err == nil {
			q.tidy(ctx, found[i].parent, q.path)
		}
		if !rejected(err) || !q.changed(t) && !q.moved(found[i]) || errors.Is(err, cluster.ErrExists) && !q.moved(found[i]) {
			return err
		}
	}
}

func lettersWithKey(t *tree.Tree, stores []letterStore, key string) (found []storedTask) {
	for _, s := range stores {
		if letter, ok := t.Get(s.path.Child(key)); ok && s.owns(letter) {
			found = append(found, storedTask{item: letter, parent: s.path, state: TaskDead})
		}
	}
	return found
}

// home returns the parent of a task after Queue.revive.
func (q *Queue) home(task storedTask) tree.Path {
	if name := queuelayout.At(task.item, queuelayout.FieldSequence).Value().Str(); task.state == TaskDead {
		return q.parentOf(offer{sequence: name})
	}
	return q.parentOf(offer{sequence: task.sequence})
}

// discard returns the operations that delete a task if it is still as seen.
func (q *Queue) discard(task storedTask) []cluster.Op {
	ops := []cluster.Op{cluster.Remove(task.parent.Child(task.key()))}
	if task.state != TaskDead { // the unique key of a letter may belong to a newer task
		ops = taskOf(q, task.item).remove(task.parent)
	}
	if task.claim.Exists() {
		ops = append(ops, removeHeld(q.claimPath(task.key(), task.sequence), task.claim.Created()))
	}
	ops[0] = ops[0].If(task.unchanged(task.parent))
	return ops
}

// revive returns the operations that make a dead letter or a delayed task available, if it is still as seen. If spare is
// set, they add the time from which it waits.
func (q *Queue) revive(task storedTask, spare bool) []cluster.Op {
	if task.sequence != "" {
		return []cluster.Op{cluster.Set(task.parent.Child(task.key()).Child(queuelayout.FieldDue), 0).If(task.unchanged(task.parent))}
	}
	fields := map[string]any{queuelayout.FieldValue: task.item.Value()}
	if task.item.Kind() == tree.Object {
		fields = fieldsOf(task.item)
	}
	if spare && !q.home(task).Equal(q.tasks) {
		fields[queuelayout.FieldSince] = time.Now().UnixMilli()
	} else if spare {
		fields[queuelayout.FieldDue] = time.Now().UnixMilli()
	}
	to := q.home(task).Child(task.key())
	if task.state != TaskDead {
		return taskOf(q, task.item).keepUnique(task.parent, task.move(task.parent, to, fields))
	}
	delete(fields, fieldQueue)
	delete(fields, queuelayout.FieldUnique) // an earlier release may have left it in the letter
	fields[queuelayout.FieldDeliveries] = 0
	return task.move(task.parent, to, fields)
}

// applyChange changes tasks in one write.
func (q *Queue) applyChange(ctx context.Context, change taskChange, tasks []storedTask) error {
	apply := func(spare bool, mark cluster.Op) error {
		var ops []cluster.Op
		var containers []tree.Path
		if change == revive {
			containers = append(containers, q.path)
		}
		for i, task := range tasks {
			if change == revive {
				ops = append(ops, q.revive(task, spare)...)
				if home := q.home(task); !slices.ContainsFunc(containers, home.Equal) {
					containers = append(containers, home)
				}
			} else {
				ops = append(ops, q.discard(task)...)
			}
			if task.sequence != "" && (i == 0 || task.sequence != tasks[i-1].sequence) {
				containers = append(containers, task.parent)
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
	// keys, unless it is empty, selects dead letters. It is sorted.
	keys []string
	// upTo excludes the tasks that are put or fail during the sweep, which might otherwise never end.
	upTo uint64
	done int
}

func (s *sweep) run(ctx context.Context) error {
	var from *taskCursor
	for now, size, raced := time.Now(), maxSweptItems, false; ; {
		tasks, next := s.batch(now, from, size)
		err := inBatches(tasks, size, func(tasks []storedTask) error {
			err := s.queue.applyChange(ctx, s.change, tasks)
			if err == nil {
				s.done += len(tasks)
			} else if rejected(err) && slices.ContainsFunc(tasks, s.queue.moved) {
				raced, err = true, nil
			}
			return err
		}, cluster.ErrQuota, cluster.ErrBusy, cluster.ErrExists)
		if err != nil {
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
	for task := range s.tasks(t, now, from) {
		if task.state == "" || task.item.Created() > s.upTo {
			continue
		}
		if _, occupied := t.Get(s.queue.home(task).Child(task.key())); occupied && s.change == revive {
			continue
		}
		// The size also bounds a deletion, because the history has to store what it removes.
		if bytes += tree.Internals.EncodedBytes(task.item); len(tasks) == size || len(tasks) > 0 && bytes > maxBatchBytes {
			return tasks, new(task.cursor)
		}
		tasks = append(tasks, task)
	}
	return tasks, nil
}

// tasks yields the selected tasks of t from a position on.
func (s *sweep) tasks(t *tree.Tree, now time.Time, from *taskCursor) iter.Seq[storedTask] {
	if len(s.keys) == 0 {
		return taskScan{s.queue, t, now, s.state, s.stores}.from(from)
	}
	return func(yield func(storedTask) bool) {
		start := 0
		if from != nil {
			start, _ = slices.BinarySearch(s.keys, from.key)
		}
		for _, key := range s.keys[start:] {
			for _, letter := range lettersWithKey(t, s.stores, key) {
				if letter.cursor.key = key; !yield(letter) {
					return
				}
			}
		}
	}
}
