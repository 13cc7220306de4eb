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

// isPreface reports whether r is the preface of HTTP/2, which the HTTP/1 server passes to its handler.
func isPreface(r *http.Request) bool { return r.Method == "PRI" && r.RequestURI == "*" }

// h2cConn is a connection that the handler of a preface has hijacked. The hook may get a wrapper of it, so
// it identifies itself through its address.
type h2cConn struct {
	net.Conn
	q *request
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
			address.conn.q.setIdle(state == http.StateIdle)
			conn = address.conn.Conn
		}
		if next != nil {
			next(conn, state)
		}
	}
}

func (q *request) setIdle(idle bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.idleSince = (time.Time{}); idle {
		q.idleSince = time.Now()
	}
}

// isIdleLocked reports whether q is an h2c connection that has nothing left to serve or to send.
func (q *request) isIdleLocked() bool {
	return !q.idleSince.IsZero() && time.Since(q.idleSince) >= h2cFlush
}
