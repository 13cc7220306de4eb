package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/web/api"
)

// All writes of a batch have the deadline of the first. A write therefore goes alone if the search for a quorum has
// taken more than maxLateness, or more than its timeout divided by lateDivisor.
const maxLateness, lateDivisor = 100 * time.Millisecond, 10

// writeShared is like write, but puts r in a batch if other writes begin at the same moment.
func (c *Client) writeShared(ctx context.Context, r request, deadline time.Time) attempt {
	if c.batches == nil || !r.isBatchableWrite() || ctx.Err() != nil {
		return c.write(ctx, r, deadline)
	}
	first, _, _ := c.route.get()
	key := laneKey{base: c.bases[first], write: true, token: c.token, route: c.route, timeout: c.timeout}
	l, shared := c.batches.enter(key)
	defer c.batches.leave(key, l)
	if !shared || time.Until(deadline) < c.timeout-min(maxLateness, c.timeout/lateDivisor) {
		return c.write(ctx, r, deadline)
	}
	call, err := c.share(ctx, key, l, r.encodeCall(""), func(b *batch) { c.sendWrites(l, b, deadline) })
	switch {
	case err == errAlone, err == nil && call.err == errAlone:
		return c.write(ctx, r, deadline)
	case err != nil:
		return attempt{index: first, err: err}
	}
	return attempt{max(slices.Index(c.bases, call.base), 0), call.body.text, call.err}
}

// writeBatch is a batch of writes. For failover and repetition it is one write with one key, which succeeds when each of
// its writes has a result or has lost its caller. Its attempts can overlap.
//
// A write gets its result as soon as that is certain, and later attempts tell the node to skip it:
//
//	response of an attempt           other attempts                  result
//	stored under the key, or final   any                             that response
//	any                              none may apply or have applied  that response
//	the same at every node           all have ended                  ErrOutcomeUnknown without a write ID
//	any other                        any other                       none yet
type writeBatch struct {
	*batch
	client *Client
	lane   *lane

	// mu guards writes, and the results of the calls until they are decided.
	mu     sync.Mutex
	writes []batchedWrite
}

// batchedWrite is what the attempts of a batch have shown about one write.
type batchedWrite struct {
	// running counts the attempts that carry the write and have no response for it yet.
	running int
	// unknown, if not nil, is why an attempt that has ended may have applied the write.
	unknown error
	decided bool
}

// sendWrites sends b, and gives each of its calls a result.
func (c *Client) sendWrites(l *lane, b *batch, deadline time.Time) {
	w := &writeBatch{batch: b, client: c, lane: l, writes: make([]batchedWrite, len(b.calls))}
	last := c.write(b.ctx, request{body: b.body, write: true, batch: w}, deadline)
	var left []*batchedCall
	for i, call := range b.calls {
		switch write := w.writes[i]; { // all attempts have ended
		case write.decided:
			continue
		case write.unknown != nil:
			call.err = write.unknown
		case call.err == nil || errors.Is(last.err, ErrNotSent):
			call.err = cmp.Or(last.err, errAlone) // it names all addresses
		}
		left = append(left, call)
	}
	c.wake(l, b, left)
}

// errUndecided makes Client.write repeat a batch.
var errUndecided = errors.New("some writes of the batch have no result")

// attempt is Client.openOnce for the batch. query has the parameter that marks a first attempt or a repetition, if any.
func (w *writeBatch) attempt(ctx context.Context, base string, query url.Values, key string, budget time.Duration) (*http.Response, error) {
	deadline, repeated := time.Now().Add(budget), query.Has(api.RetryParameter)
	var err error
	if !repeated {
		err = w.client.checkKeyedBatches(ctx, base, key)
	}
	awaits, skip := w.begin()
	var limited error
	if err == nil && len(skip) < len(awaits) {
		r := request{method: http.MethodPost, path: api.BatchRoute, body: w.encode(key, query, skip), write: true, hedged: repeated}
		limited, err = w.exchange(ctx, base, r, time.Until(deadline), awaits)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotSent) {
		w.client.batches.suspend(laneKind{base: base, write: true})
	}
	switch undecided := w.end(base, awaits, err); {
	case !undecided:
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{\"revision\":0}\n"))}, nil
	case errors.Is(err, ErrNotSent), errors.Is(err, ErrResponseLost), repeated && retryAfter(err) > 0:
		return nil, err
	case repeated && limited != nil:
		return nil, limited // Client.open waits for the rate limit
	}
	// Unlike a single write, a batch that this node refuses may succeed at the next.
	return nil, &lostError{base: base, write: true, err: errUndecided}
}

