package transport

import (
	"context"
	"fmt"
	"sync"
)

// Call sends a request to the node with the ID to and returns the response of its
// handler for kind, which may be empty. It blocks while it dials the node if
// necessary, waits for flow-control capacity, and waits for the response. If ctx is
// done first, Call returns immediately, the handler's context is cancelled and any
// late response is dropped. A call to this node's own ID runs the handler without a
// connection, under the same limits.
//
// Call takes ownership of body, and the caller owns the response. Give long-running
// calls a deadline, because each one counts against the peer's Config.MaxRequests.
// Every error is a [*CallError].
func (t *Transport) Call(ctx context.Context, to string, kind Kind, body []byte) ([]byte, error) {
	result := t.call(ctx, to, kind, body)
	if result.err != nil {
		return nil, &CallError{To: to, Kind: kind, Sent: result.sent, Err: result.err}
	}
	return result.response, nil
}

// call implements Call without wrapping the error. It checks ctx first, so that an
// already cancelled call never sends its request.
func (t *Transport) call(ctx context.Context, to string, kind Kind, body []byte) outcome {
	if err := ctx.Err(); err != nil {
		return outcome{err: err}
	}
	if to == t.cfg.ID {
		return t.callSelf(ctx, kind, body)
	}
	l, err := t.connect(ctx, to)
	if err != nil {
		return outcome{err: err}
	}
	return l.call(ctx, kind, body)
}

// callSelf runs a local handler with the same limits and contexts as a remote call,
// so that a single-node cluster shows the same failures as a larger one.
func (t *Transport) callSelf(ctx context.Context, kind Kind, body []byte) outcome {
	size := len(body)
	if size > t.cfg.MaxBodyBytes {
		return outcome{err: tooLarge("request", size, t.cfg.MaxBodyBytes)}
	}
	if err := t.localWindow.acquire(ctx, size); err != nil {
		return outcome{err: causeOr(t.ctx, err)}
	}
	handling, cancel := context.WithCancel(t.ctx)
	done := make(chan outcome, 1)
	started := t.start(func() {
		defer cancel()
		defer t.localWindow.release(size)
		done <- t.handleSelf(handling, kind, body)
	})
	if !started {
		cancel()
		return outcome{err: ErrClosed}
	}
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		cancel()
		return outcome{sent: true, err: ctx.Err()}
	case <-t.ctx.Done():
		return outcome{sent: true, err: ErrClosed}
	}
}

// handleSelf runs a local handler and returns the same outcome that a remote caller would get.
func (t *Transport) handleSelf(ctx context.Context, kind Kind, body []byte) outcome {
	response, failed := respond(ctx, t.handlers[kind].Load(), t.cfg.ID, body, t.cfg.MaxBodyBytes)
	if failed != nil {
		return outcome{sent: true, err: failed.err()}
	}
	return outcome{response: response}
}

// respond runs a handler, which is nil if none is registered, and returns either a response of at
// most limit bytes or a failure.
func respond(ctx context.Context, h *Handler, from string, body []byte, limit int) ([]byte, *failure) {
	if h == nil || *h == nil {
		return nil, &failure{code: failedKind}
	}
	response, err := (*h)(ctx, from, body)
	switch {
	case err != nil:
		return nil, &failure{code: failedHandler, text: err.Error()}
	case len(response) > limit:
		return nil, &failure{code: failedTooLarge, text: overLimit(len(response), limit)}
	}
	return response, nil
}

// peer is one outgoing RPC connection to a node, from the start of the dial until it closes. It is
// not reused: the next call creates a new peer, which resolves the address again.
type peer struct {
	id string
	// ready is closed when the dial has finished. The fields below are immutable from then on.
	ready  chan struct{}
	client *client
	err    error
}

// connect returns the RPC connection to a node, dialing if necessary. Concurrent callers share one
// dial, which continues even if their contexts are cancelled.
func (t *Transport) connect(ctx context.Context, id string) (*client, error) {
	p, err := t.peer(id)
	if err != nil {
		return nil, err
	}
	select {
	case <-p.ready:
		return p.client, p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// peer returns the current peer for a node. If there is none, it starts a dial.
func (t *Transport) peer(id string) (*peer, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return nil, ErrClosed
	}
	if p := t.mu.peers[id]; p != nil {
		return p, nil
	}
	p := &peer{id: id, ready: make(chan struct{})}
	t.mu.peers[id] = p
	t.running.Go(func() { t.runPeer(p) })
	return p, nil
}

// runPeer dials p and reads from the connection until it closes. The dial is shared, so it is
// bounded by Config.HandshakeTimeout and not by any caller's context. The peer is unregistered
// before its calls fail, so that a retry gets a new connection.
func (t *Transport) runPeer(p *peer) {
	c, limits, err := t.dialRequests(p.id)
	if err != nil {
		t.removePeer(p)
		p.err = err
		close(p.ready)
		return
	}
	p.client = newClient(c, limits, t.cfg)
	close(p.ready)
	t.start(p.client.write)
	err = p.client.receive(p.client.deliver)
	c.Close()
	t.removePeer(p)
	if t.ctx.Err() != nil {
		err = ErrClosed
	}
	p.client.fail(err)
	t.stateLog.record(stateKey{eventDial, streamRequests, p.id}, err)
}

// removePeer unregisters p, so that the next call dials again.
func (t *Transport) removePeer(p *peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.peers, p.id)
}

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

// tooLarge returns the error for a body that exceeds limit.
func tooLarge(what string, size, limit int) error {
	return fmt.Errorf("%s: %w: %s", what, ErrTooLarge, overLimit(size, limit))
}

func overLimit(size, limit int) string {
	return fmt.Sprintf("%d bytes, the limit is %d", size, limit)
}
