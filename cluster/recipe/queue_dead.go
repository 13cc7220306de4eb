package recipe

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// DeadLetter is a task that has used up its deliveries, was given up, or is malformed.
type DeadLetter struct {
	// Key and Value are those of the task.
	Key   string
	Value tree.Value
	// Deliveries is how many times the task was delivered.
	Deliveries int
	// Reason is the last reason that [Task.Fail] or [Task.GiveUp] recorded, if any, or what is wrong with
	// a malformed task.
	Reason string
}

// fieldQueue has the path of a letter's queue, as text, if the dead letters are not at their default path.
const fieldQueue = owned.QueueField

// letter converts the fields of a task to those of its dead letter.
func (q *Queue) letter(fields map[string]any) map[string]any {
	for _, name := range [...]string{"unique", fieldDue, fieldQueue} {
		delete(fields, name)
	}
	if !q.dead.Equal(q.path.Child("dead")) {
		fields[fieldQueue] = q.path.String()
	}
	return fields
}

// owns reports whether a dead letter belongs to the queue.
func (q *Queue) owns(letter tree.Item) bool {
	queue, _ := letter.Child(fieldQueue)
	return q.ownsNamed(queue.Value().Str())
}

// ownsNamed reports whether the queue owns a dead letter that names the given queue. A letter that names none belongs to
// the queue in whose default path it is, and otherwise to all queues that use its path.
func (q *Queue) ownsNamed(name string) bool {
	if name != "" {
		return name == q.path.String()
	}
	last := len(q.dead) - 1
	return q.dead.HasPrefix(q.path) || q.dead[last] != "dead" || !q.node.hasQueueAt(q.dead[:last])
}

// burial returns the write that moves an unclaimed task of t to the dead letters.
func (q *Queue) burial(o offer, t *tree.Tree) []cluster.Op {
	from, to := q.parentOf(o), q.dead.Child(o.key())
	fields := map[string]any{"value": o.item.Value(), "deliveries": 0, "reason": o.defect()}
	if value, ok := o.item.Child("value"); o.defect() == "" {
		fields = fieldsOf(o.item)
	} else if ok && !o.stray {
		fields["value"] = value.Value()
	}
	earlier, occupied := t.Get(to)
	value, _ := earlier.Child("value")
	same := occupied && q.owns(earlier) && value.Value().Equal(taskOf(q, o.item).value) && o.defect() == ""
	if occupied && !same { // another program has used the key twice
		to = q.dead.Child(fmt.Sprintf("%.200s-%d", o.key(), t.Revision()))
	}
	ops := o.move(from, to, q.letter(fields))
	if same { // a revert has brought the task back
		ops = ops[1:]
	}
	ops = append(ops, taskOf(q, o.item).freeUnique()...)
	if o.item.Bytes() <= maxPointedBytes {
		ops = append(ops, q.pointToLetters()...)
	}
	if o.bucket != "" && !o.stray {
		ops = append(ops, deleteWhenEmpty(from, from[:len(from)-1], q.delayed)...)
	}
	return append(ops, cluster.DeleteWhenEmpty(q.dead), cluster.Consume(q.recipe))
}

// letters yields the queue's dead letters in t whose keys sort after the given one, or all if that is "".
func (q *Queue) letters(t *tree.Tree, after string) iter.Seq[tree.Item] {
	return func(yield func(tree.Item) bool) {
		dead, _ := t.Get(q.dead)
		start := 0
		if after != "" {
			start = dead.Position(after)
		}
		for key, letter := range dead.ChildrenFrom(start) {
			if (key != after || after == "") && q.owns(letter) && !yield(letter) {
				return
			}
		}
	}
}

// DeadLetters returns all dead letters of the queue, in the order in which their tasks were put. It performs a
// linearizable read, and blocks until that read completes or ctx is done.
func (q *Queue) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	return q.DeadLettersAfter(ctx, "", math.MaxInt)
}

