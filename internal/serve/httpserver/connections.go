package httpserver

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/descriptors"
)

// connectionLimiter bounds the connections of an HTTP server, in such a way that no
// client can make a health probe fail. It never delays accepting, because a probe would wait in the same queue.
//
// A connection is either waiting for its client, to send a request or more of a
// request body, or busy. At the limit, a new connection displaces the one that has
// waited longest. Requests get status 429 in this order:
//
//  1. Waiters, which wait for another client, may take 12/16 of the limit. They could otherwise keep out the
//     write that ends their wait, and the metrics that explain it.
//  2. GET requests are refused once 13/16 are busy, so that locks can be renewed and released. So are
//     batches, which may consist of reads. Their clients then send each call by itself.
//  3. All but the probes are refused once 14/16 are busy, so that there always is a connection to displace.
//
// Ports has similar rules for the file descriptors, which all ports of the process share.
type connectionLimiter struct {
	limit int
	// maxWaits, maxReads and maxBusy are the bounds of the three steps.
	maxWaits, maxReads, maxBusy int
	// ports.mu guards the fields below.
	ports *Ports
	// open holds all connections that are not closed or displaced.
	open map[net.Conn]bool
	// waiting holds the time at which each waiting connection last made progress.
	waiting map[net.Conn]time.Time
	// streams counts the HTTP/2 requests in progress. Each takes as much memory as a busy connection.
	streams int
	// waiters counts the requests that may wait for another client, and waitersOn those of each connection that has any.
	waiters   int
	waitersOn map[net.Conn]int
}

func (p *Ports) newLimiter(limit int) *connectionLimiter {
	l := &connectionLimiter{
		limit: limit, maxBusy: limit - limit/8,
		ports: p, open: make(map[net.Conn]bool), waiting: make(map[net.Conn]time.Time), waitersOn: make(map[net.Conn]int),
	}
	// Even on a small port, each step leaves a connection to the next.
	l.maxReads = min(limit-limit/4+limit/16, l.maxBusy-1)
	l.maxWaits = min(limit-limit/4, l.maxReads-1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limiters = append(p.limiters, l)
	return l
}

type connectionKey struct{}

// limitConnections sets the ConnState and ConnContext of server and wraps its Handler.
func (p *Ports) limitConnections(server *http.Server, limit int) *connectionLimiter {
	l := p.newLimiter(limit)
	server.ConnState = func(c net.Conn, state http.ConnState) {
		l.stateChanged(c, state)
		if state == http.StateNew {
			for _, displaced := range p.accepted(descriptors.Free(c)) {
				closeDisplaced(displaced)
			}
		}
	}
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
	mayBeRead := r.Method == http.MethodGet || r.URL.Path == api.BatchRoute
	if reason := l.rejection(mayBeRead); reason != "" && !IsProbe(r.URL.Path) {
		w.Header().Set("Connection", "close")
		web.RejectBusy(w, reason)
		return
	}
	if r.ProtoMajor == 2 {
		l.addStreams(1)
		defer l.addStreams(-1)
	}
	// A request with a body is waiting until the handler has read all of it. If the
	// handler does not, the server reads the rest afterwards.
	l.setWaiting(conn, r.ContentLength != 0)
	gate := &waitGate{limiter: l, conn: conn}
	defer gate.end()
	r = r.WithContext(descriptors.WithGate(r.Context(), gate))
	if r.ContentLength != 0 {
		r.Body = &trackedBody{ReadCloser: r.Body, limiter: l, conn: conn}
	}
	next.ServeHTTP(w, r)
}

// IsProbe reports whether path is that of a liveness or readiness probe, which an overload must not fail.
func IsProbe(path string) bool {
	return path == "/healthz" || path == "/healthz/node" || path == "/readyz" || path == "/readyz/node"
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

// rejection returns why a new request is rejected, or "" if it is not.
func (l *connectionLimiter) rejection(isRead bool) string {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	switch requests := max(l.busyLocked(), l.streams); {
	case requests >= l.maxBusy || isRead && requests >= l.maxReads:
		return "the node is serving too many requests"
	case l.ports.saturatedLocked():
		return descriptors.Reason
	}
	return ""
}

func (l *connectionLimiter) busyLocked() int { return len(l.open) - len(l.waiting) }

func (l *connectionLimiter) addStreams(n int) {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	l.streams += n
}

// setWaiting marks a connection as busy, or as waiting from now on. A connection stays
// displaceable if too many are busy, since bodies can complete after they were admitted.
func (l *connectionLimiter) setWaiting(c net.Conn, waiting bool) {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	if l.open[c] && (waiting || l.busyLocked() >= l.maxBusy || l.ports.saturatedLocked()) {
		l.waiting[c] = time.Now()
	} else {
		delete(l.waiting, c)
	}
}

// idleChanged is like stateChanged, but counts a connection only while it has no request.
func (l *connectionLimiter) idleChanged(c net.Conn, state http.ConnState) {
	if state != http.StateNew {
		expectHeader(c, state == http.StateIdle)
	}
	if state == http.StateNew || state == http.StateIdle {
		l.stateChanged(c, http.StateNew)
	} else {
		l.stateChanged(c, http.StateClosed)
	}
}

func (l *connectionLimiter) stateChanged(c net.Conn, state http.ConnState) {
	if state == http.StateIdle {
		expectHeader(c, true)
	}
	closeDisplaced(l.record(c, state))
}

// closeDisplaced closes a connection, which may be nil, without blocking.
func closeDisplaced(displaced net.Conn) {
	if encrypted, ok := displaced.(*tls.Conn); ok {
		displaced = encrypted.NetConn() // closing TLS sends an alert, which can block
	}
	if displaced != nil {
		displaced.Close()
	}
}

// record notes the state of a connection, and returns the connection to close, if any.
func (l *connectionLimiter) record(c net.Conn, state http.ConnState) (displaced net.Conn) {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	delete(l.waiting, c)
	switch state {
	case http.StateNew:
		l.open[c], l.waiting[c] = true, time.Now()
		if len(l.open) > l.limit {
			return displaceLocked(l)
		}
	case http.StateActive, http.StateIdle: // only a handler makes a connection busy
		if l.open[c] {
			l.waiting[c] = time.Now()
		}
	case http.StateClosed, http.StateHijacked:
		delete(l.open, c)
	}
	return nil
}

// displaceLocked forgets the connection that has waited longest among those of the limiters, and returns it.
func displaceLocked(limiters ...*connectionLimiter) (longest net.Conn) {
	var oldest time.Time
	for _, l := range limiters {
		for c, since := range l.waiting {
			if longest == nil || since.Before(oldest) {
				longest, oldest = c, since
			}
		}
	}
	for _, l := range limiters {
		delete(l.waiting, longest)
		delete(l.open, longest)
	}
	return longest
}
