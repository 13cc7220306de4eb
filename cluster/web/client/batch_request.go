package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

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
	// done is closed when the result is set. That is err, or else response for a read and body.text for a write.
	done     chan struct{}
	response *http.Response
	body     batchedBody
	err      error
	// base is the node that the result of a write is from.
	base string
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
	b := &batch{body: append(make([]byte, 0, min(size+size/8+closingBytes, api.MaxBatchBytes)), `{"calls":[`...)}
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

// encodeCall returns r as an api.BatchCall, or nil if it does not fit in a batch. timeout is that parameter, or empty.
func (r *request) encodeCall(timeout string) []byte {
	target := r.path
	switch query := r.query.Encode(); {
	case query != "" && timeout != "":
		target += "?" + query + "&timeout=" + url.QueryEscape(timeout)
	case query != "":
		target += "?" + query
	case timeout != "":
		target += "?timeout=" + url.QueryEscape(timeout)
	}
	text, valid := make([]byte, 0, 64+len(target)+len(r.body)+len(r.body)/4), true
	field := func(label, value string) {
		var err error
		text, err = jsontext.AppendQuote(append(text, label...), value)
		valid = valid && err == nil
	}
	field(`{"method":`, r.method)
	field(`,"url":`, target)
	match := r.header.Get("If-Match")
	if match != "" {
		field(`,"if_match":`, match)
	}
	if len(r.body) > 0 {
		field(`,"body":`, string(r.body))
	}
	if !valid || len(text) >= maxBatchedBytes {
		return nil
	}
	return append(text, '}')
}

// share puts an encoded call into a batch of the lane l, and waits for its result. If it opens the batch, it starts send,
// which must give each call a result. The error is errAlone if no other call has joined, or encoded is nil.
func (c *Client) share(ctx context.Context, key laneKey, l *lane, encoded []byte, send func(*batch)) (*batchedCall, error) {
	if encoded == nil {
		return nil, errAlone
	}
	b, call, opened := c.batches.join(key, l, encoded)
	if opened && len(b.calls) == 1 {
		b.cancel()
		return nil, errAlone
	}
	if opened {
		go func() {
			defer b.cancel()
			send(b)
		}()
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		if call.settled.CompareAndSwap(false, true) {
			if b.awaited.Add(-1) == 0 {
				b.cancel()
			}
			return nil, &lostError{base: key.base, write: key.write, err: context.Cause(ctx)}
		}
		<-call.done
	}
	c.batches.countWaking(l, -1)
	return call, nil
}

// wake lets the callers of calls in b return, whose results must be set. It modifies calls.
func (c *Client) wake(l *lane, b *batch, calls []*batchedCall) {
	// A settled call can no longer give up, so nothing may block from here on.
	calls = slices.DeleteFunc(calls, func(call *batchedCall) bool { return !b.settle(call) })
	c.batches.countWaking(l, len(calls))
	for _, call := range calls {
		close(call.done)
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

// batchResult is an api.BatchResult whose body ends with a line break, as that of a response does.
type batchResult struct {
	index, status int
	final         bool
	body          []byte
}

// receive reads the results in response as they arrive. awaits reports for each call of b whether response is to have its
// result, and receive clears the entry when it passes the result to accept. If accept returns true, receive wakes the call's caller.
// The error is nil if every result has arrived, or no call has a caller any more.
func (c *Client) receive(l *lane, b *batch, response *http.Response, awaits []bool, accept func(batchResult) bool) error {
	defer response.Body.Close()
	ready, left := make([]*batchedCall, 0, len(awaits)), 0
	for _, awaited := range awaits {
		if awaited {
			left++
		}
	}
	defer func() { c.wake(l, b, ready) }()
	lines := bufio.NewReaderSize(io.LimitReader(response.Body, maxProblemBytes), int(min(max(response.ContentLength, 2<<10), 32<<10)))
	line, err := lines.ReadBytes('\n')
	if err != nil || string(line) != resultsOpening {
		return errors.Join(errNotBatchResults, err)
	}
	for ; left > 0; left-- {
		arrived, _ := lines.Peek(lines.Buffered())
		if bytes.IndexByte(arrived, '\n') < 0 { // the next read may block
			c.wake(l, b, ready)
			ready = ready[:0]
			if b.awaited.Load() == 0 {
				return nil // the callers of the others have given up
			}
		}
		line, err = lines.ReadBytes('\n')
		result, ok := parseResult(line)
		if err != nil || !ok || result.index >= len(awaits) || !awaits[result.index] {
			return errors.Join(errNotBatchResults, err)
		}
		awaits[result.index] = false
		if accept(result) {
			ready = append(ready, b.calls[result.index])
		}
	}
	_, _ = io.Copy(io.Discard, lines) // the connection can then be reused
	return nil
}

// resultsOpening is the first line of api.BatchResults.
const resultsOpening = "{\"results\":[\n"

// parseResult parses the line of an api.BatchResult. The result's body is a part of line.
func parseResult(line []byte) (_ batchResult, ok bool) {
	head, body, hasBody := bytes.Cut(line, []byte(`,"body":`))
	head, final := bytes.CutSuffix(head, []byte(`,"final":true`))
	head, status, hasStatus := cutNumber(head, `,"status":`)
	head, index, hasIndex := cutNumber(head, `{"call":`)
	body, closed := bytes.CutSuffix(bytes.TrimRight(body, ",\n"), []byte("}"))
	return batchResult{int(index), int(status), final, append(body, '\n')}, hasBody && hasStatus && hasIndex && closed && len(head) == 0 && index < api.MaxBatchCalls
}
