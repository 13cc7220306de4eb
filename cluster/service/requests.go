package service

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/longpoll"
	"example.com/gstate/internal/serve/httpserver"
)

const (
	// streamGrace is how long a shutdown waits for a stream that keeps sending, which may be about to finish.
	streamGrace = 2 * time.Second
	// streamIdle is the pause after which a shutdown takes a stream or a long poll to be waiting for an event.
	streamIdle = time.Second
	// lastWrite is how long a request that has been canceled may still use its connection.
	lastWrite = time.Second
	// drainInterval is how often a shutdown examines the requests.
	drainInterval = 5 * time.Millisecond
)

// requestKind decides how a shutdown treats a request.
type requestKind int

const (
	// ordinary requests are drained, and canceled at the time limit.
	ordinary requestKind = iota
	// stream is a response that may never finish. It is drained only briefly, and then canceled.
	stream
	// hijacked requests are canceled once the others have drained.
	hijacked
	// adminWatch is like hijacked, and longPoll like stream. Their protocols report the cancellation to the client.
	adminWatch
	longPoll
	// adminCall is drained, but not canceled: the closing node finishes its writes and fails what still waits.
	adminCall
	// adminRoot is like adminCall, but not drained, so that clients move on at once.
	adminRoot
)

// request is a request whose handler is running.
type request struct {
	writer http.ResponseWriter
	ctx    context.Context
	cancel context.CancelCauseFunc
	// passed is ctx as the handler gets it.
	passed observedContext

	// mu guards the remaining fields, and keeps the handler from returning while a shutdown uses writer.
	mu   sync.Mutex
	kind requestKind
	// active is when kind was last set, which each flush of a stream does.
	active time.Time
	// status is the final status that the handler has set, or 0.
	status int
	// conn is the connection of a hijacked request.
	conn net.Conn
	// h2c is the wrapper of conn if the request is an HTTP/2 preface whose connection reports when it is idle.
	h2c *h2cConn
	// written counts the bytes of the body.
	written int64
	// length is the Content-Length of a response that began before the cancellation, or empty.
	length string
	// interruption is set when a shutdown cancels the request.
	interruption *time.Timer
	// interrupted is set when that timer has taken the connection from the handler.
	interrupted bool
	returned    bool
}

// requests tracks the requests of a service. http.Server.Shutdown cannot drain them by itself: it would wait
// for streams, which never finish, and would not wait for the handlers of hijacked connections.
type requests struct {
	// server is the server of Run, or nil.
	server *http.Server

	mu      sync.Mutex
	running map[*request]struct{}
	ended   bool
}

// of returns the record of r, or nil if r is not tracked.
func (all *requests) of(r *http.Request) *request {
	q, _ := r.Context().Value(all).(*request)
	return q
}

// canCancel reports whether a shutdown can cancel r. It cannot if middleware has detached the context, even if
// it has then added a timeout of its own.
func (all *requests) canCancel(r *http.Request) bool {
	q := all.of(r)
	return q != nil && r.Context().Done() != nil && q.passed.observed.Load()
}

// observedContext records calls of Done. Without one, no other context can have inherited its cancellation.
type observedContext struct {
	context.Context
	q        *request
	observed atomic.Bool
}

// Value supplies the function of package longpoll. Unlike context.WithValue, it costs other requests no allocation.
func (c *observedContext) Value(key any) any {
	if key == (longpoll.Key{}) {
		return func(waiting bool) {
			c.q.setWaiting(waiting)
			longpoll.SetWaiting(c.Context, waiting) // the request may be tracked twice
		}
	}
	return c.Context.Value(key)
}

func (c *observedContext) Done() <-chan struct{} {
	c.observed.Store(true)
	return c.Context.Done()
}

// serve passes r to handler, and tracks it meanwhile. It replaces the context of r in place, because the server
// stores trailers in its own Request, and removes only the temporary files that it finds there.
func (all *requests) serve(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	q := &request{writer: w}
	q.ctx, q.cancel = context.WithCancelCause(context.WithValue(r.Context(), all, q))
	q.passed.Context, q.passed.q = q.ctx, q
	*r = *r.WithContext(&q.passed)
	all.add(q)
	defer all.remove(q)
	handler.ServeHTTP(all.observe(q, r), r)
	// Only a server recovers from the panic of abort.
	if kind, cut := q.wasCut(); cut && q.ctx.Value(http.ServerContextKey) != nil {
		abort(w, r, kind == stream)
	}
}

func (all *requests) add(q *request) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.running[q] = struct{}{}; all.ended && q.markEnded() {
		q.cancel(cluster.ErrClosed)
	}
}

func (all *requests) remove(q *request) {
	all.mu.Lock()
	delete(all.running, q)
	all.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.returned = true; q.interruption != nil {
		q.interruption.Stop()
	}
	q.cancel(nil)
}

