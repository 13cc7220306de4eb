package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/ctxutil"
)

const (
	// retryJitter spreads out the requests that were rejected together.
	retryJitter = 100 * time.Millisecond
	// minRetryBudget is the time that must remain after a wait. With less, a write would probably time out
	// with an unknown outcome.
	minRetryBudget = 250 * time.Millisecond
)

// jittered returns a random duration within a quarter of d, so that clients that have failed together do not retry together.
func jittered(d time.Duration) time.Duration { return d - d/4 + rand.N(d/2+1) }

// open sends r and returns a successful response, whose body the caller must close. It repeats a request
// that a rate limit has rejected, for as long as budget allows the required wait.
func (c *Client) open(ctx context.Context, base string, r request, budget time.Duration) (*http.Response, error) {
	for deadline := time.Now().Add(budget); ; budget = time.Until(deadline) {
		response, err := withToken(c, func(c *Client) (*http.Response, error) { return c.openRoute(ctx, base, r, budget) })
		wait := retryAfter(err)
		if wait == 0 || r.file != nil {
			return response, err
		}
		left := time.Until(deadline)
		if end, ok := ctx.Deadline(); ok {
			left = min(left, time.Until(end))
		}
		if wait+retryJitter+minRetryBudget > left {
			return nil, err
		}
		if !ctxutil.Sleep(ctx, wait+rand.N(retryJitter)) {
			return nil, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// retryAfter returns how long a rate limit requires the client to wait after err, or 0.
func retryAfter(err error) time.Duration {
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeBusy && p.RetryAfter > 0 {
		return time.Duration(min(p.RetryAfter, math.MaxInt32)) * time.Second
	}
	return 0
}

// proxyLimit converts a proxy's response with status 429 into the error for a node's rate limit.
func proxyLimit(base string, response *http.Response) error {
	text := response.Header.Get("Retry-After")
	seconds, _ := strconv.Atoi(text) // without a valid header, the request is not repeated
	if at, err := http.ParseTime(text); err == nil {
		seconds = int(min(max(time.Until(at)/time.Second, 0)+1, math.MaxInt32))
	}
	return &api.Problem{Status: response.StatusCode, Code: api.CodeBusy, RetryAfter: seconds, Detail: fmt.Sprintf("a proxy at %s returned %s", base, response.Status)}
}
