package transport

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// server is the side of an RPC connection that runs the handlers.
type server struct {
	*stream
	t *Transport
	// from is the ID of the calling node.
	from string
	// window enforces the limits that were announced in the handshake.
	window *window
	// maxResponse is the largest response body that the peer accepts, in bytes.
	maxResponse int
	// ponged is when the reader last queued a pong, or when the connection was opened.
	ponged time.Time
	// ctx is cancelled when the connection closes.
	ctx    context.Context
	cancel context.CancelFunc

	mu struct {
		sync.Mutex
		// running holds the cancel function of each request in progress, by ID.
		running map[uint64]context.CancelFunc
	}
}

// serve serves RPCs on an incoming connection until it closes.
func (t *Transport) serve(c *conn, p handshakeRequest) {
	limits := t.limits(p.stream)
	s := &server{
		stream:      newStream(c, limits.maxRequests, t.cfg),
		t:           t,
		from:        p.from,
		window:      newWindow(limits.maxRequests, limits.maxRequestBytes),
		maxResponse: p.maxBody,
		ponged:      time.Now(),
	}
	s.reader.Reset(s)
	s.beforeWrite, s.maxBody = s.releaseWindow, max(limits.maxBody, maxFailureBytes)
	s.ctx, s.cancel = context.WithCancel(t.ctx)
	s.mu.running = make(map[uint64]context.CancelFunc)
	t.start(s.write)
	err := s.receive(s.dispatch)
	s.cancel()
	s.out.close()
	c.Close()
	t.log.Debug("RPC connection closed", "peer", p.from, "error", err)
}

// Read reads from the connection. The client's pings wait behind a large request, so Read sends pongs
// unasked while one arrives. Otherwise the client would time out during a slow upload.
func (s *server) Read(b []byte) (int, error) {
	n, err := idleTimeoutConn{s.conn, s.idleTimeout}.Read(b)
	if err == nil && time.Since(s.ponged) > s.idleTimeout/2 {
		err = s.pong()
	}
	return n, err
}

func (s *server) pong() error {
	s.ponged = time.Now()
	return s.out.put(frame{typ: framePong})
}

func (s *server) dispatch(f frame) error {
	switch f.typ {
	case frameRequest:
		return s.begin(f)
	case frameCancel:
		s.finish(f.id)
		return nil
	case framePing:
		return s.pong()
	}
	return fmt.Errorf("%w: unexpected frame of type %d from the client", ErrMalformed, f.typ)
}

// begin starts a request's handler on its own goroutine, so that a slow handler does not delay
// others. The window bounds their number: if the peer exceeds the announced limits, this call
// blocks, and nothing more is read from the connection meanwhile.
func (s *server) begin(f frame) error {
	if err := s.window.acquire(s.ctx, len(f.body)); err != nil {
		return err
	}
	ctx, err := s.register(f.id)
	if err != nil {
		return err
	}
	if !s.t.start(func() { s.runHandler(ctx, f) }) {
		return ErrClosed
	}
	return nil
}

// register returns the context for a request's handler, which a cancel frame cancels.
func (s *server) register(id uint64) (context.Context, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.running[id] != nil {
		return nil, fmt.Errorf("%w: duplicate request ID %d", ErrMalformed, id)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.mu.running[id] = cancel
	return ctx, nil
}

// runHandler runs the handler and queues the reply. The request occupies the window until the reply is
// about to be written.
func (s *server) runHandler(ctx context.Context, request frame) {
	size := len(request.body)
	handler := s.t.handlers[request.kind].Load()
	if s.conn.stream.isMirror() {
		handler = s.t.mirrors.Load().handler(request.kind)
	}
	response, failed := respond(ctx, handler, s.from, request.body, s.maxResponse)
	s.finish(request.id)
	reply := frame{typ: frameResponse, kind: request.kind, id: request.id, body: response, requestBytes: size}
	if failed != nil {
		reply.typ, reply.body = frameFailure, failed.encode()
	}
	if s.out.put(reply) != nil {
		s.conn.Close()
	}
}

// finish cancels a request's context and unregisters it, when the handler returns or a cancel frame
// arrives. An unknown ID is not an error, because a cancel frame can cross the reply.
func (s *server) finish(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cancel := s.mu.running[id]; cancel != nil {
		cancel()
		delete(s.mu.running, id)
	}
}

// releaseWindow releases a request's window slot just before its response is written. That
// is early enough that the peer, which counts too, never appears to exceed the
// limit, and late enough that responses cannot pile up for a peer that does not
// read.
func (s *server) releaseWindow(f frame) {
	if f.isReply() {
		s.window.release(f.requestBytes)
	}
}
