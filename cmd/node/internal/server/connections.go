package server

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/cluster/web"
)

// connectionLimiter bounds the connections of an HTTP server, in such a way that no
// client can make a health probe fail.
//
// A connection is either waiting for its client, to send a request or more of a
// request body, or busy. At the limit, a new connection displaces the one that has
// waited longest. An eighth of the connections is never allowed to become busy, so
// there always is one to displace: further requests get status 429 instead. Reads, which
// can wait for long, leave another eighth to writes, so that locks can be renewed and released.
type connectionLimiter struct {
	limit int
	mu    struct {
		sync.Mutex
		// open holds all connections that are not closed or displaced.
		open map[net.Conn]bool
		// waiting holds the time at which each waiting connection last made progress.
		waiting map[net.Conn]time.Time
		// streams counts the HTTP/2 requests in progress. Each takes as much memory as a busy connection.
		streams int
	}
}

type connectionKey struct{}

// limitConnections sets the ConnState and ConnContext of server and wraps its Handler.
func limitConnections(server *http.Server, limit int) *connectionLimiter {
	l := &connectionLimiter{limit: limit}
	l.mu.open, l.mu.waiting = make(map[net.Conn]bool), make(map[net.Conn]time.Time)
	server.ConnState = l.stateChanged
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connectionKey{}, c)
	}
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.serve(next, w, r) })
	return l
}

func (l *connectionLimiter) serve(next http.Handler, w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(connectionKey{}).(net.Conn)
	expectHeader(conn, false)
	if l.saturated(r.Method == http.MethodGet) && r.URL.Path != "/healthz" && r.URL.Path != "/readyz" {
		w.Header().Set("Connection", "close")
		web.RejectBusy(w, "the node is serving too many requests")
		return
	}
	if r.ProtoMajor == 2 {
		l.addStreams(1)
		defer l.addStreams(-1)
	}
	// A request with a body is waiting until the handler has read all of it. If the
	// handler does not, the server reads the rest afterwards.
	l.setWaiting(conn, r.ContentLength != 0)
	if r.ContentLength != 0 {
		tracked := *r
		tracked.Body = &trackedBody{ReadCloser: r.Body, limiter: l, conn: conn}
		r = &tracked
	}
	next.ServeHTTP(w, r)
}

// trackedBody reports the progress of a request body to the limiter.
type trackedBody struct {
	io.ReadCloser
	limiter *connectionLimiter
	conn    net.Conn
}

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.limiter.setWaiting(b.conn, err != io.EOF)
	return n, err
}

func (l *connectionLimiter) saturated(forReads bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	busy := max(len(l.mu.open)-len(l.mu.waiting), l.mu.streams)
	return busy >= l.limit-l.limit/8 || forReads && busy >= l.limit-l.limit/4
}

func (l *connectionLimiter) addStreams(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.streams += n
}

func (l *connectionLimiter) saturatedLocked() bool {
	return len(l.mu.open)-len(l.mu.waiting) >= l.limit-l.limit/8
}

// setWaiting marks a connection as busy, or as waiting from now on. A connection stays
// displaceable if too many are busy, since bodies can complete after they were admitted.
func (l *connectionLimiter) setWaiting(c net.Conn, waiting bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.open[c] && (waiting || l.saturatedLocked()) {
		l.mu.waiting[c] = time.Now()
	} else {
		delete(l.mu.waiting, c)
	}
}

func (l *connectionLimiter) stateChanged(c net.Conn, state http.ConnState) {
	if state == http.StateIdle {
		expectHeader(c, true)
	}
	displaced := l.record(c, state)
	if encrypted, ok := displaced.(*tls.Conn); ok {
		displaced = encrypted.NetConn() // closing TLS sends an alert, which can block
	}
	if displaced != nil {
		displaced.Close()
	}
}

// record notes the state of a connection, and returns the connection to close, if any.
func (l *connectionLimiter) record(c net.Conn, state http.ConnState) (displaced net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.waiting, c)
	switch state {
	case http.StateNew:
		l.mu.open[c], l.mu.waiting[c] = true, time.Now()
		if len(l.mu.open) > l.limit {
			return l.displaceLocked()
		}
	case http.StateActive, http.StateIdle: // only a handler makes a connection busy
		if l.mu.open[c] {
			l.mu.waiting[c] = time.Now()
		}
	case http.StateClosed, http.StateHijacked:
		delete(l.mu.open, c)
	}
	return nil
}

// displaceLocked forgets the connection that has waited longest, and returns it.
func (l *connectionLimiter) displaceLocked() (longest net.Conn) {
	var oldest time.Time
	for c, since := range l.mu.waiting {
		if longest == nil || since.Before(oldest) {
			longest, oldest = c, since
		}
	}
	delete(l.mu.waiting, longest)
	delete(l.mu.open, longest)
	return longest
}

// net/http parses a header before any handler can reserve memory for it, and a header of short fields
// takes 25 times its size. So only a few connections at a time may be in the middle of a long one.
const (
	// freeHeaderBytes is what a connection may read without a turn. It covers a TLS handshake too.
	freeHeaderBytes = 8 << 10
	// headerTurns is the number of connections that may read more. headerTimeout ends each turn.
	headerTurns = 4
)

// headerListener returns connections that take turns at reading long request headers.
type headerListener struct {
	net.Listener
	turns chan struct{}
}

func limitHeaders(l net.Listener) net.Listener {
	return headerListener{l, make(chan struct{}, headerTurns)}
}

// Accept implements net.Listener.
func (l headerListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &headerConn{Conn: c, turns: l.turns, closed: make(chan struct{}), inHeader: true}, nil
}

// headerConn counts the bytes of the request header that is being read.
type headerConn struct {
	net.Conn
	turns  chan struct{}
	closed chan struct{}

	mu                          sync.Mutex
	read                        int
	inHeader, hasTurn, isClosed bool
}

// expectHeader tells a connection of a headerListener that a header is next, or that it has been read.
func expectHeader(conn net.Conn, next bool) {
	if encrypted, ok := conn.(*tls.Conn); ok {
		// An idle HTTP/2 connection reads other frames too, and no timeout would end its turn.
		conn, next = encrypted.NetConn(), next && encrypted.ConnectionState().NegotiatedProtocol != "h2"
	}
	if c, ok := conn.(*headerConn); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.read, c.inHeader = 0, next
		c.endTurnLocked()
	}
}

// Read implements net.Conn.
func (c *headerConn) Read(p []byte) (int, error) {
	if c.needsTurn() {
		select {
		case c.turns <- struct{}{}:
			c.mu.Lock()
			if c.hasTurn = true; c.isClosed || !c.inHeader {
				c.endTurnLocked()
			}
			c.mu.Unlock()
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inHeader {
		c.read += n
	}
	return n, err
}

func (c *headerConn) needsTurn() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read >= freeHeaderBytes && !c.hasTurn
}

func (c *headerConn) endTurnLocked() {
	if c.hasTurn {
		c.hasTurn = false
		<-c.turns
	}
}

// Close implements net.Conn.
func (c *headerConn) Close() error {
	c.mu.Lock()
	if c.endTurnLocked(); !c.isClosed {
		c.isClosed = true
		close(c.closed)
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http deliver an error response before it closes a connection with unread input.
func (c *headerConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