// drain waits for the requests that can be expected to finish. It returns how many remain when ctx is done.
func (all *requests) drain(ctx context.Context) (left int) {
	began := time.Now()
	return all.await(ctx, func(q *request) bool {
		if q.isIdleLocked() {
			return q.h2c.drainLocked()
		}
		if q.kind == stream || q.kind == longPoll {
			return time.Since(q.active) < streamIdle && time.Since(began) < streamGrace
		}
		return q.kind == ordinary || q.kind == adminCall
	})
}

// end cancels the present and future requests with the cause cluster.ErrClosed.
func (all *requests) end() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.ended = true
	// A request that is tracked twice must have both marks before its handler reacts.
	var ending []*request
	for q := range all.running {
		if q.markEnded() {
			ending = append(ending, q)
		}
	}
	for _, q := range ending {
		q.cancel(cluster.ErrClosed)
	}
}

// awaitEnded waits for the handlers that end has canceled. It returns how many remain when ctx is done.
func (all *requests) awaitEnded(ctx context.Context) (left int) {
	return all.await(ctx, func(q *request) bool { return q.interruption != nil })
}

// await waits until no request is pending. It polls, as http.Server.Shutdown does, because time changes the result.
func (all *requests) await(ctx context.Context, pending func(*request) bool) int {
	for {
		left := 0
		all.mu.Lock()
		for q := range all.running {
			q.mu.Lock()
			if pending(q) {
				left++
			}
			q.mu.Unlock()
		}
		all.mu.Unlock()
		if left == 0 || ctx.Err() != nil {
			return left
		}
		time.Sleep(drainInterval)
	}
}

func (q *request) setKind(kind requestKind) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.kind == ordinary || q.kind == stream {
		q.kind, q.active = kind, time.Now()
	}
}

// setWaiting leaves an h2c connection as it is, because that has other requests too.
func (q *request) setWaiting(waiting bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.conn != nil:
	case waiting && q.kind == ordinary:
		q.kind, q.active = longPoll, time.Now()
	case !waiting && q.kind == longPoll:
		q.kind = ordinary
	}
}

// markEnded schedules the interruption of q, and reports whether the caller must cancel q.
func (q *request) markEnded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	delay := lastWrite
	switch {
	case q.interruption != nil:
		return false
	case q.isIdleLocked():
		delay = 0
	case q.kind == adminCall || q.kind == adminRoot:
		return false
	case q.h2c != nil && q.kind == ordinary:
		q.h2c.abortLocked()
	}
	q.interruption = time.AfterFunc(delay, q.interrupt)
	return true
}

// interrupt unblocks a handler that waits for its client, and not for its context.
func (q *request) interrupt() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.interrupted = true
	switch control := http.NewResponseController(q.writer); {
	case q.returned:
	case q.conn != nil:
		withoutTLS(q.conn).Close()
	default: // without deadlines, the shutdown's timeout applies
		_ = control.SetReadDeadline(time.Now())
		_ = control.SetWriteDeadline(time.Now())
	}
}

// wasCut reports whether a shutdown has canceled a response whose status says that it has the requested content, and
// that may lack some of it. The handler must have returned.
func (q *request) wasCut() (requestKind, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	canceled := q.interruption != nil && q.conn == nil
	return q.kind, canceled && (q.kind == stream || q.kind == ordinary && hasContent(q.status) && !q.isCompleteLocked())
}

func hasContent(status int) bool {
	return status == 0 || status == http.StatusOK || status == http.StatusPartialContent
}

// isCompleteLocked reports whether a canceled response is known to be whole. Only a length from before the cancellation
// shows that: an export that was cut also empties its buffers, closes its brackets and measures what it has.
func (q *request) isCompleteLocked() bool {
	length, err := strconv.ParseInt(q.length, 10, 64)
	return err == nil && q.written == length && !q.interrupted
}

// abort ends a response so that its client gets an error. If flush is set, the client first gets all that was written.
func abort(w http.ResponseWriter, r *http.Request, flush bool) {
	control := http.NewResponseController(w)
	if flush {
		_ = control.Flush()
	}
	if r.MultipartForm != nil {
		_ = r.MultipartForm.RemoveAll() // the server skips this after a panic
	}
	if !r.ProtoAtLeast(1, 1) { // an HTTP/1.0 body ends with the connection, so only a reset is an error
		if conn, _, err := control.Hijack(); err == nil {
			conn = withoutTLS(conn)
			if tcp, ok := httpserver.Unwrap(conn).(*net.TCPConn); ok {
				_ = tcp.SetLinger(0)
			}
			conn.Close()
		}
	}
	panic(http.ErrAbortHandler)
}

// withoutTLS returns the connection below any TLS, whose own Close can block and signals a clean end.
func withoutTLS(conn net.Conn) net.Conn {
	if encrypted, ok := conn.(*tls.Conn); ok {
		return encrypted.NetConn()
	}
	return conn
}
