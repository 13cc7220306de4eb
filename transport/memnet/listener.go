package memnet

import (
	"fmt"
	"net"
	"sync"
	"syscall"
)

// maxBacklog is the listen backlog. Dials block while this many connections await Accept.
const maxBacklog = 128

// listener implements net.Listener. Its fields are guarded by Network.mu.
type listener struct {
	net  *Network
	host string
	addr address

	// queue holds the connections that await Accept, at most maxBacklog.
	queue []*conn

	// wake is signalled when the queue grows or the listener closes.
	wake *sync.Cond

	closed bool
}

// connect creates a connection from a host, queues one end for Accept and returns the other.
func (l *listener) connect(from *Host) *conn {
	local := address(fmt.Sprintf("%s:%d", from.name, l.net.nextPort()))
	dialled, accepted := l.net.connect(local, l.addr)
	l.queue = append(l.queue, accepted)
	l.wake.Signal()
	return dialled
}

// Accept blocks until a connection arrives or the listener is closed.
func (l *listener) Accept() (net.Conn, error) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	for len(l.queue) == 0 && !l.closed {
		l.wake.Wait()
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: "mem", Addr: l.addr, Err: net.ErrClosed}
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	l.net.changed.Broadcast()
	return c, nil
}

// Close stops listening and resets the queued connections. Accepted connections stay open.
func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "mem", Addr: l.addr, Err: net.ErrClosed}
	}
	l.shut()
	return nil
}

// shut closes the listener, for Close or Crash. It wakes the dials that are blocked on a full
// backlog, which then fail.
func (l *listener) shut() {
	l.closed = true
	l.net.mu.listeners = remove(l.net.mu.listeners, l)
	for _, c := range l.queue {
		c.shut(syscall.ECONNRESET)
	}
	l.queue = nil
	l.wake.Broadcast()
	l.net.changed.Broadcast()
}

// Addr returns the listening address, with the actual port if port 0 was requested.
func (l *listener) Addr() net.Addr { return l.addr }
