package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster/web/api"
)

// send sends r, and waits for the response headers. A read goes in a batch if others begin at the same moment. The error
// is a *dialError if no part of the request left this process, and otherwise a *lostError.
func (c *Client) send(ctx context.Context, base string, r request, budget time.Duration) (*http.Response, error) {
	if c.batches == nil || !r.isBatchableRead() || ctx.Err() != nil {
		return c.sendAlone(ctx, base, r, budget)
	}
	key := laneKey{base: base, token: c.token, linearizable: r.query.Get("read") == "linearizable"}
	l, shared := c.batches.enter(key)
	defer c.batches.leave(key, l)
	if shared {
		began := time.Now()
		response, err := c.readInBatch(ctx, key, l, &r, budget)
		if err != errAlone {
			return response, err
		}
		budget -= time.Since(began)
	}
	return c.sendAlone(ctx, base, r, budget)
}

// readInBatch is like send, but returns errAlone instead of making a request for r alone.
func (c *Client) readInBatch(ctx context.Context, key laneKey, l *lane, r *request, budget time.Duration) (*http.Response, error) {
	call, err := c.share(ctx, key, l, r.encodeCall(timeoutParameter(budget)), func(b *batch) { c.sendReads(key, l, b) })
	if err != nil {
		return nil, err
	}
	if call.err == nil && call.response.StatusCode == http.StatusRequestEntityTooLarge {
		c.batches.suspend(key.laneKind) // or each read of a large item would take two requests
		return nil, errAlone
	}
	return call.response, call.err
}

// sendReads sends b, and gives each of its calls a result.
func (c *Client) sendReads(key laneKey, l *lane, b *batch) {
	r := request{method: http.MethodPost, path: api.BatchRoute, body: append(b.body, "]}"...), hedged: true}
	awaits := slices.Repeat([]bool{true}, len(b.calls))
	response, err := c.openOnce(b.ctx, key.base, r, api.DefaultTimeout)
	if err == nil {
		err = c.receive(l, b, response, awaits, func(result batchResult) bool {
			call := b.calls[result.index]
			call.body.text = result.body
			call.body.Reset(result.body)
			call.response = &http.Response{StatusCode: result.status, Header: response.Header, Body: &call.body}
			return true
		})
	}
	if err == nil {
		return
	}
	if b.ctx.Err() == nil && !errors.Is(err, ErrNotSent) {
		c.batches.suspend(key.laneKind)
		err = errAlone
	}
	var failed []*batchedCall
	for i, call := range b.calls {
		if awaits[i] {
			call.err, failed = err, append(failed, call)
		}
	}
	c.wake(l, b, failed)
}
