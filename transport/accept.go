package transport

import (
	"errors"
	"net"
	"slices"
	"time"
)

// Waits of the accept loop after an error, such as too many open files: doubled
// from the first to the last, so that a passing one costs little and a lasting
// one no processor time.
const (
	acceptFirstWait = 5 * time.Millisecond
	acceptLastWait  = time.Second
)

// accept takes connections until the listener is closed. Other errors of the
// listener pass.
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

// pause waits, but not beyond Close.
func (t *Transport) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.ctx.Done():
	}
}

// receive begins the service of an accepted connection.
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

// expect adds a connection to those that have to say who they are, and returns the
// one that gives way for it, if there are too many. That is the one that has taken
// the longest: a member is done in a moment, and would not come in any more if
// strangers kept their places.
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

// heard takes a connection off that list. It is false for one that has given way.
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

// attend serves an accepted connection from its preface to its end; Raft's ends
// here when Raft has taken it.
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
