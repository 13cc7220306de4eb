package transport

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/transport/certs"
)

// Default values for [Config], and fixed limits.
const (
	// DefaultHandshakeTimeout allows for two lost packets while dialing and for an
	// intercontinental TLS handshake.
	DefaultHandshakeTimeout = 5 * time.Second

	// DefaultSilenceTimeout is the default idle timeout. It exceeds the pauses of a
	// busy machine, but lets callers find a moved node before they give up.
	DefaultSilenceTimeout = 10 * time.Second

	// DefaultMaxBodyBytes fits a batch of 16 maximum-size leaves. A larger frame would
	// delay the frames behind it for too long.
	DefaultMaxBodyBytes = 16 << 20

	// DefaultMaxConns allows 15 peers with 16 connections each, for Raft's connection
	// pool, pipeline, heartbeats and snapshots, and one for RPCs.
	DefaultMaxConns = 256

	// DefaultMaxRequests is the default number of concurrent requests per connection.
	// Each costs the receiving node one goroutine.
	DefaultMaxRequests = 4096

	// DefaultMaxRequestBytes is the default total size of the request bodies in
	// progress on one connection: four bodies of the default maximum size.
	DefaultMaxRequestBytes = 4 * DefaultMaxBodyBytes

	// MaxNameBytes is the maximum length of a cluster ID or node ID. The wire format
	// stores the length in one byte.
	MaxNameBytes = 255

	// MaxErrorBytes is the length to which a handler's error message is truncated.
	MaxErrorBytes = 4 << 10

	// maxWireBytes is the largest size or count allowed in a 32-bit protocol field. It fits an int
	// on every platform.
	maxWireBytes = 1<<31 - 1
)

// Config configures a [Transport]. Optional fields take their defaults when zero.
// All callbacks are called concurrently and must not block.
type Config struct {
	// Network creates the connections. Nil means [Loopback], which rejects other
	// addresses with [ErrPlaintext]. Between machines use [TLS], or [Plaintext] on a
	// trusted network.
	Network Network

	// Listen is the address to listen on, in the format that Network expects. It is
	// required. Port 0 picks a free port, which [Transport.Addr] reports.
	Listen string

	// Cluster is the cluster ID, at most [MaxNameBytes] long. It is required. Peers
	// with a different cluster ID are rejected.
	Cluster string

	// Identity, if not nil, keeps this node from connecting to a node of another bootstrap.
	Identity Identity

	// ID is this node's ID, at most [MaxNameBytes] long. It is required.
	ID string

	// Resolve returns the current address of the node with the given ID. It is
	// required. It is called for every dial, and a host name in the address is also
	// looked up every time, so nodes can move. A pending dial calls Resolve and
	// Alternatives again every 250 ms, and also tries the addresses that they then return.
	Resolve func(id string) (address string, ok bool)

	// Alternatives optionally returns other addresses at which the node may be
	// reachable, for example while it is moving. All addresses are dialed concurrently,
	// and the first that completes the handshake as that node is used.
	Alternatives func(id string) []string

	// Known reports whether the peer with the given ID may connect. If it is nil, a
	// peer may connect if Resolve finds it.
	Known func(id string) bool

	// Heeded reports whether a peer is authorized to send Raft traffic. It is called
	// during the handshake and on every read, so a removed member's connections are
	// closed. If it is nil, every peer that may connect is authorized.
	Heeded func(id string) bool

	// Logger receives one line whenever the connection state of a peer changes. Nil
	// disables logging.
	Logger hclog.Logger

	// HandshakeTimeout limits an outgoing dial including its handshake, and the
	// handshake of an incoming connection. The default is [DefaultHandshakeTimeout].
	// The lookup of a name outlives its dial, and [Transport.Call] waits for it.
	HandshakeTimeout time.Duration

	// SilenceTimeout is the idle timeout: an RPC connection is closed if a read or
	// write blocks for this long. The dialing side sends a ping every quarter of it. It
	// also limits stalls in the middle of an incoming Raft request. The default is
	// [DefaultSilenceTimeout], and the minimum is 1 ms.
	SilenceTimeout time.Duration

	// MaxBodyBytes is the largest request or response body that this node accepts.
	// Peers learn it in the handshake. The default is [DefaultMaxBodyBytes].
	MaxBodyBytes int

	// MaxConns is the maximum number of incoming connections from members. Further ones
	// are rejected with [ErrBusy]. The default is [DefaultMaxConns].
	MaxConns int

	// MaxRequests is the maximum number of concurrent requests on one incoming
	// connection. The peer learns it in the handshake and queues further calls on its
	// side. The default is [DefaultMaxRequests].
	MaxRequests int

	// MaxRequestBytes is the maximum total body size of the concurrent requests on one
	// incoming connection, enforced like MaxRequests. It must be at least MaxBodyBytes.
	// The default is the larger of [DefaultMaxRequestBytes] and MaxBodyBytes.
	MaxRequestBytes int
}

