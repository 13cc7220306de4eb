package client

import (
	"context"
	"net/http"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Recipe returns the recipe at path with its state in detail. limit bounds the listed holders and waiters, and is
// capped at [api.MaxListed]. The error is [ErrNotFound] if nothing is stored at path, as for a free lock or an idle
// queue, and [ErrWrongKind] if path holds other data.
func (c *Client) Recipe(ctx context.Context, path tree.Path, limit int, options ...Option) (api.Recipe, error) {
	r := request{caller: "Recipe", method: http.MethodGet, path: "/v1/recipe"}.with(options).at(path)
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.Recipe](ctx, c, r, nil)
}

// Tasks returns one page of at most limit tasks of the queue at path. state is one of the states in package api, such
// as [api.TaskDead], or empty for all. after is [api.Tasks].Next of the previous page, or empty. limit is at least 1,
// and is capped at [api.MaxListed]. A page may be short, or even empty, although it is not the last.
func (c *Client) Tasks(ctx context.Context, path tree.Path, state, after string, limit int, options ...Option) (api.Tasks, error) {
	r := request{caller: "Tasks", method: http.MethodGet, path: "/v1/queue/tasks"}.with(options).at(path)
	r.set("state", state)
	r.set("after", after)
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.Tasks](ctx, c, r, nil)
}

// postRecipe sends a write to the recipe at path. It adds the path to body.
func postRecipe[T any](ctx context.Context, c *Client, route string, path tree.Path, body clause, options []Option) (T, error) {
	r := request{method: http.MethodPost, path: route, write: true}.with(options)
	r.checkPath(path)
	body["path"] = keys(path)
	return decode[T](ctx, c, r, body)
}

// BreakLock takes the lock, election or semaphore at path from the holder with the given fencing token, or from all
// its holders if token is 0. Their fenced writes fail from then on. The error is [ErrNotFound] if there is no such holder.
//
// With a token, BreakLock is safe to call again after any error. Without one, a second call breaks the next holder,
// unless both have the same [IdempotencyKey]. Like the other interventions, it needs write permission on path, adds a
// record to the audit trail, and fails with [ErrWrongKind] if path holds something else.
func (c *Client) BreakLock(ctx context.Context, path tree.Path, token uint64, options ...Option) (api.Intervention, error) {
	body := clause{}
	if token != 0 {
		body["token"] = token
	}
	return postRecipe[api.Intervention](ctx, c, api.LockRoot+"/break", path, body, options)
}

// RetryTask moves a dead letter back into the queue at path, or makes a delayed task available now. The error is
// [ErrNotFound] if the queue has neither with that key.
func (c *Client) RetryTask(ctx context.Context, path tree.Path, key string, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/retry", path, clause{"key": key}, options)
}

// RetryDeadLetters moves all dead letters back into the queue at path. It is not atomic: after an error, call it again.
func (c *Client) RetryDeadLetters(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/retry", path, clause{"all": true}, options)
}

// CancelTask deletes a task or a dead letter of the queue at path. The worker of a running task cannot acknowledge it.
// The error is [ErrNotFound] if the queue has nothing with that key.
func (c *Client) CancelTask(ctx context.Context, path tree.Path, key string, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/cancel", path, clause{"key": key}, options)
}

// PurgeQueue deletes the tasks of the queue at path that are in the state [api.TaskWaiting], [api.TaskDelayed] or
// [api.TaskDead] when the call begins. It is not atomic: after an error, call it again.
func (c *Client) PurgeQueue(ctx context.Context, path tree.Path, state string, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/purge", path, clause{"state": state}, options)
}

// PauseQueue stops the delivery of tasks from the queue at path. Running tasks continue, and puts are accepted.
func (c *Client) PauseQueue(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/pause", path, clause{}, options)
}

// ResumeQueue undoes [Client.PauseQueue]. It is no error if the queue is not paused.
func (c *Client) ResumeQueue(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/queue/resume", path, clause{}, options)
}

// PauseSchedule stops the schedule at path from starting firings. The error is [ErrNotFound] if it has never run.
func (c *Client) PauseSchedule(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/schedule/pause", path, clause{}, options)
}

// ResumeSchedule undoes [Client.PauseSchedule]. It is no error if the schedule is not paused.
func (c *Client) ResumeSchedule(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/schedule/resume", path, clause{}, options)
}

// RunSchedule requests one extra firing of the schedule at path, even if it is paused. It does not wait for the firing.
func (c *Client) RunSchedule(ctx context.Context, path tree.Path, options ...Option) (api.Intervention, error) {
	return postRecipe[api.Intervention](ctx, c, "/v1/schedule/run", path, clause{}, options)
}
