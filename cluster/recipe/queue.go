package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// DefaultDeliveries is the default for [QueueConfig.Deliveries].
const DefaultDeliveries = 10

// DefaultMaxBackoff is the default for [QueueConfig.MaxBackoff].
const DefaultMaxBackoff = time.Hour

// QueueConfig configures a [Queue]. A zero field takes its default.
type QueueConfig struct {
	// TTL is the visibility timeout: how long a worker owns a task before it is
	// redelivered, unless the worker calls [Task.Extend]. It must be at least
	// [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Deliveries is how many times a task is delivered before it becomes a dead
	// letter. The default is [DefaultDeliveries].
	Deliveries int
	// DeadLetters is the path under which dead letters are stored, each under its
	// task's key as {"value": ..., "deliveries": n, "reason": ...}. The default is
	// the child "dead" of the queue's path.
	DeadLetters tree.Path
	// Backoff is how long a task waits after [Task.Nack] or [Task.Fail] of its first
	// delivery. The wait doubles with each further delivery. The default is no wait.
	Backoff time.Duration
	// MaxBackoff bounds that doubling. The default is [DefaultMaxBackoff], or Backoff
	// if that is longer.
	MaxBackoff time.Duration
}

// Queue is a work queue with at-least-once delivery. A task is owned by one worker
// at a time, and is redelivered until it is acknowledged or becomes a dead letter.
//
// Tasks are offered in the order in which they were put, and a returned task keeps
// its position. A worker that loses a race for a task picks among the first 16
// available, so competing workers can take tasks slightly out of order. A Queue is
// safe for concurrent use.
type Queue struct {
	node Node
	path tree.Path
	// Each task is stored under tasks, with a key that Put generates. While a worker owns the task, a
	// leased item with the same key exists under taken.
	tasks, taken, dead tree.Path
	// A task that must wait is stored under delayed.TIME.tasks instead, where earlier releases do not
	// look. TIME is in Unix milliseconds. Its claim moves the task back. Both moves have the shape of
	// that to the dead letters, for which a full cluster has room; see fsm.Coordination.
	delayed                  tree.Path
	ttl, backoff, maxBackoff time.Duration
	deliveries               int64
}

// NewQueue returns the queue stored at path, which must not be used for anything
// else. It does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or a field of cfg is out of range.
func NewQueue(node Node, path tree.Path, cfg QueueConfig) (*Queue, error) {
	ttl, err := validateLeased(node, path, cfg.TTL)
	if err == nil {
		err = cfg.DeadLetters.Validate()
	}
	if err == nil && cfg.Deliveries < 0 {
		err = fmt.Errorf("%w: Deliveries is %d, must not be negative", cluster.ErrInvalid, cfg.Deliveries)
	}
	if err == nil && (cfg.Backoff < 0 || cfg.MaxBackoff != 0 && cfg.MaxBackoff < cfg.Backoff) {
		err = fmt.Errorf("%w: Backoff is %v and MaxBackoff is %v, want 0 <= Backoff <= MaxBackoff", cluster.ErrInvalid, cfg.Backoff, cfg.MaxBackoff)
	}
	if err != nil {
		return nil, wrap("new queue", path, err)
	}
	q := &Queue{
		node: node, path: slices.Clone(path), ttl: ttl,
		tasks: path.Child("tasks"), taken: path.Child("taken"), dead: path.Child("dead"),
		delayed: path.Child("delayed"), deliveries: int64(cmp.Or(cfg.Deliveries, DefaultDeliveries)),
		backoff: cfg.Backoff, maxBackoff: cmp.Or(cfg.MaxBackoff, max(DefaultMaxBackoff, cfg.Backoff)),
	}
	if len(cfg.DeadLetters) > 0 {
		q.dead = slices.Clone(cfg.DeadLetters)
	}
	return q, nil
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
	parent, containers := q.tasks, deleteWhenEmpty(q.tasks, q.path)
	if !when.IsZero() { // even if it has passed here, because the worker's clock decides
		if converted, err := tree.ValueOf(value); err == nil && !movable(converted) {
			return "", wrap("put", q.path, fmt.Errorf("%w: a delayed task may take %d bytes", cluster.ErrTooLarge, maxMovedBytes))
		}
		parent, containers = q.delayedUntil(when), containers[1:] // the claim marks the others
	}
	task := map[string]any{"value": value, "deliveries": 0}
	result, err := q.node.Apply(ctx, slices.Concat([]cluster.Op{cluster.Create(parent, task)}, ops, containers)...)
	return result.Value(0).Str(), wrap("put", q.path, err)
}

