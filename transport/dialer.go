package transport

import (
	"context"
	"net"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/names"
)

// dialer opens the outgoing connections of a Network. It resolves names below TLS, so that only one
// of a name's addresses gets a handshake.
type dialer struct {
	network names.Network
	// secure is nil without TLS.
	secure *TLS
	// shared reports that the cache of names came with the Network, and has another owner.
	shared bool
}

// newDialer returns a dialer, which the caller must close.
func newDialer(network Network, log hclog.Logger) (d dialer) {
	if secure, ok := network.(TLS); ok && secure.Credentials != nil { // TLS.Dial reports missing credentials
		d.secure, network = &secure, secure.underlying()
	}
	if d.network, d.shared = network.(names.Network); !d.shared {
		d.network = names.Network{Sockets: network, Cache: names.NewCache(network, log.Warn)}
	}
	return d
}

// connect is like names.Network.Connect, and runs the TLS handshake first.
func (d dialer) connect(ctx context.Context, address string, handshake names.Handshake) error {
	return withPOSIXErrno(d.network.Connect(ctx, address, func(ctx context.Context, c net.Conn) (err error) {
		if d.secure != nil {
			if c, err = d.secure.handshake(ctx, c); err != nil {
				return causeOr(ctx, err)
			}
		}
		return handshake(ctx, c)
	}))
}

// close ends the dialer's lookups.
func (d dialer) close() {
	if !d.shared {
		d.network.Cache.Close()
	}
}
