package httpserver

import (
	"context"
	"net"
	"net/http"
	"time"

	"example.com/gstate/internal/descriptors"
)

// Closing a connection fails the request that its client may be sending. A port that is short of file descriptors
// therefore prefers two harmless means: it ends keep-alive with a response, and it leaves new connections in the
// listener's backlog, where they need no descriptor. A service's server uses only the first.

// idleGrace is how long a connection may wait for its client before it is displaced for its descriptor. It is also the
// longest pause in accepting, so it is below the 1 s after which Kubernetes fails a probe by default.
const idleGrace = 800 * time.Millisecond

type limiterKey struct{}

// attach is the ConnContext that LimitKeepAlive needs.
func (l *connectionLimiter) attach(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(context.WithValue(ctx, limiterKey{}, l), connectionKey{}, c)
}

// LimitKeepAlive makes the response to r the last of its connection, if idle connections would otherwise use up the
// file descriptors. It affects only HTTP/1 requests to a server from New.
func LimitKeepAlive(w http.ResponseWriter, r *http.Request) {
	l, ok := r.Context().Value(limiterKey{}).(*connectionLimiter)
	if !ok || r.ProtoMajor != 1 || r.Header.Get("Upgrade") != "" {
		return
	}
	if l.crowded(l.pressureOn(r.Context().Value(connectionKey{}).(net.Conn))) {
		w.Header().Set("Connection", "close")
	}
}

// crowded reports whether a connection that was accepted under pressure should close after its response.
func (l *connectionLimiter) crowded(pressure descriptors.Pressure) bool {
	if pressure == descriptors.Ample {
		return false
	}
	step := descriptors.Step()
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.waiting) > step || pressure == descriptors.Scarce && len(l.mu.scarce) > step || pressure == descriptors.Reserved
}

// makeRoom keeps a port from taking the reserved descriptors. It runs in the server's accept loop, which it pauses while
// the port is full. If many connections still wait for their clients after a pause, those clients are stalled, and a probe
// may be queued behind any number of them. The port then empties its backlog without further pauses, and displaces
// connections of any age.
func (l *connectionLimiter) makeRoom(newest net.Conn) {
	pressure := l.pressureOn(newest)
	if pressure == descriptors.Ample {
		return
	}
	closeDisplaced(l.displace(false))
	if pressure == descriptors.Low {
		return
	}
	if !l.awaitRoom() {
		closeDisplaced(l.displace(true))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.scarce[newest] = true
}

// displace forgets and returns a connection that has been idle for idleGrace, or, if the port is stalled, an idle
// one on a scarce descriptor. It returns nil if there is none, or if few connections are waiting.
func (l *connectionLimiter) displace(stalled bool) net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	among := l.mu.open
	if stalled {
		among = l.mu.scarce
	}
	longest, waiting := l.longestWaitingLocked(among)
	if waiting < descriptors.Step() || !stalled && time.Since(l.mu.waiting[longest]) < idleGrace {
		return nil
	}
	l.forgetLocked(longest)
	return longest
}

// awaitRoom waits until the port may take another scarce descriptor. It returns false if the port is stalled.
func (l *connectionLimiter) awaitRoom() bool {
	timeout := time.After(idleGrace)
	for {
		l.mu.Lock()
		room, stalled := l.hasRoomLocked(), time.Since(l.mu.stalled) < idleGrace
		var overdue <-chan time.Time // fires when busy connections stop counting, if that precedes the timeout
		if left := idleGrace - l.mu.lastFull.Sub(l.mu.firstFull); !room && left > 0 && left < idleGrace {
			overdue = time.After(left)
		}
		l.mu.Unlock()
		if room || stalled {
			return room
		}
		select {
		case <-l.freed:
		case <-overdue:
		case <-timeout:
			return l.endPause()
		}
	}
}

// endPause records that the port has been full for a whole pause. It returns false if the port is stalled.
func (l *connectionLimiter) endPause() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.lastFull = time.Now()
	if l.fewWaitingLocked() {
		return true
	}
	l.mu.stalled = l.mu.lastFull
	return false
}

// hasRoomLocked reports whether a new connection need not wait, and records if the port is full. Only a burst is queued.
// Once the port has been full for idleGrace, busy connections no longer count, because every probe would wait for
// them. Requests on the reserved descriptors then get status 429.
func (l *connectionLimiter) hasRoomLocked() bool {
	// Keep-alive ends above one step, so the remaining quarter is free for connections that come and go.
	step, now := descriptors.Step(), time.Now()
	if len(l.mu.scarce) < step*5/4 {
		return true
	}
	if now.Sub(l.mu.lastFull) > idleGrace {
		l.mu.firstFull = now
	}
	l.mu.lastFull = now
	return now.Sub(l.mu.firstFull) >= idleGrace && l.fewWaitingLocked()
}

// fewWaitingLocked reports whether the scarce connections that wait for their clients are no more than keep-alive leaves idle.
func (l *connectionLimiter) fewWaitingLocked() bool {
	_, waiting := l.longestWaitingLocked(l.mu.scarce)
	return waiting <= descriptors.Step()
}
