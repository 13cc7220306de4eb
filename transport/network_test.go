package transport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
)

// countingNetwork counts the dials.
type countingNetwork struct {
	Network
	dials atomic.Int32
}

func (n *countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.dials.Add(1)
	return n.Network.Dial(ctx, address)
}

// flakyNetwork creates listeners whose Accept fails a few times before each connection.
type flakyNetwork struct {
	Network
	failures int
}

func (n flakyNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := n.Network.Listen(ctx, address)
	return &flakyListener{Listener: l, each: n.failures}, err
}

type flakyListener struct {
	net.Listener
	each, failed int
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if l.failed < l.each {
		l.failed++
		return nil, errors.New("too many open files")
	}
	l.failed = 0
	return l.Listener.Accept()
}