// delayedUntil returns the parent of the tasks that are due at when, rounded up to a millisecond.
func (q *Queue) delayedUntil(when time.Time) tree.Path {
	due := int64(math.MaxInt64)
	if when.Unix() < math.MaxInt64/1000-1 {
		due = max(when.Add(time.Millisecond-1).UnixMilli(), 0)
	}
	return q.delayed.Child(strconv.FormatInt(due, 10)).Child("tasks")
}

// Take blocks until it has claimed an available task or ctx is done. It keeps
// waiting while the cluster has no leader. Finish the task with [Task.Ack],
// [Task.Nack] or [Task.Fail] within the queue's TTL.
//
// When Take finds a task that has used up its deliveries, it moves that task to the
// dead letters and continues. If a limit leaves no room for the dead letter, Take skips
// the task, and returns [cluster.ErrQuota] or [cluster.ErrTooLarge] only if no other task is
// available.
func (q *Queue) Take(ctx context.Context) (*Task, error) {
	for {
		task, err := q.await(ctx)
		if !shouldRetry(ctx, q.ttl, &err) {
			return task, wrap("take", q.path, err)
		}
	}
}

// spread is how many tasks a worker chooses from after losing a race, so that the losers do not all
// contend for the same task again.
const spread = 16

// await claims a task as soon as one is available.
func (q *Queue) await(ctx context.Context) (*Task, error) {
	var deadFull error // why the dead letters take no more tasks
	accept := func(task tree.Item) bool { return deadFull == nil || !q.exhausted(task) }
	for among := 1; ; {
		now := q.node.Tree()
		offers, next := q.available(now, among, accept)
		if len(offers) == 0 {
			if deadFull != nil {
				return nil, deadFull
			}
			if err := awaitChange(ctx, q.node, q.path, now, next); err != nil {
				return nil, err
			}
			among = 1
			continue
		}
		chosen := offers[rand.IntN(len(offers))]
		switch task, err := q.take(ctx, chosen); {
		case (errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrTooLarge)) && q.exhausted(chosen.item):
			deadFull = err
		case rejected(err):
			among = spread
		case task != nil || err != nil:
			return task, err
		}
	}
}

// exhausted reports whether a task has used up its deliveries.
func (q *Queue) exhausted(task tree.Item) bool {
	deliveries, _ := task.Child("deliveries")
	return deliveries.Value().Int() >= q.deliveries
}

// maxMovedBytes leaves room for the rest of the write that moves a task, which may take 4 MiB.
const maxMovedBytes = 3 << 20

func movable(value tree.Value) bool { return len(tree.AppendValue(nil, value)) <= maxMovedBytes }

// move returns the operations that store value under the task's key in another parent, and remove the
// task. Every claim increments the deliveries, so an unchanged number means no claim in between.
func move(key string, deliveries int64, from, to tree.Path, value any) []cluster.Op {
	same := cluster.Equals(from.Child(key).Child("deliveries"), deliveries)
	return []cluster.Op{cluster.Insert(to.Child(key), value), cluster.Remove(from.Child(key)).If(same)}
}

