package scheduling

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"example.com/gstate/internal/names"
)

// Network is a network whose TCP sockets are polled while the process is overloaded. Package transport
// finds the Monitor's methods Stretch and Yield through it.
type Network struct {
	names.Sockets
	*Monitor
}

// Listen implements names.Sockets.
func (n Network) Listen(ctx context.Context, address string) (net.Listener, error) {
	below, err := n.Sockets.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	l := &listener{Listener: below, poller: &n.poller}
	if tcp, ok := below.(*net.TCPListener); ok {
		l.socket = n.poller.add(tcp, tcp.SetDeadline)
	}
	return l, nil
}

// Dial implements names.Sockets.
func (n Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	below, err := n.Sockets.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return polled(below, &n.poller), nil
}

// listener accepts polled connections.
type listener struct {
	net.Listener
	poller *poller
	// socket is nil if the listener itself cannot be polled.
	socket *socket
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		if l.socket != nil {
			l.socket.awaitReadable()
		}
		below, err := l.Listener.Accept()
		if err == nil {
			return polled(below, l.poller), nil
		}
		if l.socket == nil || !errors.Is(err, os.ErrDeadlineExceeded) || !l.socket.resume() {
			return nil, err
		}
	}
}

func (l *listener) Close() error {
	if l.socket != nil {
		defer l.socket.close()
	}
	return l.Listener.Close()
}

// conn is a TCP connection whose reader waits for the poller while that is active. It hides the other
// methods of *net.TCPConn, because WriteTo would bypass Read.
type conn struct {
	net.Conn
	socket *socket
}

// polled returns a conn, or c itself if that cannot be polled.
func polled(c net.Conn, p *poller) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	s := p.add(tcp, tcp.SetReadDeadline)
	if s == nil {
		return c
	}
	return &conn{Conn: c, socket: s}
}

func (c *conn) Read(p []byte) (int, error) {
	for {
		c.socket.awaitReadable()
		n, err := c.Conn.Read(p)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) || !c.socket.resume() {
			return n, err
		}
	}
}

func (c *conn) SetReadDeadline(t time.Time) error { return c.socket.setDeadline(t) }

func (c *conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

func (c *conn) Close() error {
	defer c.socket.close()
	return c.Conn.Close()
}

// SyscallConn lets package descriptors find the connection's descriptor.
func (c *conn) SyscallConn() (syscall.RawConn, error) { return c.socket.raw, nil }
