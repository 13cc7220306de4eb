package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"example.com/gstate/transport"
)

// The words by which a demo cuts off a member that it has started, and connects it
// again.
const (
	cutOrder     = "cut"
	connectOrder = "connect"
)

// obey does what stands on the lines of the input, until it ends.
func (c *cable) obey(input io.Reader) {
	for lines := bufio.NewScanner(input); lines.Scan(); {
		c.cut(lines.Text() == cutOrder)
	}
}

// cable is a network that can be cut: nothing comes or goes then, and what was
// connected is not any more.
type cable struct {
	transport.Network
	mu struct {
		sync.Mutex
		cut   bool
		conns map[*cableConn]struct{}
	}
}

var errCut = errors.New("the demo has disconnected this node")

// newCable returns a cable in front of a network; nil is the library's own choice.
func newCable(network transport.Network) *cable {
	c := &cable{Network: cmp.Or(network, transport.Loopback)}
	c.mu.conns = make(map[*cableConn]struct{})
	return c
}

// cut breaks all connections and lets none come about, or allows them again.
func (c *cable) cut(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.cut = cut
	for conn := range c.mu.conns {
		if cut {
			_ = conn.Conn.Close()
		}
	}
}

// hold returns the connection as one that ends with a cut.
func (c *cable) hold(conn net.Conn) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.cut {
		return nil, errors.Join(errCut, conn.Close())
	}
	held := &cableConn{Conn: conn, cable: c}
	c.mu.conns[held] = struct{}{}
	return held, nil
}

// Dial implements transport.Network.
func (c *cable) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return c.hold(conn)
}

// Listen implements transport.Network.
func (c *cable) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := c.Network.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	return &cableListener{Listener: listener, cable: c}, nil
}

type cableListener struct {
	net.Listener
	cable *cable
}

// Accept returns the next connection that does not come while the cable is cut.
func (l *cableListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if held, err := l.cable.hold(conn); err == nil {
			return held, nil
		}
	}
}

type cableConn struct {
	net.Conn
	cable *cable
}

func (c *cableConn) Close() error {
	c.cable.mu.Lock()
	delete(c.cable.mu.conns, c)
	c.cable.mu.Unlock()
	return c.Conn.Close()
}
