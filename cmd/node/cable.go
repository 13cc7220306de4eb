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

// Commands that the demo sends to a node's standard input to partition and reconnect it.
const (
	cutOrder     = "cut"
	connectOrder = "connect"
)

// obey applies one command per line until input ends.
func (c *cable) obey(input io.Reader) {
	for lines := bufio.NewScanner(input); lines.Scan(); {
		c.cut(lines.Text() == cutOrder)
	}
}

// cable is a network that can be partitioned. A partition closes all open connections and rejects
// new ones in both directions.
type cable struct {
	transport.Network
	mu struct {
		sync.Mutex
		cut   bool
		conns map[*cableConn]struct{}
	}
}

var errCut = errors.New("the demo has disconnected this node")

// newCable wraps network, or transport.Loopback if network is nil.
func newCable(network transport.Network) *cable {
	c := &cable{Network: cmp.Or(network, transport.Loopback)}
	c.mu.conns = make(map[*cableConn]struct{})
	return c
}

// cut starts or heals the partition.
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

// hold tracks conn so that a partition closes it. During a partition it closes conn and fails.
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

// Accept returns the next connection, dropping those that arrive during a partition.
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
