package transport

import (
	"context"
	"fmt"
	"sync"
)

// client is the calling side of an RPC connection. A call acquires window capacity, gets an ID, and
// then queues its request frame. It completes when the reply arrives, its context is done or the
// connection fails.
type client struct {
	*stream
	window *window
	// maxRequest is the largest request body that the peer accepts, in bytes.
	maxRequest int

	mu struct {
		sync.Mutex
		// calls holds the calls that await a reply. An abandoned call remains until its reply
		// arrives, because it occupies the server's window until then.
		calls map[uint64]*call
		// last is the most recently assigned request ID.
		last uint64
		// err is the reason the connection failed, or nil while it is open.
		err error
	}
}

// call is one request in flight.
type call struct {
	id   uint64
	size int
	// done has capacity 1, so delivering the outcome never blocks, even if the caller is gone.
	done chan outcome
}

// outcome is the result of a call.
type outcome struct {
	response []byte
	// sent reports, if err is not nil, that the request may have left this node.
	sent bool
	err  error
}

func newClient(c *conn, limits serverLimits, cfg Config) *client {
	s := newStream(c, limits.maxRequests, cfg)
	s.pings = true
	l := &client{
		stream:     s,
		window:     newWindow(limits.maxRequests, limits.maxRequestBytes),
		maxRequest: limits.maxBody,
	}
	l.mu.calls = make(map[uint64]*call)
	return l
}

// call sends a request and waits for the reply until ctx is done.
func (l *client) call(ctx context.Context, kind Kind, body []byte) outcome {
	if len(body) > l.maxRequest {
		return outcome{err: tooLarge("request", len(body), l.maxRequest)}
	}
	if err := l.window.acquire(ctx, len(body)); err != nil {
		return outcome{err: err}
	}
	c, err := l.begin(len(body))
	if err != nil {
		return outcome{err: err}
	}
	// If the connection has failed since the call was registered, c.done holds an outcome too. The
	// error from put takes precedence, because it proves that nothing was sent.
	if err := l.out.put(frame{typ: frameRequest, kind: kind, id: c.id, body: body}); err != nil {
		return outcome{err: err}
	}
	select {
	case result := <-c.done:
		return result
	case <-ctx.Done():
		return outcome{sent: l.abandon(c), err: ctx.Err()}
	}
}

// begin registers a call and assigns its ID. IDs are per connection, so a reply can match only a
// call on the same connection.
func (l *client) begin(size int) (*call, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.err != nil {
		return nil, l.mu.err
	}
	l.mu.last++
	c := &call{id: l.mu.last, size: size, done: make(chan outcome, 1)}
	l.mu.calls[c.id] = c
	return c, nil
}

// abandon cancels a call whose caller has given up, and reports whether the request
// may have been sent. If so, it sends a cancel frame.
func (l *client) abandon(c *call) (sent bool) {
	if l.out.withdraw(c.id) {
		l.finish(c.id)
		return false
	}
	// An error means that the connection has failed, which cancels the handler too.
	_ = l.out.put(frame{typ: frameCancel, id: c.id})
	return true
}

// finish unregisters a call, releases its window capacity and returns it. It returns nil for an
// unknown ID.
func (l *client) finish(id uint64) *call {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.mu.calls[id]
	if c == nil {
		return nil
	}
	delete(l.mu.calls, id)
	l.window.release(c.size)
	return c
}

// deliver completes the call that f replies to, unless f is a pong.
func (l *client) deliver(f frame) error {
	if f.typ == framePong {
		return nil
	}
	result := outcome{response: f.body, sent: true}
	if !f.isReply() {
		return fmt.Errorf("%w: unexpected frame of type %d from the server", ErrMalformed, f.typ)
	}
	if f.typ == frameFailure {
		failed, err := decodeFailure(f.body)
		if err != nil {
			return err
		}
		result = outcome{sent: true, err: failed.err()}
	}
	c := l.finish(f.id)
	if c == nil {
		return fmt.Errorf("%w: response to unknown request %d", ErrMalformed, f.id)
	}
	c.done <- result
	return nil
}

// fail fails all pending and future calls. Requests that are still queued are reported as not sent,
// which is safe because the writer dequeues a frame before it writes the first byte.
func (l *client) fail(reason error) {
	if reason != ErrClosed {
		reason = fmt.Errorf("%w: %w", ErrConnLost, reason)
	}
	queued := make(map[uint64]bool)
	calls := l.stop(reason)
	for _, f := range l.out.close() {
		queued[f.id] = queued[f.id] || f.typ == frameRequest
	}
	for id, c := range calls {
		c.done <- outcome{sent: !queued[id], err: reason}
	}
	l.window.close()
}

// stop rejects further calls and returns the pending ones.
func (l *client) stop(reason error) map[uint64]*call {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.err = reason
	calls := l.mu.calls
	l.mu.calls = nil
	return calls
}