// Validate returns one error that wraps [ErrConfig] and lists every missing or
// out-of-range field, or nil if c is valid. With [TLS] it also checks that the
// certificate was issued for c.ID.
func (c Config) Validate() error {
	c = c.withDefaults()
	return wrapConfig(errors.Join(
		validName("Cluster", c.Cluster),
		validName("ID", c.ID),
		need("Listen", c.Listen != ""),
		need("Resolve", c.Resolve != nil),
		c.checkCertificate(),
		inRange("HandshakeTimeout", int64(c.HandshakeTimeout), 1, math.MaxInt64),
		inRange("SilenceTimeout", int64(c.SilenceTimeout), int64(time.Millisecond), math.MaxInt64),
		inRange("MaxBodyBytes", int64(c.MaxBodyBytes), 1, maxWireBytes),
		inRange("MaxConns", int64(c.MaxConns), 1, math.MaxInt64),
		inRange("MaxRequests", int64(c.MaxRequests), 1, maxWireBytes),
		inRange("MaxRequestBytes", int64(c.MaxRequestBytes), int64(c.MaxBodyBytes), maxWireBytes),
	))
}

// checkCertificate returns an error if TLS is configured without a certificate for this node's ID.
// Every peer would reject such a node.
func (c Config) checkCertificate() error {
	network, ok := c.Network.(TLS)
	switch {
	case !ok:
		return nil
	case network.Credentials == nil:
		return errors.New("TLS.Credentials is required")
	}
	if leaf := network.Credentials().Certificate.Leaf; leaf != nil {
		return certs.Member(c.ID).Confirm(leaf)
	}
	return errors.New("TLS.Credentials returned no certificate")
}

// withDefaults returns c with unset optional fields set to their defaults.
func (c Config) withDefaults() Config {
	if c.Network == nil {
		c.Network = Loopback
	}
	if c.Known == nil && c.Resolve != nil {
		resolve := c.Resolve
		c.Known = func(id string) bool { _, ok := resolve(id); return ok }
	}
	if c.Heeded == nil {
		c.Heeded = func(string) bool { return true }
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, DefaultHandshakeTimeout)
	c.SilenceTimeout = cmp.Or(c.SilenceTimeout, DefaultSilenceTimeout)
	c.MaxBodyBytes = cmp.Or(c.MaxBodyBytes, DefaultMaxBodyBytes)
	c.MaxConns = cmp.Or(c.MaxConns, DefaultMaxConns)
	c.MaxRequests = cmp.Or(c.MaxRequests, DefaultMaxRequests)
	c.MaxRequestBytes = cmp.Or(c.MaxRequestBytes, max(DefaultMaxRequestBytes, c.MaxBodyBytes))
	return c
}

func wrapConfig(problems error) error {
	if problems == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrConfig, problems)
}

func need(field string, set bool) error {
	if set {
		return nil
	}
	return fmt.Errorf("%s is required", field)
}

func validName(field, name string) error {
	if name == "" || len(name) > MaxNameBytes {
		return fmt.Errorf("%s has %d bytes; it must have 1 to %d", field, len(name), MaxNameBytes)
	}
	return nil
}

func inRange(field string, value, least, most int64) error {
	switch {
	case value < least:
		return fmt.Errorf("%s is %d; it must be at least %d", field, value, least)
	case value > most:
		return fmt.Errorf("%s is %d; it must be at most %d", field, value, most)
	}
	return nil
}