// DeadLettersAfter is like [Queue.DeadLetters], but returns one page: at most limit letters whose keys follow
// after. Pass "" for the first page, and the last key of a page for the next. A page with fewer than limit letters is
// the last. It returns [cluster.ErrInvalid] if limit is not positive.
func (q *Queue) DeadLettersAfter(ctx context.Context, after string, limit int) ([]DeadLetter, error) {
	if limit <= 0 {
		return nil, wrap("dead letters", q.path, fmt.Errorf("%w: limit is %d, must be positive", cluster.ErrInvalid, limit))
	}
	now, err := q.read(ctx)
	if err != nil {
		return nil, wrap("dead letters", q.path, err)
	}
	letters := []DeadLetter{}
	for item := range q.letters(now, after) {
		task := taskOf(q, item)
		if letters = append(letters, DeadLetter{task.key, task.value, task.Deliveries(), task.reason}); len(letters) == limit {
			break
		}
	}
	return letters, nil
}

// Requeue atomically moves the dead letter with the given key back into the queue, where it keeps its
// key and reason and gets all its deliveries again. It does not get its unique key back. Requeue returns
// [cluster.ErrNotFound] if the queue has no such dead letter, so it is safe to call again after any error.
func (q *Queue) Requeue(ctx context.Context, key string) error {
	err := q.requeue(ctx, key, true)
	if atLimit(err) {
		err = q.requeue(ctx, key, false)
	}
	if err == nil {
		q.tidy(ctx, q.dead, q.path)
	}
	return wrap("requeue", q.path, err)
}

// requeue moves a dead letter back. If timed is set, it adds an item for the time from which the task waits.
func (q *Queue) requeue(ctx context.Context, key string, timed bool) error {
	_, err := q.node.Transact(ctx, func(tx *cluster.Tx) error {
		letter, exists := tx.Get(q.dead.Child(key))
		if queue, _ := letter.Get(fieldQueue); !exists || !q.ownsNamed(queue.Str()) {
			return fmt.Errorf("%w: the queue has no dead letter %q", cluster.ErrNotFound, key)
		}
		task, mark := map[string]any{}, cluster.Consume(q.recipe)
		for name, field := range letter.Members() {
			task[name] = field
		}
		if letter.Kind() != tree.Object {
			task["value"] = letter
		}
		delete(task, fieldQueue)
		delete(task, "unique") // an earlier release leaves it in the letter
		if task["deliveries"] = 0; timed {
			task[fieldDue], mark = time.Now().UnixMilli(), cluster.ConsumeSpare(q.recipe)
		}
		ops := []cluster.Op{cluster.Remove(q.dead.Child(key)), cluster.Insert(q.tasks.Child(key), task), mark}
		return tx.Do(append(ops, deleteWhenEmpty(q.tasks, q.path)...)...)
	})
	return err
}

// purgeBatch is the most dead letters that one write deletes.
const purgeBatch = 1024

// PurgeDeadLetters deletes the queue's dead letters with the given keys, or all that it has now if there are no
// keys. It ignores keys without such a letter, and returns how many letters it has deleted, also after an error.
// It blocks until they are deleted or ctx is done. It is not atomic, and is safe to call again after any error.
func (q *Queue) PurgeDeadLetters(ctx context.Context, keys ...string) (deleted int, err error) {
	now, err := q.read(ctx)
	if err != nil {
		return 0, wrap("purge", q.path, err)
	}
	if keys = slices.Compact(slices.Sorted(slices.Values(keys))); len(keys) == 0 {
		for letter := range q.letters(now, "") {
			keys = append(keys, letter.Key())
		}
	}
	for size := purgeBatch; len(keys) > 0; now = q.node.Tree() {
		var ops []cluster.Op
		batch := keys[:min(size, len(keys))]
		for _, key := range batch {
			if letter, ok := now.Get(q.dead.Child(key)); ok && q.owns(letter) {
				ops = append(ops, cluster.Remove(q.dead.Child(key)).If(cluster.Held(q.dead.Child(key), letter.Created())))
			}
		}
		if err = nil; len(ops) > 0 {
			_, err = q.node.Apply(ctx, append(ops, cluster.Declare(optional(q.recipe)))...)
		}
		switch {
		case err == nil:
			deleted, keys = deleted+len(ops), keys[len(batch):]
		case errors.Is(err, cluster.ErrTooLarge) && size > 1: // the cluster's settings allow fewer operations
			size /= 2
		case !rejected(err) || !q.changed(now):
			return deleted, wrap("purge", q.path, err)
		}
	}
	q.tidy(ctx, q.dead, q.path)
	return deleted, nil
}
