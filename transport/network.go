package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/transport/certs"
)

// Network creates the transport's connections. Implementations include [TLS],
// [Plaintext], [Loopback] and the hosts of package memnet. Connections must support
// deadlines, and Close must interrupt blocked reads and writes.
//
// A Network, or the one below [TLS], may also have this method, as Plaintext and Loopback do:
//
//	LookupHost(ctx context.Context, host string) ([]string, error)
//
// The transport then resolves host names with it, and passes Dial an answer with the port. It dials the
// last answer if a lookup fails or takes more than 200 ms. LookupHost is called concurrently, and must
// return when ctx is done. Without the method, Dial gets the name, as a proxy requires. Dial must
// then connect within 5 s, or 2 s on a mirror with default timeouts. A type that embeds Plaintext or Loopback
// does not inherit the method.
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

// ackTimeout ends an accepted connection on Linux whose peer has vanished. The kernel sends no keep-alive probes while
// data is unacknowledged, and would retransmit for about 15 minutes. On an idle connection it replaces keepAlive.Count.
//
// It also ends a connection whose peer has not read for this long. Dialed connections therefore lack it: they carry
// Raft's entries and snapshots, which a busy member may leave unread for longer, and have deadlines that allow for that.
// An accepted one carries responses, or the stream of a mirror, which has the same limit anyway.
const ackTimeout = 30 * time.Second

// tcp is a Network over TCP. Go enables TCP_NODELAY by default, which suits the transport because
// it batches frames itself.
type tcp struct {
	// control, if not nil, can reject an address before it is used.
	control func(network, address string, c syscall.RawConn) error
}

func (n tcp) Listen(ctx context.Context, address string) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive, Control: func(network, address string, c syscall.RawConn) error {
		setAckTimeout(c)
		if n.control == nil {
			return nil
		}
		return n.control(network, address, c)
	}}
	config.SetMultipathTCP(false) // such a socket has no TCP_USER_TIMEOUT
	return config.Listen(ctx, "tcp", address)
}

func (n tcp) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{KeepAliveConfig: keepAlive, Control: n.control}
	return dialer.DialContext(ctx, "tcp", address)
}

// LookupHost returns the IP addresses of host. Unlike the resolver's own LookupHost, LookupIPAddr
// returns as soon as ctx is cancelled.
func (tcp) LookupHost(ctx context.Context, host string) ([]string, error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	answer := make([]string, len(found))
	for i, address := range found {
		answer[i] = address.String()
	}
	return answer, err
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

// TLS is a [Network] with mutual TLS 1.3. Each node presents a certificate, signed
// by the cluster's CA, that contains its node ID (see [certs.Member]). Peers are
// verified by node ID and not by host name, so a node cannot impersonate another at
// any address.
//
// Every CA below a trusted CA can create members, so trust only the CA that issues the
// members' certificates. [Open] logs a warning if [certs.Credentials.CheckIssuer] fails.
//
// TLS must be the outermost Network. If its connections are wrapped, the transport
// cannot see their certificates and does not check node IDs. An established
// connection stays open after its certificate expires.
type TLS struct {
	// Network is the underlying network. Nil means [Plaintext].
	Network Network

	// Credentials returns this node's certificate and the trusted CAs. It is required.
	// It is called concurrently, once for each connection, so certificates can be
	// rotated without a restart; see [certs.Folder].
	Credentials func() certs.Credentials
}

var errNoCredentials = fmt.Errorf("%w: TLS.Credentials is required", ErrConfig)

// Listen listens on the underlying network. Each connection's TLS handshake runs
// during its first read, so a slow peer does not delay others. The error wraps
// [ErrConfig] if Credentials is nil.
func (n TLS) Listen(ctx context.Context, address string) (net.Listener, error) {
	if n.Credentials == nil {
		return nil, errNoCredentials
	}
	listener, err := n.underlying().Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	return tlsListener{listener, n}, nil
}

// Dial connects on the underlying network and blocks until the TLS handshake
// completes or ctx is done. It verifies the peer's certificate chain; the
// [Transport] checks the node ID afterwards. The error wraps [ErrConfig] if
// Credentials is nil.
func (n TLS) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.Credentials == nil {
		return nil, errNoCredentials
	}
	raw, err := n.underlying().Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return n.handshake(ctx, raw)
}

