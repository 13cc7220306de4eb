package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// QueueConfig configures a [Queue]. Its fields mean the same as those of recipe.QueueConfig, and all workers of a queue
// should agree on them. A zero field takes its default.
type QueueConfig struct {
	// TTL is how long a worker owns a task, at least 1 s. The default is 15 s.
	TTL time.Duration
	// Deliveries is how often a task is delivered before it becomes a dead letter. The default is 10.
	Deliveries int
	// DeadLetters is the path of the dead letters. The default is within the queue.
	DeadLetters tree.Path
	// Backoff is the wait after the first failure, which doubles up to MaxBackoff. The defaults are no wait and 1 hour.
	Backoff, MaxBackoff time.Duration
}

// Queue puts and takes the tasks of the same queue as a recipe.Queue at its path, with at-least-once delivery. It is safe
// for concurrent use. Its methods need write permission on the path. Those that take a delivery return [ErrNotFound] if
// the worker no longer owns the task.
type Queue struct {
	client *Client
	path   tree.Path
	cfg    QueueConfig
}

// Queue returns the queue at path. It does not contact the cluster; the calls report invalid arguments.
func (c *Client) Queue(path tree.Path, cfg QueueConfig) *Queue {
	cfg.DeadLetters = slices.Clone(cfg.DeadLetters)
	return &Queue{c, slices.Clone(path), cfg}
}

// PutOptions are the options of [Queue.Put]. The zero value puts a task that is available at once.
type PutOptions struct {
	// At delays the task until that time. Delay delays it from At, or else from now.
	At    time.Time
	Delay time.Duration
	// Unique, unless it is empty, drops the put if a pending task was put with the same string.
	Unique string
	// UniqueWhileWaiting frees Unique when the task is first delivered.
	UniqueWhileWaiting bool
	// Sequence, unless it is empty, makes the task wait until all earlier tasks with the same string have ended.
	Sequence string
}

// Put appends a task and returns its key, which is empty if the task was dropped as a duplicate.
func (q *Queue) Put(ctx context.Context, task any, put PutOptions, options ...Option) (key string, err error) {
	body := clause{"value": value{task}, "delay": put.Delay.String(), "unique": put.Unique}
	if !put.At.IsZero() {
		body["at"] = put.At
	}
	if put.UniqueWhileWaiting {
		body["unique_while_waiting"] = true
	}
	if put.Sequence != "" {
		body["sequence"] = put.Sequence
	}
	result, err := postRecipe[api.TaskPut](ctx, q.client, "/v1/queue/put", q.path, body, options)
	return result.Key, err
}

// configured adds the configuration to a body.
func (q *Queue) configured(body clause) clause {
	body["ttl"], body["backoff"] = q.cfg.TTL.String(), q.cfg.Backoff.String()
	if q.cfg.MaxBackoff != 0 {
		body["max_backoff"] = q.cfg.MaxBackoff.String()
	}
	if q.cfg.Deliveries != 0 {
		body["max_deliveries"] = q.cfg.Deliveries
	}
	if len(q.cfg.DeadLetters) > 0 {
		body["dead_letters"] = keys(q.cfg.DeadLetters)
	}
	return body
}

// Take blocks until it owns a task, ctx is done or a request fails. Finish or extend the task within the TTL. After an
// error it is safe to call Take again. A task whose response was lost is delivered again after the TTL.
// While the node lacks the file descriptors to let a request wait, Take polls about once a second.
func (q *Queue) Take(ctx context.Context, options ...Option) (api.Delivery, error) {
	wait := q.client.timeout / 2
	// A repeated request must not go to a second node while the first one waits, or both would claim a task.
	options = append(slices.Clip(options), func(r *request) { r.hold = wait })
	for {
		taken, err := postRecipe[api.TaskTaken](ctx, q.client, "/v1/queue/take", q.path, q.configured(clause{"wait": wait.String()}), options)
		switch {
		case lacksDescriptors(err):
			if !ctxutil.Sleep(ctx, pollDelay()) {
				return api.Delivery{}, fmt.Errorf("%w: %w", err, context.Cause(ctx))
			}
		case err != nil:
			return api.Delivery{}, err
		case taken.Task != nil:
			return *taken.Task, nil
		}
	}
}

func (q *Queue) change(ctx context.Context, route string, d api.Delivery, body clause, options []Option) error {
	body["key"], body["token"] = d.Key, d.Token
	_, err := postRecipe[api.WriteResult](ctx, q.client, "/v1/queue/"+route, q.path, q.configured(body), options)
	return err
}

// Extend restarts the task's TTL.
func (q *Queue) Extend(ctx context.Context, d api.Delivery, options ...Option) error {
	return q.change(ctx, "extend", d, clause{}, append([]Option{Idempotent()}, options...))
}

// Ack deletes the task. The operations in then, which may be nil, are part of the same write, so they happen exactly once.
func (q *Queue) Ack(ctx context.Context, d api.Delivery, then []Op, options ...Option) error {
	return q.change(ctx, "ack", d, clause{"then": append([]Op{}, then...)}, options)
}

// Fail records the first 1,024 bytes of reason, and makes the task available again after the backoff. After its last
// delivery, the task becomes a dead letter.
func (q *Queue) Fail(ctx context.Context, d api.Delivery, reason string, options ...Option) error {
	return q.change(ctx, "fail", d, clause{"reason": reason}, options)
}

// GiveUp is like [Queue.Fail], but makes the task a dead letter however many deliveries it has left.
func (q *Queue) GiveUp(ctx context.Context, d api.Delivery, reason string, options ...Option) error {
	return q.change(ctx, "fail", d, clause{"reason": reason, "give_up": true}, options)
}

// Postpone makes the task available again after delay, which may be 0. The delivery does not count.
func (q *Queue) Postpone(ctx context.Context, d api.Delivery, delay time.Duration, options ...Option) error {
	return q.change(ctx, "fail", d, clause{"postpone": max(delay, 0).String()}, options)
}
