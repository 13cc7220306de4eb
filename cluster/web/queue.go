package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
)

// The queue routes keep no state in the node, so each request of a worker may go to another one. The cluster does
// not store the configuration of a queue, so each request has the part that it needs.

// queueFields names the fields of that configuration, except for "ttl". All requests of a worker accept all of them.
var queueFields = []string{"max_deliveries", "dead_letters", "backoff", "max_backoff"}

// openQueue returns the queue that a body describes, or the first error in the body.
func (h *handler) openQueue(c *call, b *requestparse.RecipeBody) (*recipe.Queue, error) {
	cfg := recipe.QueueConfig{
		TTL: b.Duration("ttl"), Deliveries: b.Count("max_deliveries"), DeadLetters: b.ItemPath("dead_letters"),
		Backoff: b.Duration("backoff"), MaxBackoff: b.Duration("max_backoff"),
	}
	b.Expect(cfg.MaxBackoff >= cfg.Backoff, "max_backoff", "at least backoff")
	err := cmp.Or(b.Err, c.require(Read, b.Recipe))
	if err == nil && cfg.DeadLetters != nil {
		err = c.require(Write, cfg.DeadLetters)
	}
	if err != nil {
		return nil, err
	}
	return recipe.NewQueue(h.node, b.Recipe, cfg)
}

// queueRevision returns the local revision.
func (h *handler) queueRevision() uint64 { return h.node.Tree().Revision() }

func (h *handler) putTask(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, []string{"value"}, "delay", "at", "unique", "unique_while_waiting", "sequence")
	if err != nil {
		return err
	}
	at, err := time.Parse(time.RFC3339, b.Text("at"))
	b.Expect(err == nil, "at", `a time such as "2030-01-31T08:00:00Z"`)
	value, options := b.Parsed("value"), recipe.PutOptions{At: at, Delay: b.Duration("delay"), Unique: b.Text("unique")}
	options.UniqueWhileWaiting, options.Sequence = b.Flag("unique_while_waiting"), b.Text("sequence")
	q, err := h.openQueue(c, b)
	if err != nil {
		return err
	}
	// Queue.PutWith may try a second write at a limit, which a repetition with the same key would not find.
	ops, err := q.PutOps(value, options)
	if err != nil {
		return err
	}
	err = c.permit.CatchUp(ctx)
	if err != nil {
		return err
	}
	result, err := h.node.Decide(ctx, c.protectLeaves(cluster.Transaction{Then: ops}))
	if err != nil {
		return c.rights.Redact(err)
	}
	put := api.TaskPut{Revision: result.Revision}
	for _, value := range result.Values() {
		put.Key = cmp.Or(put.Key, value.Str())
	}
	return respond(c.w, http.StatusOK, put)
}

// takeTask waits for a task. It ignores an idempotency key: the task of a lost response is delivered again after its TTL.
func (h *handler) takeTask(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, nil, append([]string{"ttl", "wait"}, queueFields...)...)
	if err != nil {
		return err
	}
	wait := c.timeout
	if b.Has("wait") {
		wait = b.Duration("wait")
		b.Expect(wait <= MaxTimeout, "wait", `a duration from "0s" to "1m"`)
	}
	q, err := h.openQueue(c, b)
	if err != nil {
		return err
	}
	c.memory.ReleaseBody()
	c.memory.Stream()
	refused, end := h.beginWait(ctx, wait > 0)
	defer end()
	if refused {
		wait = 0
	}
	// The node claims for many workers in one write, which must have nothing of this request but its author.
	taking, cancel := context.WithTimeout(context.Background(), wait+c.timeout)
	defer cancel()
	defer context.AfterFunc(c.r.Context(), cancel)()
	if name := author.Of(ctx); name != "" {
		taking = author.With(taking, name)
	}
	task, err := q.Poll(taking, wait)
	if err == nil && task == nil {
		err = c.permit.Confirm()
	}
	if err != nil {
		return c.rights.Redact(err)
	} else if task == nil && refused {
		return errDescriptors
	} else if task == nil {
		return respond(c.w, http.StatusOK, api.TaskTaken{Revision: h.queueRevision()})
	}
	defer task.Detach()
	err = c.deliver(task)
	if err != nil {
		_ = task.Release(taking) // otherwise the claim expires
	}
	return err
}

