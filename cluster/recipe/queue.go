package recipe

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// DefaultDeliveries is the default for [QueueConfig.Deliveries].
const DefaultDeliveries = 10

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
	// task's key as {"value": ..., "deliveries": n}. The default is the child
	// "dead" of the queue's path.
	DeadLetters tree.Path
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
	ttl                time.Duration
	deliveries         int64
	// changes is the query that Take watches: the keys under tasks and taken.
	changes tree.Query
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
	if err != nil {
		return nil, wrap("new queue", path, err)
	}
	keys := map[string]any{"tasks": childKeys, "taken": childKeys}
	q := &Queue{
		node: node, path: slices.Clone(path), ttl: ttl,
		tasks: path.Child("tasks"), taken: path.Child("taken"), dead: path.Child("dead"),
		deliveries: DefaultDeliveries, changes: shape(keys).At(path),
	}
	if cfg.Deliveries > 0 {
		q.deliveries = int64(cfg.Deliveries)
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
	task := map[string]any{"value": value, "deliveries": 0}
	all := slices.Concat([]cluster.Op{cluster.Create(q.tasks, task)}, ops, deleteWhenEmpty(q.tasks, q.path))
	result, err := q.node.Apply(ctx, all...)
	return result.Value(0).Str(), wrap("put", q.path, err)
}

// Take blocks until it has claimed an available task or ctx is done. It keeps
// waiting while the cluster has no leader. Finish the task with [Task.Ack] or
// [Task.Nack] within the queue's TTL.
//
// When Take finds a task that has used up its deliveries, it moves that task to the
// dead letters and continues. If a limit leaves no room for the dead letter, Take skips
// the task, and returns [cluster.ErrQuota] only if no other task is available.
func (q *Queue) Take(ctx context.Context) (*Task, error) {
	for {
		task, err := q.takeAny(ctx)
		if shouldRetry(ctx, q.ttl, &err) {
			continue
		}
		if task != nil || err != nil {
			return task, wrap("take", q.path, err)
		}
		// Without values the watch is small however long the queue is, so the node does not refuse it.
		for _, err := range q.node.Watch(ctx, q.changes, cluster.OnlyChanges()) {
			if shouldRetry(ctx, q.ttl, &err) {
				break
			}
			if err != nil {
				return nil, wrap("take", q.path, err)
			}
			if len(q.free(1, false)) > 0 {
				break
			}
		}
	}
}

// spread is how many tasks a worker chooses from after losing a race, so that the losers do not all
// contend for the same task again.
const spread = 16

// takeAny claims an available task. It returns nil if there is none.
func (q *Queue) takeAny(ctx context.Context) (*Task, error) {
	var deadFull error // why the dead letters take no more tasks
	for among := 1; ; among = spread {
		free := q.free(among, deadFull != nil)
		if len(free) == 0 {
			return nil, deadFull
		}
		item := free[rand.IntN(len(free))]
		switch task, err := q.take(ctx, item); {
		case errors.Is(err, cluster.ErrQuota) && q.exhausted(item):
			deadFull = err
		case task != nil || err != nil && !rejected(err):
			return task, err
		}
	}
}

// exhausted reports whether a task has used up its deliveries.
func (q *Queue) exhausted(task tree.Item) bool {
	deliveries, _ := task.Child("deliveries")
	return deliveries.Value().Int() >= q.deliveries
}

// free returns the first unclaimed tasks in the local tree, up to limit.
func (q *Queue) free(limit int, skipExhausted bool) (free []tree.Item) {
	now := q.node.Tree()
	tasks, _ := now.Get(q.tasks)
	taken, _ := now.Get(q.taken)
	for key, task := range tasks.Children() {
		if _, has := taken.Child(key); !has && (!skipExhausted || !q.exhausted(task)) {
			free = append(free, task)
		}
		if len(free) == limit {
			break
		}
	}
	return free
}

// take claims a task. If the task has used up its deliveries, take moves it to the dead letters and
// returns nil.
func (q *Queue) take(ctx context.Context, item tree.Item) (*Task, error) {
	task := taskOf(q, item)
	counter := q.tasks.Child(task.key).Child("deliveries")
	// Every claim increments the counter, so an unchanged counter means no claim in between.
	same := cluster.Equals(counter, task.deliveries)
	if q.exhausted(item) {
		_, err := q.node.Apply(ctx, cluster.Insert(q.dead.Child(task.key), item.Value()),
			cluster.Remove(q.tasks.Child(task.key)).If(same))
		return nil, err
	}
	var err error
	task.lease, err = acquireLease(ctx, q.node, q.taken.Child(task.key), true, q.ttl,
		cluster.Add(counter, 1).If(same), cluster.DeleteWhenEmpty(q.taken))
	if err != nil {
		return nil, err
	}
	task.lease.skipRefresh() // a hung worker must lose the task
	task.deliveries++
	return task, nil
}
