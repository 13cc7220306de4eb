package recipe

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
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
	// a malformed task, or that no worker has reported a result.
	Reason string
}

// fieldQueue has the path of a letter's queue, as text, if the dead letters are not at their default path.
const fieldQueue = owned.QueueField

// letter converts the fields of a task to those of its dead letter.
func (q *Queue) letter(fields map[string]any, sequence string) map[string]any {
	for _, name := range [...]string{
		queuelayout.FieldUnique, queuelayout.FieldWhileWaiting, queuelayout.FieldDue, queuelayout.FieldSince,
		queuelayout.FieldReported, fieldQueue,
	} {
		delete(fields, name)
	}
	if sequence != "" {
		fields[queuelayout.FieldSequence] = sequence
	}
	if !q.dead.Equal(q.path.Child(queuelayout.Dead)) {
		fields[fieldQueue] = q.path.String()
	}
	return fields
}

// reasonUnreported is the reason of a task whose claims have expired.
const reasonUnreported = "the last delivery ended without a result: its worker crashed, was cut off or exceeded the TTL"

// unexplained reports whether a task that has used up its deliveries needs reasonUnreported.
func (o offer) unexplained() bool {
	return o.defect() == "" && o.bucket == "" && !withField(queuelayout.FieldReason)(o.item)
}

// burial returns the write that moves an unclaimed task of t to the dead letters. explain adds reasonUnreported.
func (q *Queue) burial(o offer, t *tree.Tree, explain bool) []cluster.Op {
	from, to := q.parentOf(o), q.dead.Child(o.key())
	fields := map[string]any{queuelayout.FieldValue: o.item.Value(), queuelayout.FieldDeliveries: 0, queuelayout.FieldReason: o.defect()}
	if value, ok := o.item.Child(queuelayout.FieldValue); o.defect() == "" {
		fields = fieldsOf(o.item)
	} else if ok && !o.stray {
		fields[queuelayout.FieldValue] = value.Value()
	}
	mark := cluster.Consume(q.recipe)
	if explain {
		fields[queuelayout.FieldReason], mark = reasonUnreported, cluster.ConsumeSpare(q.recipe)
	}
	earlier, occupied := t.Get(to)
	value, _ := earlier.Child(queuelayout.FieldValue)
	same := occupied && q.ownLetters().owns(earlier) && value.Value().Equal(taskOf(q, o.item).value) && o.defect() == ""
	if occupied && !same { // another program has used the key twice
		to = q.dead.Child(fmt.Sprintf("%.200s-%d", o.key(), t.Revision()))
	}
	ops := o.move(from, to, q.letter(fields, o.sequence))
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
	return append(ops, cluster.DeleteWhenEmpty(q.dead), mark)
}

// letters yields the queue's dead letters in t whose keys sort after the given one, or all if that is "".
func (q *Queue) letters(t *tree.Tree, after string) iter.Seq[tree.Item] {
	return func(yield func(tree.Item) bool) {
		dead, _ := t.Get(q.dead)
		store, start := q.ownLetters(), 0
		if after != "" {
			start = dead.Position(after)
		}
		for key, letter := range dead.ChildrenFrom(start) {
			if (key != after || after == "") && store.owns(letter) && !yield(letter) {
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
// key, reason and sequence and gets all its deliveries again. It does not get its unique key back. Requeue returns
// [cluster.ErrNotFound] if the queue has no such dead letter, so it is safe to call again after any error.
func (q *Queue) Requeue(ctx context.Context, key string) error {
	_, err := q.read(ctx)
	if err == nil {
		err = q.changeTask(ctx, key, revive, []letterStore{q.ownLetters()}, func(task storedTask) bool { return task.state == TaskDead }, "dead letter")
	}
	return wrap("requeue", q.path, err)
}

// PurgeDeadLetters deletes the queue's dead letters with the given keys, or all that it has now if there are no
// keys. It ignores keys without such a letter, and returns how many letters it has deleted, also after an error.
// It blocks until they are deleted or ctx is done. It is not atomic, and is safe to call again after any error.
func (q *Queue) PurgeDeadLetters(ctx context.Context, keys ...string) (deleted int, err error) {
	now, err := q.read(ctx)
	if err != nil {
		return 0, wrap("purge", q.path, err)
	}
	s := sweep{queue: q, change: discard, state: TaskDead, stores: []letterStore{q.ownLetters()}, upTo: now.Revision()}
	s.keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if err = s.run(ctx); err == nil {
		q.tidy(ctx, q.dead, q.path)
	}
	return s.done, wrap("purge", q.path, err)
}