// handshake runs the client's side of the TLS handshake. It closes raw if that fails.
func (n TLS) handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	c := tls.Client(raw, n.clientConfig())
	if err := c.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return tlsConn{c}, nil
}

// Expires returns the earliest expiry time in the chain of this node's current certificate, or the zero
// time if there is no certificate; see [certs.Credentials.Expires]. After that time, other members reject
// new connections. Credentials must not be nil.
func (n TLS) Expires() time.Time { return n.Credentials().Expires() }

// warnOfBroadTrust logs a warning if the network is TLS and its trusted CA is not the issuer of its
// certificate. That is not an error, because an organization may control all CAs below its root.
func warnOfBroadTrust(network Network, log hclog.Logger) {
	if secure, ok := network.(TLS); ok {
		if err := secure.Credentials().CheckIssuer(); err != nil {
			log.Warn("ca.crt should hold only the CA that issues this cluster's certificates", "error", err)
		}
	}
}

func (n TLS) underlying() Network {
	if n.Network == nil {
		return Plaintext
	}
	return n.Network
}

// serverConfig disables session resumption, so that an expired or no longer trusted certificate
// cannot open new connections.
func (n TLS) serverConfig() *tls.Config {
	own := n.Credentials()
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{own.Certificate},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              own.Authorities,
		SessionTicketsDisabled: true,
	}
}

// clientConfig disables the standard verification, which checks the host name, because members are
// identified by node ID. VerifyConnection checks the certificate chain, and dialAt checks the ID.
func (n TLS) clientConfig() *tls.Config {
	own := n.Credentials()
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       []tls.Certificate{own.Certificate},
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			intermediates := x509.NewCertPool()
			for _, certificate := range state.PeerCertificates[1:] {
				intermediates.AddCert(certificate)
			}
			// With no KeyUsages, Verify requires a server certificate.
			_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: own.Authorities, Intermediates: intermediates})
			return err
		},
	}
}

// tlsListener wraps each accepted connection in TLS, with the current credentials.
type tlsListener struct {
	net.Listener
	network TLS
}

func (l tlsListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tlsConn{tls.Server(raw, l.network.serverConfig())}, nil
}

// tlsConn is a TLS connection whose handshake requires a certificate from the peer.
type tlsConn struct{ *tls.Conn }

// verifyPeerID returns an error unless the peer's certificate was issued for the member with the given
// ID. The TLS handshake must be complete. A plaintext connection always passes.
func verifyPeerID(c net.Conn, id string) error {
	if certificate := peerCertificate(c); certificate != nil {
		return certs.Member(id).Confirm(certificate)
	}
	return nil
}

// certificateRejected reports whether a dial failed because of the certificate of
// the member with this ID or of this node. A certificate of some other host at that
// address does not count.
func certificateRejected(id string, err error) bool {
	if unknownCA, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return certs.Member(id).Confirm(unknownCA.Cert) == nil
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return invalid.Cert.IsCA || certs.Member(id).Confirm(invalid.Cert) == nil
	}
	_, authenticated := errors.AsType[authenticatedError](err)
	return authenticated && !errors.Is(err, ErrWrongCluster)
}

// authenticatedError marks a failure that occurred after the peer authenticated as the
// expected member. In TLS 1.3 the server rejects the client's certificate only at
// that point, and its alert may be lost.
type authenticatedError struct{ error }

func (e authenticatedError) Unwrap() error { return e.error }

// markAuthenticated wraps err in an authenticatedError if c uses TLS. The peer's ID must already be verified.
func markAuthenticated(c net.Conn, err error) error {
	if _, authenticated := c.(tlsConn); authenticated {
		return authenticatedError{err}
	}
	return err
}
