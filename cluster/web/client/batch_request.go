package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/web/api"
)

// errAlone reports that a call has had no effect in its batch, and needs a request of its own.
var errAlone = errors.New("the call needs a request of its own")

// batch is one request to api.BatchRoute. The batcher's mutex guards body and calls while the batch is open.
type batch struct {
	// body lacks its closing brackets.
	body  []byte
	calls []*batchedCall
	// awaited counts the calls that have no result and still have a caller. The request ends when the last caller gives up.
	awaited atomic.Int32
	ctx     context.Context
	cancel  context.CancelFunc
}

// batchedCall is a call in a batch.
type batchedCall struct {
	// settled is set by the delivery of the result or by a caller that gives up, whichever comes first.
	settled atomic.Bool
	// done is closed when response or err is set.
	done     chan struct{}
	response http.Response
	body     batchedBody
	err      error
}

// batchedBody is the body of a call's response. Most readers take text instead of copying it.
type batchedBody struct {
	bytes.Reader
	text []byte
}

// Close implements io.Closer.
func (*batchedBody) Close() error { return nil }

// newBatch returns a batch whose calls will have about size bytes.
func newBatch(size int) *batch {
	b := &batch{body: append(make([]byte, 0, min(size+size/8, api.MaxBatchBytes)), `{"calls":[`...)}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

func (b *batch) add(encoded []byte) *batchedCall {
	if len(b.calls) > 0 {
		b.body = append(b.body, ',')
	}
	call := &batchedCall{done: make(chan struct{})}
	b.body, b.calls = append(b.body, encoded...), append(b.calls, call)
	b.awaited.Add(1)
	return call
}

// send sends r, in a batch if other calls begin at the same moment, and waits for the response headers. The error
// is a *dialError if no part of the request left this process, and otherwise a *lostError.
func (c *Client) send(ctx context.Context, base string, r request, budget time.Duration) (*http.Response, error) {
	if c.batches == nil || !r.isBatchable() || ctx.Err() != nil {
		return c.sendAlone(ctx, base, r, budget)
	}
	key := laneKey{base: base, token: c.token, write: r.write, linearizable: r.query.Get("read") == "linearizable"}
	l, shared := c.batches.enter(key)
	defer c.batches.leave(key, l)
	if shared {
		began := time.Now()
		response, err := c.sendBatched(ctx, key, l, &r, budget)
		if err != errAlone {
			return response, err
		}
		budget -= time.Since(began)
	}
	return c.sendAlone(ctx, base, r, budget)
}

// sendBatched is like send, but returns errAlone instead of making a request for r alone.
func (c *Client) sendBatched(ctx context.Context, key laneKey, l *lane, r *request, budget time.Duration) (*http.Response, error) {
	encoded, err := json.Marshal(api.BatchCall{
		Method: r.method, URL: r.url("", budget), IdempotencyKey: r.key, IfMatch: r.header.Get("If-Match"), Body: string(r.body),
	})
	if err != nil || len(encoded) > maxBatchedBytes {
		return nil, errAlone
	}
	b, call, opened := c.batches.join(key, l, encoded)
	if opened && len(b.calls) == 1 {
		b.cancel()
		return nil, errAlone
	}
	if opened {
		go c.exchange(key, l, b)
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		if call.settled.CompareAndSwap(false, true) {
			if b.awaited.Add(-1) == 0 {
				b.cancel()
			}
			return nil, &lostError{base: key.base, write: r.write, err: context.Cause(ctx)}
		}
		<-call.done
	}
	if call.err != nil {
		return nil, call.err
	}
	c.batches.countWaking(l, -1)
	if !r.write && call.response.StatusCode == http.StatusRequestEntityTooLarge {
		c.batches.suspend(key) // or each read of a large item would take two requests
		return nil, errAlone
	}
	return &call.response, nil
}

// exchange sends b, and gives each of its calls a result.
func (c *Client) exchange(key laneKey, l *lane, b *batch) {
	defer b.cancel()
	r := request{method: http.MethodPost, path: api.BatchRoute, body: append(b.body, "]}"...), write: key.write, hedged: !key.write}
	if key.write {
		r.header = http.Header{api.RequireKeyHeader: {"true"}}
	}
	response, err := c.openOnce(b.ctx, key.base, r, api.DefaultTimeout)
	if err == nil {
		err = b.receive(response, func(n int) { c.batches.countWaking(l, n) })
		response.Body.Close()
		if err == nil {
			return
		}
		err = &lostError{base: key.base, write: key.write, err: err}
	}
	if b.ctx.Err() == nil && !errors.Is(err, ErrNotSent) {
		c.batches.suspend(key)
		if !errors.Is(err, ErrOutcomeUnknown) {
			err = errAlone
		}
	}
	for _, call := range b.calls {
		if b.settle(call) {
			call.err = err
			close(call.done)
		}
	}
}

// settle reports whether call still awaits its result, which the caller must then deliver.
func (b *batch) settle(call *batchedCall) bool {
	awaited := call.settled.CompareAndSwap(false, true)
	if awaited {
		b.awaited.Add(-1)
	}
	return awaited
}

var errNotBatchResults = errors.New("the response to a batch is incomplete or not that of a gstate node")

// receive delivers the results in response as they arrive, and passes their number to waking before it wakes
// their callers. It returns nil only if every call that still has a caller has had a result.
func (b *batch) receive(response *http.Response, waking func(n int)) error {
	ready := make([]*batchedCall, 0, len(b.calls))
	deliver := func() {
		// A settled call can no longer give up, so nothing may block from here on.
		ready = slices.DeleteFunc(ready, func(call *batchedCall) bool { return !b.settle(call) })
		waking(len(ready))
		for _, call := range ready {
			close(call.done)
		}
		ready = ready[:0]
	}
	defer deliver()
	lines := bufio.NewReaderSize(io.LimitReader(response.Body, maxProblemBytes), int(min(max(response.ContentLength, 2<<10), 32<<10)))
	line, err := lines.ReadBytes('\n')
	if err != nil || string(line) != "{\"results\":[\n" {
		return errors.Join(errNotBatchResults, err)
	}
	var seen [api.MaxBatchCalls]bool
	for left := len(b.calls) - 1; left >= 0; left-- {
		arrived, _ := lines.Peek(lines.Buffered())
		if bytes.IndexByte(arrived, '\n') < 0 { // the next read may block
			deliver()
			if b.awaited.Load() == 0 {
				return nil // the callers of the others have given up
			}
		}
		line, err = lines.ReadBytes('\n')
		index, status, body, ok := parseResult(line)
		if err != nil || !ok || index >= uint64(len(b.calls)) || seen[index] {
			return errors.Join(errNotBatchResults, err)
		}
		seen[index] = true
		if left == 0 {
			_, _ = io.Copy(io.Discard, lines) // the connection can then be reused
		}
		call := b.calls[index]
		call.body.text = body
		call.body.Reset(body)
		call.response = http.Response{StatusCode: int(status), Header: response.Header, Body: &call.body}
		ready = append(ready, call)
	}
	return nil
}

// parseResult parses the line of an api.BatchResult. body is a part of line, and ends with a line break as a response does.
func parseResult(line []byte) (index, status uint64, body []byte, ok bool) {
	head, body, hasBody := bytes.Cut(line, []byte(`,"body":`))
	head, status, hasStatus := cutNumber(head, `,"status":`)
	head, index, hasIndex := cutNumber(head, `{"call":`)
	body, closed := bytes.CutSuffix(bytes.TrimRight(body, ",\n"), []byte("}"))
	return index, status, append(body, '\n'), hasBody && hasStatus && hasIndex && closed && len(head) == 0
}