// take claims a task. If the task has used up its deliveries, take moves it to the dead letters and
// returns nil.
func (q *Queue) take(ctx context.Context, o offer) (*Task, error) {
	task, delayed := taskOf(q, o.item), !o.parent.Equal(q.tasks)
	var ops, containers []cluster.Op
	if delayed {
		containers = deleteWhenEmpty(o.parent, o.parent[:len(o.parent)-1], q.delayed)
	}
	if q.exhausted(o.item) {
		ops = move(task.key, task.deliveries, o.parent, q.dead, o.item.Value())
		if _, dead := q.node.Tree().Get(q.dead.Child(task.key)); dead {
			ops = ops[1:] // a revert has brought the task back
		}
		_, err := q.node.Apply(ctx, append(ops, containers...)...)
		return nil, err
	}
	counter := q.tasks.Child(task.key).Child("deliveries")
	count := cluster.Add(counter, 1)
	if delayed {
		ops = move(task.key, task.deliveries, o.parent, q.tasks, o.item.Value())
		containers = append(containers, cluster.DeleteWhenEmpty(q.tasks))
	} else {
		count = count.If(cluster.Equals(counter, task.deliveries))
	}
	var err error
	ops = slices.Concat(ops, []cluster.Op{count}, containers, deleteWhenEmpty(q.taken))
	if task.lease, err = acquireLease(ctx, q.node, q.taken.Child(task.key), true, q.ttl, ops...); err != nil {
		return nil, err
	}
	task.lease.skipRefresh() // a hung worker must lose the task
	task.deliveries++
	return task, nil
}

// offer is a task that can be claimed, and the path of its parent.
type offer struct {
	item   tree.Item
	parent tree.Path
}

// available returns up to limit tasks of t that can be claimed now and that accept accepts. If
// there are fewer, next is when the first delayed task is due, or zero.
//
// Ready tasks are in key order, and delayed ones in order of time. The two lists are merged by key,
// which is the order of the Puts, so that neither can starve the other.
func (q *Queue) available(t *tree.Tree, limit int, accept func(tree.Item) bool) (offers []offer, next time.Time) {
	tasks, _ := t.Get(q.tasks)
	taken, _ := t.Get(q.taken)
	var ready []offer
	for i := range unclaimed(keysOf(tasks), keysOf(taken)) {
		if task := childAt(tasks, i); accept(task) {
			if ready = append(ready, offer{task, q.tasks}); len(ready) == limit {
				break
			}
		}
	}
	delayed, _ := t.Get(q.delayed)
	for key, bucket := range delayed.Children() {
		due, _ := strconv.ParseInt(key, 10, 64)
		if due > time.Now().UnixMilli() {
			next = time.UnixMilli(due)
			break
		}
		tasks, _ := bucket.Child("tasks")
		for _, task := range tasks.Children() {
			for len(ready) > 0 && ready[0].item.Key() < task.Key() {
				offers, ready = append(offers, ready[0]), ready[1:]
			}
			// A restore can put a task back here while its claim is preserved.
			if _, claimed := taken.Child(task.Key()); !claimed && accept(task) {
				offers = append(offers, offer{task, q.delayed.Child(key).Child("tasks")})
			}
			if len(offers) >= limit {
				return offers[:limit], next
			}
		}
	}
	offers = append(offers, ready...)
	return offers[:min(limit, len(offers))], next
}

// shortRun is the number of claims up to which unclaimed compares every key.
const shortRun = 64

// sortedKeys is a list of n keys in key order.
type sortedKeys struct {
	n  int
	at func(position int) string
}

func keysOf(item tree.Item) sortedKeys {
	return sortedKeys{item.Len(), func(position int) string { return childAt(item, position).Key() }}
}

// unclaimed yields the positions of the tasks that are not in taken, in order.
//
// Every claim has a task, so if the two have the same key n positions further on, all n tasks
// are claimed, and a binary search skips them. A claim outlives its task only after a restore or a
// removal by hand. Among many claims, it can then hide one task until it ends.
func unclaimed(tasks, taken sortedKeys) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, j := 0, 0; i < tasks.n; {
			order := -1
			if j < taken.n {
				order = tree.CompareKeys(tasks.at(i), taken.at(j))
			}
			switch n := min(tasks.n-i, taken.n-j); {
			case order < 0:
				if !yield(i) {
					return
				}
				i++
			case order > 0:
				j++
			case n <= shortRun:
				i, j = i+1, j+1
			default:
				run := sort.Search(n, func(k int) bool { return tasks.at(i+k) != taken.at(j+k) })
				i, j = i+run, j+run
			}
		}
	}
}

