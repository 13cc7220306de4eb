package client

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
)

const (
	// writeRetries is how often a write whose response was lost is repeated, at all addresses. The pause
	// before each repetition grows by retryDelay.
	writeRetries, retryDelay = 4, 200 * time.Millisecond
	// keylessPeriod is how long writes have no key after a cluster has rejected one for its feature level.
	keylessPeriod = time.Minute
)

// write sends a write with an idempotency key, and repeats it if the response is lost.
//
// A repetition has api.RetryParameter. A node of an earlier release, which has ignored the key, rejects
// that parameter. Any other node fails the repetition if the key may have been ignored or discarded.
func (c *Client) write(ctx context.Context, r request, deadline time.Time) attempt {
	c.route.mu.Lock()
	since, generate := c.route.revision, r.key == "" && time.Since(c.route.keyless) >= keylessPeriod
	c.route.mu.Unlock()
	if generate {
		r.key = rand.Text()
	}
	send := func(base string) ([]byte, error) { return c.callNode(ctx, base, r, time.Until(deadline)) }
	first := c.sendOnce(ctx, send)
	if generate && errors.Is(first.err, ErrLevel) && strings.Contains(first.err.Error(), api.KeyHeader) {
		c.route.mu.Lock()
		c.route.keyless, r.key = time.Now(), ""
		c.route.mu.Unlock()
		return c.sendOnce(ctx, send)
	}
	// A node's own ErrOutcomeUnknown names a write, which would not be the only one after a repetition.
	if r.key == "" || !errors.Is(first.err, ErrResponseLost) {
		return first
	}
	r.set(api.RetryParameter, strconv.FormatUint(since, 10))
	for n := range time.Duration(writeRetries) {
		if time.Until(deadline) <= n*retryDelay || !pause(ctx, n*retryDelay) {
			break
		}
		again := c.hedge(ctx, r, deadline, hedgeDelay)
		// Only these results are certainly those that are stored under the key.
		switch code, _ := errors.AsType[api.Code](again.err); {
		case again.err == nil, code == api.CodeNotFound, code == api.CodeExists, code == api.CodeConflict, code == api.CodeWrongKind:
			return again
		case IsDefinitive(again.err), code == api.CodeLevel, code == api.CodeQuota:
			return first
		}
	}
	return first
}

// pause waits for d, and returns false if ctx is done.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
