package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// queue returns the queue at path after a linearizable read.
func (o Operator) queue(ctx context.Context, path tree.Path) (*Queue, error) {
	if _, err := o.node.Read(ctx); err != nil {
		return nil, err
	}
	return queueAt(o.node, path)
}

// PauseQueue is [Queue.Pause] for the queue at path. An unused path counts as an idle queue, but gets no room beyond
// a quota or the memory limit.
func (o Operator) PauseQueue(ctx context.Context, path tree.Path) error {
	q, err := o.queue(ctx, path)
	if err != nil {
		return wrap("pause", path, err)
	}
	ctx = audited(ctx, "queue.pause", path)
	if item, exists := o.node.Tree().Get(path); hasQueueAt(q.node, path) || exists && !onlyWorkers(q.node, path, item) {
		return q.Pause(ctx)
	}
	_, err = o.node.Apply(ctx, cluster.Set(q.paused, 1), cluster.DeleteWhenEmpty(path), cluster.Declare(q.recipe))
	return wrap("pause", path, err)
}

// ResumeQueue is [Queue.Resume] for the queue at path.
func (o Operator) ResumeQueue(ctx context.Context, path tree.Path) error {
	q, err := o.queue(ctx, path)
	if err != nil {
		return wrap("resume", path, err)
	}
	if item, _ := o.node.Tree().Get(path); !hasQueueAt(q.node, path) && onlyWorkers(q.node, path, item) {
		return nil // the write would declare the parent of other queues
	}
	return q.Resume(audited(ctx, "queue.resume", path))
}

// RetryTask moves a dead letter back into the queue at path, as [Queue.Requeue] does, or makes a delayed task available
// now. It returns [cluster.ErrNotFound] if the queue has neither with that key.
func (o Operator) RetryTask(ctx context.Context, path tree.Path, key string) error {
	return wrap("retry", path, o.changeTask(ctx, path, key, "queue.retry", revive, func(task storedTask) bool {
		return (task.state == TaskDead || task.bucket != "" || task.sequence != "" && withField(queuelayout.FieldDue)(task.item)) && task.item.Created() <= o.upTo
	}, "dead letter or delayed task"))
}

// CancelTask is like [Queue.Cancel] for the queue at path, but also deletes a dead letter.
func (o Operator) CancelTask(ctx context.Context, path tree.Path, key string) error {
	return wrap("cancel", path, o.changeTask(ctx, path, key, "queue.cancel", discard, anyTask, "task"))
}

// changeTask is Queue.changeTask for the queue at path and all its dead letters, with an audit record.
func (o Operator) changeTask(ctx context.Context, path tree.Path, key, action string, change taskChange, accept func(storedTask) bool, wanted string) error {
	q, err := o.queue(ctx, path)
	if err != nil {
		return err
	}
	stores, denied := q.letterStores(o.node.Tree(), o.access)
	if err = q.changeTask(audited(ctx, action, path, "key", key), key, change, stores, accept, wanted); errors.Is(err, cluster.ErrNotFound) {
		return cmp.Or(denied, err)
	}
	return err
}

// RetryDeadLetters moves the present dead letters back into the queue at path, and returns their number, also after an
// error. It leaves a letter whose key is that of a task in the queue. It works in bounded writes, so it is not atomic.
func (o Operator) RetryDeadLetters(ctx context.Context, path tree.Path) (int, error) {
	s := sweep{change: revive, state: TaskDead}
	err := o.sweep(ctx, audited(ctx, "queue.retry", path, "all", "true"), path, &s)
	return s.done, wrap("retry", path, err)
}

// PurgeQueue deletes the present tasks of the queue at path whose state is [TaskWaiting], [TaskDelayed] or [TaskDead], and
// returns their number, also after an error. It never deletes a running task. It works in bounded writes, so it is not atomic.
func (o Operator) PurgeQueue(ctx context.Context, path tree.Path, state TaskState) (int, error) {
	if state != TaskWaiting && state != TaskDelayed && state != TaskDead {
		return 0, wrap("purge", path, fmt.Errorf("%w: state is %.40q, must be waiting, delayed or dead", cluster.ErrInvalid, state))
	}
	s := sweep{change: discard, state: state}
	err := o.sweep(ctx, audited(ctx, "queue.purge", path, "state", string(state)), path, &s)
	return s.done, wrap("purge", path, err)
}

// sweep runs s on the queue at path. writing is ctx with the audit record.
func (o Operator) sweep(ctx, writing context.Context, path tree.Path, s *sweep) (err error) {
	if s.queue, err = o.queue(ctx, path); err != nil {
		return err
	}
	t, containers := o.node.Tree(), []tree.Path{path}
	if s.state == TaskDead {
		if s.stores, err = s.queue.letterStores(t, o.access); err != nil {
			return err
		}
	}
	s.upTo = min(o.upTo, t.Revision())
	if err = s.run(writing); s.done == 0 {
		return err
	} else if err != nil {
		return fmt.Errorf("stopped after %s; repeat the call for the rest: %w", counted(s.done, "task"), err)
	}
	for _, store := range s.stores {
		containers = append(containers, store.path)
	}
	s.queue.tidy(ctx, containers...)
	return nil
}
