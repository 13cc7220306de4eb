package networks

import (
	"context"
	"net"
	"sync/atomic"

	"example.com/gstate/jepsen-like/internal/faults/names"
	"example.com/gstate/transport/memnet"
)

// machine is a transport.Network that resolves names and counts the bytes that it receives.
type machine struct {
	host     *memnet.Host
	names    *names.Table
	received *atomic.Int64
}

// LookupHost is the optional method through which the transport resolves names.
func (m machine) LookupHost(ctx context.Context, host string) ([]string, error) {
	return m.names.LookupHost(ctx, host)
}

// Dial resolves a name within the deadline of ctx, as net.Dialer does.
func (m machine) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	answers, err := m.LookupHost(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "mem", Err: err}
	}
	conn, err := m.host.Dial(ctx, net.JoinHostPort(answers[0], port))
	if err != nil {
		return nil, err
	}
	return countingConn{conn, m.received}, nil
}

func (m machine) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := m.host.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	return countingListener{listener, m.received}, nil
}

type countingListener struct {
	net.Listener
	received *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{conn, l.received}, nil
}

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}