// childAt returns the child at a position in key order, or the zero Item, in logarithmic time.
func childAt(item tree.Item, position int) tree.Item {
	for _, child := range item.ChildrenFrom(position) {
		return child
	}
	return tree.Item{}
}

// Task is one delivery of a queued task, returned by [Queue.Take]. Its lease is not
// refreshed in the background: a worker that needs longer than the queue's TTL must
// call [Task.Extend].
type Task struct {
	queue      *Queue
	key        string
	value      tree.Value
	deliveries int64
	reason     string
	lease      *lease
}

// taskOf converts an item to an unclaimed Task.
func taskOf(q *Queue, item tree.Item) *Task {
	value, _ := item.Child("value")
	deliveries, _ := item.Child("deliveries")
	reason, _ := item.Child("reason")
	return &Task{queue: q, key: item.Key(), value: value.Value(), deliveries: deliveries.Value().Int(), reason: reason.Value().Str()}
}

// Key returns the key that [Queue.Put] returned for this task. It is the same for
// every delivery, so it can serve as an idempotency key.
func (t *Task) Key() string { return t.key }

// Value returns the value that was passed to [Queue.Put].
func (t *Task) Value() tree.Value { return t.value }

// Decode stores the task's value in what dst points to, as [tree.Value.Decode] does. It
// returns [cluster.ErrWrongKind] if the value does not fit.
func (t *Task) Decode(dst any) error { return wrap("decode", t.queue.path, decode(t.value, dst)) }

// Reason returns the last reason that [Task.Fail] recorded for an earlier delivery, or "".
func (t *Task) Reason() string { return t.reason }

// Deliveries returns how many times the task has been delivered, including this
// time.
func (t *Task) Deliveries() int { return int(t.deliveries) }

// Token returns this delivery's fencing token, which is greater than that of every
// earlier delivery of the task.
func (t *Task) Token() uint64 { return t.lease.token }

// Condition returns a write condition that is true while this worker owns the task.
// Afterwards, a write with the condition fails with [ErrLost]; see [Held.Condition].
func (t *Task) Condition() cluster.Condition { return t.lease.held() }

// Context returns a context that is canceled before another worker can take the
// task: by [Task.Ack], [Task.Nack] or [Task.Fail], or with the cause [ErrLost] once four fifths
// of the TTL have passed since the task was taken or last extended.
func (t *Task) Context() context.Context { return heldContext{t.lease.ctx, t.lease} }

// Extend restarts the task's TTL. It blocks until the write is committed or ctx is
// done. It returns [ErrLost] if the task's context is already canceled or the
// worker no longer owns the task. After any other error it is safe to call Extend
// again.
func (t *Task) Extend(ctx context.Context) error {
	if t.Context().Err() != nil {
		return wrap("extend", t.queue.path, lost(context.Cause(t.lease.ctx)))
	}
	err := t.lease.extend(ctx)
	if rejected(err) {
		t.lease.lose(err)
	}
	return wrap("extend", t.queue.path, err)
}

// Ack cancels the task's context and deletes the task, so that it is never
// delivered again. Any ops are committed atomically with the deletion, so their
// effect on the tree happens exactly once. Ack waits as [Held.Unlock] does, so ctx
// may be canceled or be the task's own.
//
// It returns [ErrLost], and applies nothing, if the worker no longer owns the task.
// After any other error, including [cluster.ErrOutcomeUnknown], it is safe to call
// Ack again with the same ops.
func (t *Task) Ack(ctx context.Context, ops ...cluster.Op) error {
	all := append([]cluster.Op{cluster.Remove(t.queue.tasks.Child(t.key))}, ops...)
	return wrap("ack", t.queue.path, t.lease.release(ctx, "ack", all...))
}

