package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// relocation is a request to move or copy an item. The node makes the write, because JSON does not show a client
// all that an item has besides its value.
type relocation struct {
	from, to tree.Path
	// move is false for a copy.
	move bool
}

// relocationRoute returns the route that moves an item, or that copies it.
func relocationRoute(move bool, id, summary, permission string) resource {
	return resource{http.MethodPost: {
		serve: func(h *handler, ctx context.Context, c *call) error { return h.relocate(ctx, c, move) }, who: callers,
		doc: openapi.OperationDoc{
			ID: id, Summary: summary, Permission: permission,
			Note:    "The request fails with wrong_kind if more than the value would have to be carried over, such as a TTL or a recipe.",
			Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"from": openapi.Ref("Path"), "to": openapi.Ref("Path")}, "from", "to")), Response: openapi.JSONNamed("WriteResult"),
			Repeat: openapi.Repetition{Text: "A repetition with the same key gets the first response. A request that the node refuses before it writes does not use up its key."},
		},
	}}
}

func (h *handler) relocate(ctx context.Context, c *call, move bool) error {
	r, err := c.readRelocation(ctx, move)
	if err != nil {
		return err
	}
	var result cluster.Result
	transaction, err := h.planRelocation(ctx, c, r)
	if err == nil {
		result, err = h.commit(ctx, c, transaction)
	} else if request := idempotency.FromContext(ctx); request != nil {
		// The plan of a repetition fails precisely because the first attempt was applied.
		first, lookupErr := h.node.Decide(idempotency.NewContext(ctx, request.Lookup()), cluster.Transaction{})
		if lookupErr == nil || errors.Is(lookupErr, idempotency.ErrReused) || c.mayRepeatAWrite(lookupErr) {
			result, err = first, lookupErr
		}
	}
	if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, api.WriteResult{Revision: result.Revision})
}

// readRelocation parses and authorizes the request.
func (c *call) readRelocation(ctx context.Context, move bool) (relocation, error) {
	body, err := c.readUnconditional(ctx, []string{"from", "to"})
	if err != nil {
		return relocation{}, err
	}
	from, fromErr := body.Path("from")
	to, toErr := body.Path("to")
	switch {
	case fromErr != nil || toErr != nil:
		err = requestparse.InField("body", cmp.Or(fromErr, toErr))
	case len(from) == 0 || len(to) == 0:
		err = requestparse.Invalid("the root can be neither the source nor the destination")
	case to.HasPrefix(from):
		err = requestparse.Invalid("the destination %v is at or inside the source %v", to, from)
	case move:
		err = c.require(Write, from)
	}
	return relocation{from, to, move}, cmp.Or(err, c.require(Read, from), c.require(Write, to))
}

// planRelocation returns the write for r, which fails if the source changes first.
func (h *handler) planRelocation(ctx context.Context, c *call, r relocation) (write cluster.Transaction, _ error) {
	t, err := h.read(ctx, options{linearizable: true})
	if err != nil {
		return write, err
	}
	// The errors below describe the new tree.
	if err := c.permit.Confirm(); err != nil {
		return write, err
	}
	item, exists := t.Get(r.from)
	if !exists {
		return write, &cluster.Error{Operation: "source", Path: r.from, Revision: t.Revision(), Err: cluster.ErrNotFound}
	}
	if _, taken := t.Get(r.to); taken {
		return write, &cluster.Error{Operation: "destination", Path: r.to, Revision: t.Revision(), Err: cluster.ErrExists}
	}
	// The write has the exact limit. This one keeps the node from building a value of any size.
	if item.Bytes() > MaxBodyBytes {
		return write, fmt.Errorf("%w: %v has %d bytes, which is more than one write can hold", cluster.ErrTooLarge, r.from, item.Bytes())
	}
	if err := c.memory.ReserveValue(ctx, int64(item.Bytes()), int64(item.Count())+1); err != nil {
		return write, err
	}
	write.If = []cluster.Condition{cluster.Unmodified(r.from, t.Revision())}
	write.Then = []cluster.Op{cluster.Insert(r.to, item.Value())}
	if r.move {
		write.Then = append(write.Then, nodehook.Open(h.node.Internals()).RemovePlain(r.from))
	}
	return write, h.checkRelocation(ctx, c, r, t, item)
}
