package recipe

import (
	"context"
	"time"

	"example.com/gstate/tree"
)

// Detach cancels the task's context without ending the delivery, which lasts until its TTL passes. Use it after
// handing [Task.Key] and [Task.Token] to a worker in another process; see [Queue.Attach].
func (t *Task) Detach() { t.lease.stopRefresh() }

// Attach returns the delivery with the given key and token, which may have been taken on another node, so that the caller
// can extend or finish it. If the delivery has ended, those calls return [ErrLost]. The task's context says nothing about
// the lease until [Task.Extend] has succeeded. Finish the task, or call [Task.Detach].
//
// Unless the local tree shows the delivery, Attach blocks for a linearizable read. It returns [cluster.ErrWrongKind] if the
// queue's path has another use.
func (q *Queue) Attach(ctx context.Context, key string, token uint64) (*Task, error) {
	t := q.node.Tree()
	o, found := q.find(t, key)
	err := q.taken.Child(key).Validate()
	if err == nil && (!found || q.claimOf(t, o).Created() != token) {
		t, err = q.node.Read(ctx)
	}
	if err == nil {
		err = checkPath(ctx, q.node, q.recipe, t)
	}
	if err != nil {
		return nil, wrap("attach", q.path, err)
	}
	if o, found = q.find(t, key); !found || !q.claimOf(t, o).Exists() {
		o.sequence = "" // the token must not match the claim of another task of the sequence
	}
	task := taskOf(q, o.item)
	task.key, task.sequence = key, o.sequence
	task.lease = newLease(ctx, q.node, q.recipe, q.claimPath(key, o.sequence), q.ttl, time.Now(), token)
	task.lease.skipRefresh()
	return task, nil
}

// Path returns the path of this delivery's claim in the tree, as [Held.Path] does for a lock. The caller must not modify it.
func (t *Task) Path() tree.Path { return t.lease.path }
