package web

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// resultDelay is how long a result may wait for the others of its batch. The calls that share a commit or a read
// end at almost the same time, and a packet for each would cost what the batch has saved.
const resultDelay = time.Millisecond

// writeResultBytes fits the line for a write that has succeeded.
const writeResultBytes = 72

// resultsOpening is the first line of api.BatchResults.
const resultsOpening, noResults = "{\"results\":[\n", resultsOpening + "]}\n"

// batch is what the calls of a batch share.
type batch struct {
	// handler is an interface because the table of routes would otherwise refer to itself.
	handler interface {
		respond(http.ResponseWriter, *http.Request)
	}
	// timeout is that of the calls that have none of their own.
	timeout time.Duration
	// keyed is the batch's request if it has an idempotency key, or nil. Its context ends with the timeout, and is the parent of the calls' contexts.
	keyed *http.Request
	// gathering is set with keyed. Writes that end together let their callers share the next batch too.
	gathering *outbox.Gathering
	// ended has capacity for all calls. complete is closed when all are in it, which pending counts down to.
	ended    chan *batchedCall
	pending  atomic.Int32
	complete chan struct{}
	// reading holds a token while a call makes a linearizable read, and confirmed is closed after the first success.
	reading, confirmed chan struct{}
}

func newBatch(h *handler, calls int, timeout time.Duration) *batch {
	b := &batch{
		handler: h, timeout: timeout, ended: make(chan *batchedCall, calls), complete: make(chan struct{}),
		reading: make(chan struct{}, 1), confirmed: make(chan struct{}),
	}
	b.pending.Store(int32(calls))
	return b
}

// read is Node.Read for a call of the batch. One round suffices for all calls, because all were sent before it began.
// If it fails, perhaps for the timeout of its own call, the next call tries.
func (b *batch) read(ctx context.Context, node Backend) (*tree.Tree, error) {
	if b.hasRead() {
		return node.ReadAt(ctx, 0)
	}
	select {
	case <-b.confirmed:
		return node.ReadAt(ctx, 0)
	case <-ctx.Done():
		return node.Read(ctx) // for its explanation of the wait
	case b.reading <- struct{}{}:
	}
	t, err := node.Read(ctx)
	if err != nil {
		<-b.reading
		return nil, err
	}
	close(b.confirmed)
	return t, nil
}

// hasRead reports whether a call has made the batch's linearizable read. It does not block.
func (b *batch) hasRead() bool {
	select {
	case <-b.confirmed:
		return true
	default:
		return false
	}
}

// awaitOthers waits until all calls have ended, or for resultDelay. The process may have had no CPU for that long, so it
// then yields for as long as calls end.
func (b *batch) awaitOthers() {
	delay := time.NewTimer(resultDelay)
	defer delay.Stop()
	select {
	case <-b.complete:
		return
	case <-delay.C:
	}
	for before := int32(-1); b.pending.Load() != before; runtime.Gosched() {
		before = b.pending.Load()
	}
}

// sendResults writes api.BatchResults as the calls end. It waits for all calls, even if the client has gone.
func (b *batch) sendResults(w http.ResponseWriter) {
	control, calls := http.NewResponseController(w), cap(b.ended)
	w.Header().Set("Content-Type", jsonwrite.MediaType)
	w.Header().Set("Cache-Control", "no-store, no-transform") // compressing middleware would buffer the results
	w.Header().Set("X-Accel-Buffering", "no")
	size := jsonwrite.BufferBytes / 4
	if b.keyed != nil {
		size = calls * writeResultBytes
	}
	text := append(make([]byte, 0, size), resultsOpening...)
	for sent := 0; sent < calls; text = text[:0] {
		first := sent == 0
		sent++
		text = (<-b.ended).appendResult(text, sent == calls)
		b.awaitOthers()
		for len(b.ended) > 0 && len(text) < jsonwrite.BufferBytes {
			sent++
			text = (<-b.ended).appendResult(text, sent == calls)
		}
		if first && sent == calls {
			w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		}
		// If w supports neither deadlines nor flushing, the results arrive with the last one.
		_ = control.SetWriteDeadline(time.Now().Add(responseTimeout))
		_, _ = w.Write(text)
		if sent < calls {
			_ = control.Flush()
			_ = control.SetWriteDeadline(time.Time{}) // with HTTP/2, it would end the wait for a slow call
		}
	}
}

