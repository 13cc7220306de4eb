package httpserver

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/descriptors"
)

// connectionLimiter bounds the connections of an HTTP server, in such a way that no
// client can make a health probe fail.
//
// A connection is either waiting for its client, to send a request or more of a
// request body, or busy. At the limit, a new connection displaces the one that has
// waited longest. An eighth of the connections is never allowed to become busy, so
// there always is one to displace: further requests get status 429 instead. Reads, which
// can wait for long, leave another eighth to writes, so that locks can be renewed and released.
//
// crowding.go has the rules for a process that is running out of file descriptors. Such a process
// queues new connections, so slow clients can delay a probe.
type connectionLimiter struct {
	limit int
	// pressureOn is descriptors.PressureOn, except in tests.
	pressureOn func(net.Conn) descriptors.Pressure
	// freed is signaled when a connection in mu.scarce leaves it or becomes busy.
	freed chan struct{}
	mu    struct {
		sync.Mutex
		// open holds all connections that are not closed or displaced.
		open map[net.Conn]bool
		// waiting holds the time at which each waiting connection last made progress.
		waiting map[net.Conn]time.Time
		// streams counts the HTTP/2 requests in progress. Each takes as much memory as a busy connection.
		streams int
		// scarce holds the open connections that makeRoom has admitted on scarce or reserved descriptors.
		scarce map[net.Conn]bool
		// stalled is when a pause of makeRoom last ended without room.
		stalled time.Time
		// firstFull and lastFull span the latest period in which new connections kept finding the port full.
		firstFull, lastFull time.Time
	}
}

func newLimiter(limit int) *connectionLimiter {
	l := &connectionLimiter{limit: limit, pressureOn: descriptors.PressureOn, freed: make(chan struct{}, 1)}
	l.mu.scarce = make(map[net.Conn]bool)
	l.mu.open, l.mu.waiting = make(map[net.Conn]bool), make(map[net.Conn]time.Time)
	return l
}

type connectionKey struct{}

// limitConnections sets the ConnState and ConnContext of server and wraps its Handler.
func limitConnections(server *http.Server, limit int) *connectionLimiter {
	l := newLimiter(limit)
	server.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateNew {
			l.makeRoom(c)
		}
		l.stateChanged(c, state)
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
	if l.saturated(r.Method == http.MethodGet) && !isProbe(r.URL.Path) {
		w.Header().Set("Connection", "close")
		web.RejectBusy(w, "the node is serving too many requests")
		return
	}
	pressure := l.pressureOn(conn)
	if l.crowded(pressure) {
		w.Header().Set("Connection", "close")
	}
	switch {
	case pressure < descriptors.Scarce || isProbe(r.URL.Path):
	case pressure == descriptors.Reserved || isFeed(r):
		RejectForDescriptors(w)
		return
	case r.Method == http.MethodGet: // an idle reader must not keep a descriptor from the writers
		w.Header().Set("Connection", "close")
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

// isFeed reports whether r asks the CouchDB port for changes that are yet to come. The handler of watches refuses those itself.
func isFeed(r *http.Request) bool {
	feed := r.URL.Query().Get("feed")
	return strings.HasSuffix(r.URL.Path, "/_changes") && feed != "" && feed != "normal"
}

// RejectForDescriptors responds with status 429, and frees the connection's file descriptor.
func RejectForDescriptors(w http.ResponseWriter) {
	w.Header().Set("Connection", "close")
	web.RejectBusy(w, descriptors.Reason)
}

func isProbe(path string) bool {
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
		l.signalFreedLocked(c)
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
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.waiting, c)
	switch state {
	case http.StateNew:
		l.mu.open[c], l.mu.waiting[c] = true, time.Now()
		if len(l.mu.open) > l.limit {
			displaced, _ = l.longestWaitingLocked(l.mu.open)
			l.forgetLocked(displaced)
		}
	case http.StateActive, http.StateIdle: // only a handler makes a connection busy
		if l.mu.open[c] {
			l.mu.waiting[c] = time.Now()
		}
	case http.StateClosed, http.StateHijacked:
		l.forgetLocked(c)
	}
	return displaced
}

// longestWaitingLocked returns the connection of a set that has waited longest, and how many of the set are waiting.
func (l *connectionLimiter) longestWaitingLocked(among map[net.Conn]bool) (longest net.Conn, waiting int) {
	var oldest time.Time
	for c, since := range l.mu.waiting {
		if !among[c] {
			continue
		}
		if waiting++; longest == nil || since.Before(oldest) {
			longest, oldest = c, since
		}
	}
	return longest, waiting
}

// forgetLocked stops counting a connection that is closed or displaced.
func (l *connectionLimiter) forgetLocked(c net.Conn) {
	delete(l.mu.waiting, c)
	delete(l.mu.open, c)
	l.signalFreedLocked(c)
	delete(l.mu.scarce, c)
}

// signalFreedLocked wakes awaitRoom if c has a scarce descriptor.
func (l *connectionLimiter) signalFreedLocked(c net.Conn) {
	if l.mu.scarce[c] {
		select {
		case l.freed <- struct{}{}:
		default:
		}
	}
}