// Nack cancels the task's context and makes the task available again after
// [QueueConfig.Backoff]. The delivery still counts toward [QueueConfig.Deliveries], and
// after the last one the task becomes a dead letter. Nack waits as [Task.Ack] does. It
// returns [ErrLost] if the worker no longer owns the task. After any other error it is
// safe to call Nack again.
func (t *Task) Nack(ctx context.Context) error { return t.Fail(ctx, nil) }

// Fail is like [Task.Nack], and records the first 1,024 bytes of the text of reason, unless
// that is nil, for [Task.Reason] and [DeadLetter.Reason]. If a limit leaves no room to record
// the failure, or the value exceeds 3 MiB, Fail only makes the task available again.
func (t *Task) Fail(ctx context.Context, reason error) error {
	if errors.Is(reason, context.Canceled) && errors.Is(context.Cause(t.lease.ctx), ErrLost) {
		reason = fmt.Errorf("the task was not finished or extended within its TTL of %v: %w", t.lease.ttl, reason)
	}
	ops := t.failure(reasonOf(reason))
	err := t.lease.release(ctx, "nack", ops...)
	refused := rejected(err) || errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrTooLarge) || errors.Is(err, cluster.ErrBusy)
	if len(ops) > 0 && refused && !errors.Is(err, ErrLost) {
		err = t.lease.release(ctx, "nack")
	}
	return wrap("nack", t.queue.path, err)
}

// failure returns the operations that record a failed delivery.
func (t *Task) failure(reason string) []cluster.Op {
	q, stored := t.queue, map[string]any{"value": t.value, "deliveries": t.deliveries}
	if last := cmp.Or(reason, t.reason); last != "" {
		stored["reason"] = last
	}
	switch {
	case !movable(t.value): // a later move, with the reason or from the delayed tasks, might not fit
	case t.deliveries >= q.deliveries:
		return move(t.key, t.deliveries, q.tasks, q.dead, stored)
	case q.backoff > 0:
		pause := q.maxBackoff
		if doublings := max(t.deliveries-1, 0); q.backoff <= pause>>doublings {
			pause = q.backoff << doublings
		}
		return move(t.key, t.deliveries, q.tasks, q.delayedUntil(time.Now().Add(pause)), stored)
	case reason != "":
		return []cluster.Op{cluster.Update(q.tasks.Child(t.key), map[string]any{"reason": reason})}
	}
	return nil
}

// DeadLetter is a task that has used up its deliveries.
type DeadLetter struct {
	// Key and Value are those of the task.
	Key   string
	Value tree.Value
	// Deliveries is how many times the task was delivered.
	Deliveries int
	// Reason is the last reason that [Task.Fail] recorded, if any.
	Reason string
}

// DeadLetters returns the dead letters, in the order in which their tasks were put. It performs a
// linearizable read, and blocks until that read completes or ctx is done.
func (q *Queue) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	now, err := q.node.Read(ctx)
	if err != nil {
		return nil, wrap("dead letters", q.path, err)
	}
	dead, _ := now.Get(q.dead)
	letters := make([]DeadLetter, 0, dead.Len())
	for key, item := range dead.Children() {
		task := taskOf(q, item)
		letters = append(letters, DeadLetter{key, task.value, task.Deliveries(), task.reason})
	}
	return letters, nil
}

// Requeue atomically moves the dead letter with the given key back into the queue, where it keeps its
// key and reason and gets all its deliveries again. It returns [cluster.ErrNotFound] if there is no such
// dead letter, so it is safe to call again after any error.
func (q *Queue) Requeue(ctx context.Context, key string) error {
	_, err := q.node.Transact(ctx, func(tx *cluster.Tx) error {
		letter, _ := tx.Get(q.dead.Child(key))
		return tx.Do(cluster.Remove(q.dead.Child(key)), cluster.Insert(q.tasks.Child(key), letter),
			cluster.Set(q.tasks.Child(key).Child("deliveries"), 0), cluster.DeleteWhenEmpty(q.tasks), cluster.DeleteWhenEmpty(q.path))
	})
	return wrap("requeue", q.path, err)
}
