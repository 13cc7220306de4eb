package httpserver

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
)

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

// LimitHeaders makes the connections of l take turns at long headers. Only a server of this package may serve them.
func LimitHeaders(l net.Listener) net.Listener {
	return headerListener{l, make(chan struct{}, headerTurns)}
}

// Accept implements net.Listener.
func (l headerListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if _, encrypted := c.(interface{ ConnectionState() tls.ConnectionState }); err != nil || encrypted {
		return c, err // a wrapper would hide the encryption from net/http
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

// NetConn returns the wrapped connection.
func (c *headerConn) NetConn() net.Conn { return c.Conn }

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
			c.hasTurn = true
			if c.isClosed || !c.inHeader {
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
	c.endTurnLocked()
	if !c.isClosed {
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

// ReadFrom lets net/http send files without copying them.
func (c *headerConn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(c.Conn, r) }

// Unwrap returns conn as the listener that was passed to LimitHeaders has accepted it.
func Unwrap(conn net.Conn) net.Conn {
	if c, ok := conn.(*headerConn); ok {
		return c.Conn
	}
	return conn
}