// batchedCall is one call of a batch, and the http.ResponseWriter for its result.
type batchedCall struct {
	batch   *batch
	index   int
	request *http.Request
	// text is the body of request.
	text string
	// key is zero unless the batch has an idempotency key. The request's context has a copy, which counts the call's writes.
	key idempotency.Request
	// final is api.BatchResult.Final.
	final bool
	// header is discarded.
	header http.Header
	status int
	body   []byte
	// panicked is the value with which the batch must panic, or nil.
	panicked any
}

// batchOf returns the batch of the call that w belongs to, or nil.
func batchOf(w http.ResponseWriter) *batch {
	call, batched := permit.Unguarded(w).(*batchedCall)
	if !batched {
		return nil
	}
	return call.batch
}

func (b *batchedCall) serve() {
	defer func() {
		b.panicked = recover()
		if b.panicked != nil && b.panicked != http.ErrAbortHandler {
			b.panicked = fmt.Sprintf("%v\n%s", b.panicked, debug.Stack())
		}
		if b.batch.gathering != nil {
			b.batch.gathering.Leave()
		}
		b.batch.ended <- b
		if b.batch.pending.Add(-1) == 0 {
			close(b.batch.complete)
		}
	}()
	if b.request.Method != http.MethodGet {
		growStack(b.index)
	}
	b.batch.handler.respond(b, b.request)
}

// growStack gives a new goroutine the stack that a write needs. Growing it on demand would copy many frames, several times.
//
//go:noinline
func growStack(i int) byte {
	if i < 0 { // the frame is needed, but clearing it is not
		var frame [10 << 10]byte
		return frame[-i]
	}
	return 0
}

// appendResult appends the line for the call's api.BatchResult. A call that has panicked has none.
func (b *batchedCall) appendResult(text []byte, last bool) []byte {
	if b.panicked != nil {
		return text
	}
	body := bytes.TrimSuffix(b.body, []byte("\n"))
	if len(body) == 0 {
		body = []byte("null")
	}
	text = strconv.AppendInt(append(text, `{"call":`...), int64(b.index), 10)
	text = strconv.AppendInt(append(text, `,"status":`...), int64(b.status), 10)
	if b.final {
		text = append(text, `,"final":true`...)
	}
	text = append(append(text, `,"body":`...), body...)
	if last {
		return append(text, "}\n]}\n"...)
	}
	return append(text, "},\n"...)
}

// Header implements http.ResponseWriter.
func (b *batchedCall) Header() http.Header {
	if b.header == nil {
		b.header = make(http.Header)
	}
	return b.header
}

// WriteHeader implements http.ResponseWriter.
func (b *batchedCall) WriteHeader(status int) { b.status = status }

// Write implements http.ResponseWriter.
func (b *batchedCall) Write(piece []byte) (int, error) {
	b.body = append(b.body, piece...)
	return len(piece), nil
}

// SetReadDeadline does nothing. Without it, an http.ResponseController would build an error.
func (*batchedCall) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline is like SetReadDeadline.
func (*batchedCall) SetWriteDeadline(time.Time) error { return nil }

// callsOf returns the calls that are not skipped, as the requests that they would have been by themselves.
// Those have the context ctx, and all else that a call does not state is that of batch.
func callsOf(ctx context.Context, b *requestparse.BatchBody, batch *http.Request) ([]batchedCall, error) {
	header := batch.Header.Clone()
	header.Del("Content-Length")
	prefix, _, _ := strings.Cut(batch.RequestURI, api.BatchRoute)
	owner := callerOf(batch)
	calls := make([]batchedCall, 0, len(b.Calls))
	for i, stated := range b.Calls {
		target, err := url.ParseRequestURI(stated.URL)
		if err != nil || stated.URL[0] != '/' {
			return nil, fmt.Errorf("call %d: %w", i, requestparse.Invalid(`"url" must be a path with optional parameters, such as /v1/state/users/anna?merge=true`))
		}
		if slices.Contains(b.Skip, i) {
			continue
		}
		call, own := batchedCall{index: i, text: stated.Body}, ctx
		if b.IdempotencyKey != "" {
			call.key = keyOfCall(b, i, owner)
			own = idempotency.NewContext(ctx, new(call.key))
		}
		r := batch.WithContext(own)
		r.Method, r.URL, r.RequestURI, r.Header = stated.Method, target, prefix+stated.URL, maps.Clone(header)
		r.Body, r.ContentLength, r.TransferEncoding, r.Form, r.PostForm = http.NoBody, int64(len(stated.Body)), nil, nil, nil
		maps.Copy(r.Header, b.Headers[i])
		if stated.Body != "" {
			r.Body = io.NopCloser(strings.NewReader(stated.Body))
		}
		call.request = r
		calls = append(calls, call)
	}
	return calls, nil
}
