package service

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// requests tracks the requests of a service. http.Server.Shutdown cannot drain them by itself: it
// would wait for streams, which never finish, and canceling all requests would fail the ordinary ones.
type requests struct {
	// ending is canceled when the streams, and the requests that have not drained, are to end.
	ending context.Context
	end    context.CancelFunc

	mu sync.Mutex
	// active counts the requests in progress, less the exempt ones. It is negative if an exempt
	// request bypassed count or outlives it, as it can behind http.TimeoutHandler.
	active int
	// idle, if not nil, is closed when active reaches 0.
	idle chan struct{}
}

func newRequests() *requests {
	r := new(requests)
	r.ending, r.end = context.WithCancel(context.Background())
	return r
}

// lastWrite is how long a request that has been ended may still take to write.
const lastWrite = time.Second

// bind returns a context that is also canceled by end, with the cause cluster.ErrClosed. end also interrupts a
// write to w whose client has stopped reading.
func (r *requests) bind(ctx context.Context, w http.ResponseWriter) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	returned, interrupted := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(r.ending, func() {
		defer close(interrupted)
		cancel(cluster.ErrClosed)
		select {
		case <-returned:
		case <-time.After(lastWrite):
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now()) // without it, the shutdown's timeout applies
		}
	})
	return ctx, func() {
		if close(returned); !stop() {
			<-interrupted // w must not be used after the handler has returned
		}
		cancel(nil)
	}
}

// count makes drain wait for the requests of handler. It wraps the middleware too, which may use the node
// or pass a request on much later.
func (r *requests) count(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.add(1)
		defer r.add(-1)
		handler.ServeHTTP(w, request)
	})
}

// exempt makes drain ignore the caller's request. The handler must call undo before it returns.
func (r *requests) exempt() (undo func()) {
	r.add(-1)
	return func() { r.add(1) }
}

// serve serves one of the service's own routes, and exempts the request if its response becomes a stream.
func (r *requests) serve(handler http.Handler, w http.ResponseWriter, request *http.Request) {
	ctx, done := r.bind(request.Context(), w)
	defer done()
	var stream sync.Once
	undo := func() {}
	defer func() {
		stream.Do(func() {}) // a flush after the handler has returned must not exempt anything
		undo()
	}()
	tracked := &trackedResponse{w, func() { stream.Do(func() { undo = r.exempt() }) }}
	handler.ServeHTTP(tracked, request.WithContext(ctx))
}

func (r *requests) add(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active += n; r.active <= 0 && r.idle != nil {
		close(r.idle)
		r.idle = nil
	}
}

// drain waits until only streams are in progress, or ctx is done. It returns the number of other requests.
func (r *requests) drain(ctx context.Context) (left int) {
	idle := make(chan struct{})
	r.mu.Lock()
	r.idle = idle
	r.mu.Unlock()
	r.add(0)
	select {
	case <-idle:
		return 0
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.active
}

// trackedResponse notices when a response becomes a stream: of events, or on a hijacked connection.
type trackedResponse struct {
	http.ResponseWriter
	untrack func()
}

// Unwrap serves http.ResponseController.
func (t *trackedResponse) Unwrap() http.ResponseWriter { return t.ResponseWriter }

func (t *trackedResponse) Flush() { _ = t.FlushError() }

func (t *trackedResponse) FlushError() error {
	if kind := t.Header().Get("Content-Type"); strings.HasPrefix(kind, api.EventStreamType) || strings.HasPrefix(kind, "application/x-ndjson") {
		t.untrack()
	}
	return http.NewResponseController(t.ResponseWriter).Flush()
}

func (t *trackedResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(t.ResponseWriter).Hijack()
	if err == nil {
		t.untrack()
	}
	return conn, buffered, err
}
