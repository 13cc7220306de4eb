package server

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

// readCommands applies one command per line until input ends.
func (c *partitionNetwork) readCommands(input io.Reader) {
	for lines := bufio.NewScanner(input); lines.Scan(); {
		c.setPartitioned(lines.Text() == PartitionCommand)
	}
}

// partitionNetwork is a network that can be partitioned. A partition closes all open connections and rejects
// new ones in both directions.
type partitionNetwork struct {
	transport.Network
	mu struct {
		sync.Mutex
		cut   bool
		conns map[*partitionConn]struct{}
	}
}

var errPartitioned = errors.New("the demo has disconnected this node")

// newPartitionNetwork wraps network, or transport.Loopback if network is nil.
func newPartitionNetwork(network transport.Network) *partitionNetwork {
	c := &partitionNetwork{Network: cmp.Or(network, transport.Loopback)}
	c.mu.conns = make(map[*partitionConn]struct{})
	return c
}

func (c *partitionNetwork) setPartitioned(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.cut = cut
	for conn := range c.mu.conns {
		if cut {
			_ = conn.Conn.Close()
		}
	}
}

// track tracks conn so that a partition closes it. During a partition it closes conn and fails.
func (c *partitionNetwork) track(conn net.Conn) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.cut {
		return nil, errors.Join(errPartitioned, conn.Close())
	}
	held := &partitionConn{Conn: conn, network: c}
	c.mu.conns[held] = struct{}{}
	return held, nil
}

// Dial implements transport.Network.
func (c *partitionNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return c.track(conn)
}

// Listen implements transport.Network.
func (c *partitionNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := c.Network.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	return &partitionListener{Listener: listener, network: c}, nil
}

type partitionListener struct {
	net.Listener
	network *partitionNetwork
}

// Accept returns the next connection, dropping those that arrive during a partition.
func (l *partitionListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if held, err := l.network.track(conn); err == nil {
			return held, nil
		}
	}
}

type partitionConn struct {
	net.Conn
	network *partitionNetwork
}

func (c *partitionConn) Close() error {
	c.network.mu.Lock()
	delete(c.network.mu.conns, c)
	c.network.mu.Unlock()
	return c.Conn.Close()
}

// Commands that the demo sends to a node's standard input to partition and reconnect it.
const (
	PartitionCommand = "cut"
	ReconnectCommand = "connect"
)
