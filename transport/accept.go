package transport

import (
	"errors"
	"net"
	"slices"
	"time"
)

// Bounds of the accept loop's exponential backoff after an error such as too many
// open files.
const (
	acceptMinBackoff = 5 * time.Millisecond
	acceptMaxBackoff = time.Second
)

// accept accepts connections until the listener is closed, and retries after any
// other error.
func (t *Transport) accept() {
	wait := acceptMinBackoff
	for {
		raw, err := t.listener.Accept()
		switch {
		case err == nil:
			wait = acceptMinBackoff
			t.startConn(raw)
		case t.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			t.log.Warn("cannot accept a connection; retrying", "error", err, "retry", wait)
			select {
			case <-time.After(wait):
			case <-t.ctx.Done():
			}
			wait = min(2*wait, acceptMaxBackoff)
		}
	}
}

// startConn registers an accepted connection and starts a goroutine to serve it.
func (t *Transport) startConn(raw net.Conn) {
	c, err := t.track(raw, "", 0)
	if err != nil {
		return
	}
	if oldest := t.addPending(c); oldest != nil {
		oldest.Close()
	}
	if !t.start(func() { t.serveConn(c) }) {
		c.Close()
	}
}

// addPending registers a connection whose handshake is pending. If there are too many,
// it returns the oldest for the caller to close. A member completes its handshake
// quickly, so idle connections from other hosts cannot lock it out.
func (t *Transport) addPending(c *conn) (oldest *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.pending) == maxPendingHandshakes {
		oldest = t.mu.pending[0]
		t.mu.pending = slices.Delete(t.mu.pending, 0, 1)
	}
	t.mu.pending = append(t.mu.pending, c)
	return oldest
}

// removePending unregisters a pending connection. It returns false if the connection was
// already evicted.
func (t *Transport) removePending(c *conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.Index(t.mu.pending, c)
	if at < 0 {
		return false
	}
	t.mu.pending = slices.Delete(t.mu.pending, at, at+1)
	return true
}

// serveConn performs the handshake on an accepted connection and serves it until it
// closes. A Raft connection is handed over to Raft instead.
func (t *Transport) serveConn(c *conn) {
	p, err := t.acceptHandshake(c)
	switch {
	case err != nil:
		c.Close()
	case p.stream == streamGuest:
		t.serveGuest(c, p)
	case p.stream == streamRaft:
		t.handOver(c)
	case p.stream == streamReplication:
		defer c.Close()
		(*t.replication.Load())(t.ctx, p.from, heededConn{c})
	case p.stream == streamMirrorFeed:
		defer c.Close()
		t.mirrors.Load().Feed(t.ctx, p.from, c)
	default:
		t.serve(c, p)
	}
}
