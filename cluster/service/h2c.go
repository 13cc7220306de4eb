package service

import (
	"net"
	"net/http"
	"time"
)

// Package golang.org/x/net/http2/h2c hijacks the connection of an HTTP/2 preface, and serves all of that connection's
// requests within the preface's handler. A shutdown must drain that handler while it has requests, and only then.
// The package reports this to the server's ConnState hook.

// h2cFlush is how long an h2c connection stays open after its last request. It turns idle before it has sent the end
// of the response.
const h2cFlush = 100 * time.Millisecond

// h2cSilence is how long a shutdown waits for a client that neither sends anything on an idle connection nor closes it.
const h2cSilence = 3 * time.Second

// isPreface reports whether r is the preface of HTTP/2, which the HTTP/1 server passes to its handler.
func isPreface(r *http.Request) bool { return r.Method == "PRI" && r.RequestURI == "*" }

// h2cConn is a connection that the handler of a preface has hijacked. The hook may get a wrapper of it, so
// it identifies itself through its address.
type h2cConn struct {
	net.Conn
	q *request

	// q.mu guards the remaining fields.

	// idleSince is when the connection finished its last request, or zero if it has requests.
	idleSince time.Time
	lastRead  time.Time
	// writes counts the calls of Write in progress.
	writes int
	// ended reports that the HTTP/2 server is cut off from the client, and halfClosed that the client will read EOF.
	ended, halfClosed bool
	// holdUntil is the earliest time at which Read reports an error.
	holdUntil time.Time
}

type h2cAddr struct {
	net.Addr
	conn *h2cConn
}

func (c *h2cConn) RemoteAddr() net.Addr { return h2cAddr{c.Conn.RemoteAddr(), c} }

// observeH2C returns a ConnState hook that records when an h2c connection is idle, and then calls next, which may be nil.
func observeH2C(next func(net.Conn, http.ConnState)) func(net.Conn, http.ConnState) {
	return func(conn net.Conn, state http.ConnState) {
		// For a new connection, RemoteAddr can wait for a PROXY header. A request that is tracked twice has two wrappers.
		for state == http.StateActive || state == http.StateIdle {
			address, ok := conn.RemoteAddr().(h2cAddr)
			if !ok {
				break
			}
			address.conn.setIdle(state == http.StateIdle)
			conn = address.conn.Conn
		}
		if next != nil {
			next(conn, state)
		}
	}
}

func (c *h2cConn) setIdle(idle bool) {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	c.idleSince = time.Time{}
	if idle {
		c.idleSince = time.Now()
	}
}

// Read discards what arrives after the end, so that no request runs whose response cannot be sent.
func (c *h2cConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		c.q.mu.Lock()
		c.lastRead = time.Now()
		ended, holdUntil := c.ended, c.holdUntil
		c.q.mu.Unlock()
		if !ended || len(p) == 0 {
			return n, err
		}
		if err != nil {
			time.Sleep(time.Until(holdUntil))
			return 0, err
		}
	}
}

// Write discards p after the end. An error would make the HTTP/2 server close the connection.
func (c *h2cConn) Write(p []byte) (n int, err error) {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	if !c.ended {
		c.writes++
		c.q.mu.Unlock()
		n, err = c.Conn.Write(p)
		c.q.mu.Lock()
		c.writes--
	}
	if c.ended {
		return len(p), nil
	}
	return n, err
}

// isIdleLocked reports whether q is an h2c connection that has nothing left to serve or to write.
func (q *request) isIdleLocked() bool {
	c := q.h2c
	return c != nil && c.writes == 0 && !c.idleSince.IsZero() && time.Since(c.idleSince) >= h2cFlush
}

// closeWriteLocked lets the client read EOF after all that has been written, if the connection supports that.
func (c *h2cConn) closeWriteLocked() {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && !c.ended && half.CloseWrite() == nil {
		c.ended, c.halfClosed = true, true
	}
}

// drainLocked ends an idle connection, and reports whether its client may still be reading. A client sends window
// updates while it reads. After Close, the kernel would respond to those with a reset, and drop the unsent data.
func (c *h2cConn) drainLocked() bool {
	c.closeWriteLocked()
	return c.halfClosed && min(time.Since(c.idleSince), time.Since(c.lastRead)) < h2cSilence
}

// abortLocked fails all unfinished responses, because the service cannot see which of them a cancellation cuts.
// The preface's handler keeps running for lastWrite, and so keeps the node open for their handlers.
func (c *h2cConn) abortLocked() {
	c.closeWriteLocked()
	c.ended, c.holdUntil = true, time.Now().Add(lastWrite)
}
