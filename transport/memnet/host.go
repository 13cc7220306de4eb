package memnet

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// Host is one machine on a [Network]. It dials from its own name and listens at its
// own addresses. It implements transport.Network and is safe for concurrent use.
type Host struct {
	net  *Network
	name string
	// dead is set by Crash and guarded by Network.mu.
	dead bool
}

// Listen listens at the given address, whose host part must be empty or this host's
// name. Port 0 picks a free port. Listen does not block. The error wraps
// syscall.EADDRINUSE if the address is taken, syscall.EADDRNOTAVAIL if it belongs
// to another host, and syscall.ENETDOWN if this host has crashed.
func (h *Host) Listen(ctx context.Context, at string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	l, err := h.listen(at)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "mem", Addr: address(at), Err: err}
	}
	return l, nil
}

// listen fills in the default host and port and binds the address. Network.mu must be held.
func (h *Host) listen(at string) (*listener, error) {
	host, port := split(at)
	if host == "" {
		host = h.name
	}
	if port == "0" {
		port = fmt.Sprint(h.net.nextPort())
	}
	if port != "" {
		at = host + ":" + port
	}
	switch {
	case h.dead:
		return nil, syscall.ENETDOWN
	case host != h.name:
		return nil, syscall.EADDRNOTAVAIL
	case h.net.listening(at) != nil:
		return nil, syscall.EADDRINUSE
	}
	l := &listener{net: h.net, host: host, addr: address(at), wake: sync.NewCond(&h.net.mu.Mutex)}
	h.net.mu.listeners = append(h.net.mu.listeners, l)
	h.net.changed.Broadcast()
	return l, nil
}

// Dial connects to the given address, which takes the latency of one round trip. It
// blocks while either direction is cut, held or paused or the listener's queue is
// full, until ctx is done. The error wraps the context's error,
// syscall.ECONNREFUSED if nothing listens there, or syscall.ENETDOWN if this host
// has crashed.
func (h *Host) Dial(ctx context.Context, to string) (net.Conn, error) {
	stop := context.AfterFunc(ctx, h.net.wakeDials)
	defer stop()
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	c, err := h.dial(ctx, to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "mem", Addr: address(to), Err: err}
	}
	return c, nil
}

// dial performs a connection attempt. Network.mu must be held. It rechecks every condition after
// each wait, so the attempt sees the listener and the faults as they are when it arrives.
func (h *Host) dial(ctx context.Context, to string) (*conn, error) {
	host, _ := split(to)
	forward, back := route{h.name, host}, route{host, h.name}
	for arrived := false; ; {
		l := h.net.listening(to)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case h.dead:
			return nil, syscall.ENETDOWN
		case h.net.blocked(forward) || h.net.blocked(back):
			h.net.changed.Wait()
		case !arrived:
			h.net.sleepRoundTrip(ctx, h.net.delay(forward, 0)+h.net.delay(back, 0))
			arrived = true
		case l == nil:
			return nil, syscall.ECONNREFUSED
		case len(l.queue) == maxBacklog:
			h.net.changed.Wait()
		default:
			return l.connect(h), nil
		}
	}
}

// sleepRoundTrip releases n.mu and sleeps for the round-trip time d, or until ctx is done.
func (n *Network) sleepRoundTrip(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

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
	wake   *sync.Cond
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
