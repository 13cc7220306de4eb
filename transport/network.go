package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Network creates the transport's connections. Implementations include [TLS],
// [Plaintext], [Loopback] and the hosts of package memnet. Connections must support
// deadlines, and Close must interrupt blocked reads and writes.
type Network interface {
	// Listen starts listening at address. The context applies only to the setup, not to
	// the returned listener.
	Listen(ctx context.Context, address string) (net.Listener, error)

	// Dial connects to address, resolving any host name again. It returns no later than
	// when ctx is done. The context does not affect the returned connection.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Plaintext is TCP without encryption or authentication. Anyone on the network path
// can read and modify the traffic, and anyone who can reach the port can
// impersonate any node. Use it only on a trusted network.
var Plaintext Network = tcp{}

// Loopback is [Plaintext] restricted to loopback addresses. Other addresses fail
// with [ErrPlaintext]. It is the default Network.
var Loopback Network = tcp{control: onlyLoopback}

// onlyLoopback is a socket control function that rejects non-loopback addresses. It runs after name
// resolution.
func onlyLoopback(_, address string, _ syscall.RawConn) error {
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().Unmap().IsLoopback() {
		return nil
	}
	return fmt.Errorf("%w, not on %q; configure TLS (Network: transport.TLS) to connect machines", ErrPlaintext, address)
}

// keepAlive detects a dead peer on an idle connection after 25 s: 10 s idle and 3 probes 5 s apart.
// With the system default, the connection and its callers would hang for minutes.
var keepAlive = net.KeepAliveConfig{
	Enable:   true,
	Idle:     10 * time.Second,
	Interval: 5 * time.Second,
	Count:    3,
}

// tcp is a Network over TCP. Go enables TCP_NODELAY by default, which suits the transport because
// it batches frames itself.
type tcp struct {
	// control, if not nil, can reject an address before it is used.
	control func(network, address string, c syscall.RawConn) error
}

func (n tcp) Listen(ctx context.Context, address string) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive, Control: n.control}
	return config.Listen(ctx, "tcp", address)
}

func (n tcp) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{KeepAliveConfig: keepAlive, Control: n.control}
	return dialer.DialContext(ctx, "tcp", address)
}

// Winsock's error numbers. On Windows, syscall.ECONNREFUSED and syscall.EADDRINUSE are values that
// Go invents and that no socket call returns. No other system has error numbers this high.
const (
	wsaAddressInUse      syscall.Errno = 10048
	wsaConnectionRefused syscall.Errno = 10061
)

// withPOSIXErrno makes a Winsock error also match its POSIX equivalent, so that callers need one
// test for all platforms. Fast failover depends on recognizing a refused connection.
func withPOSIXErrno(err error) error {
	switch {
	case errors.Is(err, wsaConnectionRefused):
		return winsockError{err, syscall.ECONNREFUSED}
	case errors.Is(err, wsaAddressInUse):
		return winsockError{err, syscall.EADDRINUSE}
	}
	return err
}

// winsockError is a Winsock error that also matches posix.
type winsockError struct {
	error
	posix syscall.Errno
}

func (e winsockError) Unwrap() []error { return []error{e.error, e.posix} }