// checkKeyedBatches sends an empty batch to a node that has accepted none lately. A proxy that does not know the route may close
// the connection or respond with a page of its own, and all writes of a real batch would then have an unknown outcome.
// The error is errAlone or an ErrNotSent.
func (c *Client) checkKeyedBatches(ctx context.Context, base, key string) error {
	if c.batches.hasAccepted(base) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.brief().timeout)
	defer cancel()
	body, _ := json.Marshal(api.Batch{Calls: []api.BatchCall{}, IdempotencyKey: key}) // cannot fail
	response, err := c.openOnce(ctx, base, request{method: http.MethodPost, path: api.BatchRoute, body: body}, c.timeout)
	if err == nil {
		defer response.Body.Close()
		body, err = readBody(io.LimitReader(response.Body, maxBatchedBytes))
	}
	switch {
	case err == nil && string(body) == resultsOpening+"]}\n":
		c.batches.setAccepted(base)
		return nil
	case errors.Is(err, ErrNotSent) && ctx.Err() == nil:
		return err
	}
	return errAlone
}

// begin begins an attempt. It returns for each write whether the attempt carries it, and the indexes of the others.
func (w *writeBatch) begin() (awaits []bool, skip []int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	awaits = make([]bool, len(w.writes))
	for i := range w.writes {
		if w.isOpen(i) {
			awaits[i] = true
			w.writes[i].running++
		} else {
			skip = append(skip, i)
		}
	}
	return awaits, skip
}

// isOpen reports whether a caller waits for the result of write i. The caller must hold w.mu.
func (w *writeBatch) isOpen(i int) bool { return !w.writes[i].decided && !w.calls[i].settled.Load() }

// encode returns the api.Batch of an attempt.
func (w *writeBatch) encode(key string, query url.Values, skip []int) []byte {
	rest, _ := json.Marshal(struct { // cannot fail
		Key        string      `json:"idempotency_key"`
		RetrySince json.Number `json:"retry_since,omitempty"`
		FirstSince json.Number `json:"first_since,omitempty"`
		Skip       []int       `json:"skip,omitempty"`
	}{key, json.Number(query.Get(api.RetryParameter)), json.Number(query.Get(api.FirstParameter)), skip})
	return slices.Concat(w.body, []byte("],"), rest[1:])
}

// exchange sends an attempt, and records its results as they arrive. It clears their entries in awaits.
// limited is the error of a write that a rate limit has rejected, if any.
func (w *writeBatch) exchange(ctx context.Context, base string, r request, budget time.Duration, awaits []bool) (limited, err error) {
	response, err := w.client.openOnce(ctx, base, r, budget)
	if err != nil {
		return nil, err
	}
	err = w.client.receive(w.lane, w.batch, response, awaits, func(result batchResult) bool {
		a := attempt{body: result.body}
		if result.status >= http.StatusMultipleChoices {
			a = attempt{err: readProblem(base, r, &http.Response{StatusCode: result.status, Status: http.StatusText(result.status)}, result.body)}
		}
		if retryAfter(a.err) > retryAfter(limited) {
			limited = a.err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.record(result.index, base, a, result.final)
	})
	if err != nil {
		return limited, &lostError{base: base, write: true, err: cmp.Or(context.Cause(ctx), err)}
	}
	return limited, nil
}

// end ends an attempt that has failed with err for the writes in awaits, and reports whether any write is still open.
func (w *writeBatch) end(base string, awaits []bool, err error) (undecided bool) {
	if !errors.Is(err, ErrNotSent) && !errors.Is(err, ErrOutcomeUnknown) {
		err = errAlone // the node has made no call, or nobody waits for the result
	}
	var ready []*batchedCall
	w.mu.Lock()
	for i, call := range w.calls {
		if awaits[i] && w.record(i, base, attempt{err: err}, false) {
			ready = append(ready, call)
		}
		undecided = undecided || w.isOpen(i)
	}
	w.mu.Unlock()
	w.client.wake(w.lane, w.batch, ready)
	return undecided
}

// record notes what an attempt has got for write i, and reports whether that has decided the write. final is
// api.BatchResult.Final. The caller must hold w.mu.
func (w *writeBatch) record(i int, base string, a attempt, final bool) bool {
	write, call := &w.writes[i], w.calls[i]
	write.running--
	if write.decided {
		return false
	}
	call.base, call.body.text, call.err = base, a.body, a.err
	if needsOwnRequest(a.err) {
		call.err = errAlone
	}
	switch {
	case a.isStored() || final:
		write.decided = true
	case errors.Is(a.err, ErrNotSent):
	case errors.Is(a.err, ErrResponseLost):
		write.unknown = cmp.Or(write.unknown, a.err)
	case write.running == 0 && write.unknown == nil:
		write.decided = true
	default:
		if write.unknown == nil && errors.Is(a.err, ErrOutcomeUnknown) { // its write ID would name only one of two writes
			write.unknown = &lostError{base: base, write: true, err: fmt.Errorf("the write was repeated, and one attempt failed: %v", a.err)}
		}
		if write.running == 0 && IsDefinitive(a.err) {
			write.decided, call.err = true, write.unknown
		}
	}
	return write.decided
}

// needsOwnRequest reports whether a write that was not applied in its batch may succeed alone: it can wait
// for its rate limit, or use a new key. The batch's key is in use if an earlier attempt has made a refusal final.
func needsOwnRequest(err error) bool {
	p, responded := errors.AsType[*api.Problem](err)
	return responded && (retryAfter(err) > 0 || p.Code == api.CodeGivenUp || p.Status == http.StatusUnprocessableEntity)
}
