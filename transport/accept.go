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
	acceptFirstWait = 5 * time.Millisecond
	acceptLastWait  = time.Second
)

// accept accepts connections until the listener is closed, and retries after any
// other error.
func (t *Transport) accept() {
	wait := acceptFirstWait
	for {
		raw, err := t.listener.Accept()
		switch {
		case err == nil:
			wait = acceptFirstWait
			t.receive(raw)
		case t.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			t.log.Warn("cannot accept a connection; retrying", "error", err, "retry", wait)
			t.pause(wait)
			wait = min(2*wait, acceptLastWait)
		}
	}
}

// pause sleeps for d or until the transport closes.
func (t *Transport) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.ctx.Done():
	}
}

// receive registers an accepted connection and starts a goroutine to serve it.
func (t *Transport) receive(raw net.Conn) {
	c, err := t.track(raw, "", 0)
	if err != nil {
		return
	}
	if oldest := t.expect(c); oldest != nil {
		oldest.Close()
	}
	if !t.start(func() { t.attend(c) }) {
		c.Close()
	}
}

// expect registers a connection whose handshake is pending. If there are too many,
// it returns the oldest for the caller to close. A member completes its handshake
// quickly, so idle connections from other hosts cannot lock it out.
func (t *Transport) expect(c *conn) (oldest *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.greeting) == maxGreetings {
		oldest = t.mu.greeting[0]
		t.mu.greeting = slices.Delete(t.mu.greeting, 0, 1)
	}
	t.mu.greeting = append(t.mu.greeting, c)
	return oldest
}

// heard unregisters a pending connection. It returns false if the connection was
// already evicted.
func (t *Transport) heard(c *conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.Index(t.mu.greeting, c)
	if at < 0 {
		return false
	}
	t.mu.greeting = slices.Delete(t.mu.greeting, at, at+1)
	return true
}

// attend performs the handshake on an accepted connection and serves it until it
// closes. A Raft connection is handed over to Raft instead.
func (t *Transport) attend(c *conn) {
	p, err := t.welcome(c)
	switch {
	case err != nil:
		c.Close()
	case p.stream == streamGuest:
		t.serveGuest(c, p)
	case p.stream == streamRaft:
		t.handOver(c)
	default:
		t.serve(c, p)
	}
}
