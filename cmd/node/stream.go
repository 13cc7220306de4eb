package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// streamIdleTimeout is the idle timeout of a stream: three of the node's 15 s keep-alive intervals.
// After that the connection is presumed dead, and the next address is tried.
const streamIdleTimeout = 45 * time.Second

// failoverProgress and failoverIdleTimeout replace the keep-alive interval and
// streamIdleTimeout when there are other addresses to try, so that a watch leaves a node
// that is frozen or partitioned from the client sooner.
const (
	failoverProgress    = 3 * time.Second
	failoverIdleTimeout = 10 * time.Second
)

// streamPause is the delay before reconnecting, short enough for interactive use.
const streamPause = 200 * time.Millisecond

// requireLeader is the parameter that ends a watch on a node without a leader.
const requireLeader = "require-leader"

// errIdleTimeout reports that a stream or transfer was aborted because it was idle for too long.
var errIdleTimeout = errors.New("timed out waiting for data from the node")

// watch yields the current result of query and then each new one. If a stream breaks, it resumes at
// the next address, and never yields an older or duplicate result. The sequence ends with one
// error: the cause of ctx, a node's rejection, or the failures of a full round of addresses. Nodes
// that only lack a leader are retried for the client's timeout, to outlast a slow election.
func (c *client) watch(ctx context.Context, query url.Values) iter.Seq2[apiResponse, error] {
	return func(yield func(apiResponse, error) bool) {
		at := &position{every: query.Get("every") == "true"}
		failed := &unreachableError{}
		giveUp := time.Now().Add(c.timeout)
		for n := 0; len(failed.attempts) < len(c.bases); n++ {
			brought, err := c.follow(ctx, c.bases[n%len(c.bases)], query, at, yield)
			switch {
			case err == nil:
				return
			case ctx.Err() != nil || isDefinitive(err):
				yield(apiResponse{}, cmp.Or(context.Cause(ctx), err))
				return
			case brought:
				failed.attempts, giveUp = nil, time.Now().Add(c.timeout)
			default:
				failed.attempts = append(failed.attempts, err)
			}
			if len(failed.attempts) == len(c.bases) && slices.ContainsFunc(failed.attempts, isLeaderless) && time.Now().Before(giveUp) {
				failed.attempts = nil
			}
			// Avoid a busy loop if streams keep breaking right after they open.
			_ = pause(ctx, streamPause)
		}
		yield(apiResponse{}, failed.mostInformative())
	}
}

// follow yields the new results of one stream and advances at. It reports whether any event
// arrived, and returns the stream's error, or nil if yield returned false.
func (c *client) follow(
	ctx context.Context, base string, query url.Values, at *position, yield func(apiResponse, error) bool,
) (brought bool, err error) {
	for event, err := range c.stream(ctx, base, query, at.since) {
		if err != nil {
			return brought, err
		}
		brought = true
		if at.advance(event) && !yield(event, nil) {
			break
		}
	}
	return brought, nil
}

// stream yields the events of one node, and finally the error that broke the stream. If since is
// not nil, it resumes after that revision, whose result the caller already has. The node must start
// the stream within the client's timeout, and returns an error if it cannot, for example because it
// has not reached since.
func (c *client) stream(ctx context.Context, base string, query url.Values, since *uint64) iter.Seq2[apiResponse, error] {
	return func(yield func(apiResponse, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		idleTimer := time.AfterFunc(c.timeout+responseGrace, func() { cancel(errIdleTimeout) })
		defer idleTimer.Stop()
		body, err := c.open(ctx, base, query, since)
		if err != nil {
			yield(apiResponse{}, err)
			return
		}
		defer body.Close()
		c.setStreaming(&base)
		defer c.setStreaming(nil)
		silence := streamIdleTimeout
		if query.Get("progress") == failoverProgress.String() {
			silence = failoverIdleTimeout
		}
		for event, err := range readEvents(&idleTimeoutReader{reader: body, timer: idleTimer, timeout: silence}) {
			if err != nil {
				err = &lostError{base: base, err: cmp.Or(context.Cause(ctx), err)}
			}
			if !yield(event, err) {
				return
			}
		}
	}
}

// open opens a stream at one node, which first waits to reach revision since, if not nil. The
// caller must close the body.
func (c *client) open(ctx context.Context, base string, query url.Values, since *uint64) (io.ReadCloser, error) {
	r := request{method: http.MethodGet, path: "/v1/watch", query: withTimeout(query, c.timeout)}
	if since != nil {
		r.header = http.Header{"Last-Event-Id": {strconv.FormatUint(*since, 10)}}
	}
	body, err := c.begin(ctx, base, r)
	if isUnknownParameter(err, requireLeader) {
		r.query.Del(requireLeader)
		return c.begin(ctx, base, r)
	}
	return body, err
}

// isLeaderless reports whether a node rejected a request because it has no leader.
func isLeaderless(err error) bool { return hasErrorCode(err, "no_leader") }

// isUnknownParameter reports whether a node of an older release rejected a request
// because of the named parameter. Newer nodes accept the parameter, and have no
// reason to quote it.
func isUnknownParameter(err error, name string) bool {
	return hasErrorCode(err, "invalid") && strings.Contains(err.Error(), strconv.Quote(name))
}

// begin sends r and returns the unread body of a successful response. The caller must close it.
func (c *client) begin(ctx context.Context, base string, r request) (io.ReadCloser, error) {
	response, err := c.send(ctx, base, r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxInputBytes))
	if err != nil {
		return nil, &lostError{base: base, err: err}
	}
	return nil, readProblem(base, r, response, body)
}

// setStreaming records the node whose stream is open, or nil.
func (c *client) setStreaming(base *string) {
	if c.streaming != nil {
		c.streaming.Store(base)
	}
}

// streamsFrom returns the node whose stream is open, or "". c.streaming must not be nil.
func (c *client) streamsFrom() string {
	if base := c.streaming.Load(); base != nil {
		return *base
	}
	return ""
}

// idleTimeoutReader implements an idle timeout: every read that returns data resets the timer.
type idleTimeoutReader struct {
	reader  io.Reader
	timer   *time.Timer
	timeout time.Duration
}

// Read implements io.Reader.
func (r *idleTimeoutReader) Read(p []byte) (int, error) {
	n, err := r.reader.Read(p)
	if n > 0 {
		r.timer.Reset(r.timeout)
	}
	return n, err
}