// deliver sends a task, unless the caller has disconnected or lost its permission while it waited. The node has
// applied the claim, so it need not catch up for that.
func (c *call) deliver(task *recipe.Task) error {
	if err := context.Cause(c.r.Context()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), c.timeout)
	defer cancel()
	if err := c.memory.Buffer(ctx, eventframe.BuiltMemory*int64(task.Value().Size().Items)); err != nil {
		return err
	}
	if err := c.permit.Confirm(); err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(task.Token()).Text(`,"task":{"key":`).Quoted(task.Key()).Text(`,"token":`).Number(task.Token())
		j.Text(`,"entry":`).Quoted(task.Path().String()).Text(`,"value":`).Value(task.Value()).Text(`,"deliveries":`).Number(uint64(task.Deliveries()))
		if task.Reason() != "" {
			j.Text(`,"reason":`).Quoted(task.Reason())
		}
		j.Text("}}")
	})
}

// readDelivery reads a body that names a delivery.
func (c *call) readDelivery(ctx context.Context, optional ...string) (*requestparse.RecipeBody, error) {
	return c.readRecipeBody(ctx, []string{"key", "token"}, slices.Concat([]string{"ttl"}, queueFields, optional)...)
}

// changeDelivery applies change to the delivery that a body names.
func (h *handler) changeDelivery(ctx context.Context, c *call, b *requestparse.RecipeBody, change func(*recipe.Task) error) error {
	key, token := b.Text("key"), b.Token()
	q, err := h.openQueue(c, b)
	if err != nil {
		return err
	}
	task, err := q.Attach(ctx, key, token)
	if err == nil {
		defer task.Detach()
		err = cmp.Or(c.permit.CatchUp(ctx), c.permit.Confirm()) // Attach can wait for this node to catch up
	}
	if err == nil {
		err = change(task)
	}
	if errors.Is(err, recipe.ErrLost) {
		return fmt.Errorf("%w: token %d does not own task %q: the delivery has expired, was finished or was canceled", cluster.ErrNotFound, token, key)
	} else if err != nil {
		return c.rights.Redact(err)
	}
	return respond(c.w, http.StatusOK, api.WriteResult{Revision: h.queueRevision()})
}

// extendTask uses no idempotency key, with which a repeated request would not restart the lease.
func (h *handler) extendTask(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, []string{"key", "token", "ttl"}, queueFields...)
	if err != nil {
		return err
	}
	return h.changeDelivery(ctx, c, b, func(task *recipe.Task) error { return task.Extend(idempotency.NewContext(ctx, nil)) })
}

func (h *handler) ackTask(ctx context.Context, c *call) error {
	b, err := c.readDelivery(ctx, "then")
	if err != nil {
		return err
	}
	var effects cluster.Transaction
	if b.Has("then") {
		b.Note(requestparse.ReadClauses(requestparse.NewBodyReader(b.Fields["then"]), "operation", requestparse.OperationForms, nil, &effects.Then))
	}
	reads, writes := effects.Access()
	if err := cmp.Or(b.Err, c.require(Write, writes...), c.require(Read, reads...), c.requireDeclare(effects)); err != nil {
		return err
	}
	effects = c.protectLeaves(effects)
	return h.changeDelivery(ctx, c, b, func(task *recipe.Task) error { return task.Ack(ctx, effects.Then...) })
}

func (h *handler) failTask(ctx context.Context, c *call) error {
	b, err := c.readDelivery(ctx, "reason", "give_up", "postpone")
	if err != nil {
		return err
	}
	var reason error
	if text := b.Text("reason"); text != "" {
		reason = errors.New(text)
	}
	giveUp, delay := b.Flag("give_up"), b.Duration("postpone")
	if b.Has("postpone") && (giveUp || reason != nil) {
		b.Note(requestparse.Invalid(`"postpone" conflicts with "give_up" and "reason"`))
	}
	return h.changeDelivery(ctx, c, b, func(task *recipe.Task) error {
		switch {
		case giveUp:
			return task.GiveUp(ctx, reason)
		case b.Has("postpone"):
			return task.Postpone(ctx, delay)
		}
		return task.Fail(ctx, reason)
	})
}
