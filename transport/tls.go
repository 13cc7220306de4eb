package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/transport/certs"
)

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
	c := tls.Client(raw, n.clientConfig())
	if err := c.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return tlsConn{c}, nil
}

// Expires returns the expiry time of this node's current certificate, or the zero
// time if there is no certificate. After that time, other members reject new
// connections. Credentials must not be nil.
func (n TLS) Expires() time.Time {
	if leaf := n.Credentials().Certificate.Leaf; leaf != nil {
		return leaf.NotAfter
	}
	return time.Time{}
}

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
