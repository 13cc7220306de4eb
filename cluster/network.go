package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/internal/names"
	"example.com/gstate/transport"
)

// peerNetwork is Config.Network with the cache of names that all dials of a node share.
type peerNetwork struct {
	sockets transport.Network
	// secure is nil without TLS.
	secure *transport.TLS
	names  *names.Cache
}

// newPeerNetwork returns a network whose cache the caller must close.
func newPeerNetwork(configured transport.Network, monitor *scheduling.Monitor, log hclog.Logger) peerNetwork {
	p, fallback := peerNetwork{sockets: configured}, transport.Loopback
	if secure, ok := configured.(transport.TLS); ok {
		p.sockets, p.secure, fallback = secure.Network, &secure, transport.Plaintext
	}
	if p.sockets == nil {
		p.sockets = fallback
	}
	p.names = names.NewCache(p.sockets, log.Warn)
	p.sockets = scheduling.Network{Sockets: p.sockets, Monitor: monitor}
	return p
}

// direct returns the network to pass to package transport.
func (p peerNetwork) direct() transport.Network { return p.guarded(nil) }

// guarded is like direct, but check must accept each address before it is dialed.
func (p peerNetwork) guarded(check func(ctx context.Context, address string) error) transport.Network {
	network := names.Network{Sockets: p.sockets, Cache: p.names, Check: check}
	if p.secure == nil {
		return network
	}
	secure := *p.secure // the transport recognizes TLS by its type
	secure.Network = network
	return secure
}

const (
	// memberNameAge and mirrorNameAge are how often a node looks up the members' names. There can be thousands of mirrors.
	memberNameAge, mirrorNameAge = 5 * time.Second, 30 * time.Second
	// nameChecks is how often in that time a node looks for names that have no answer.
	nameChecks = 5
)

// refreshNames keeps an answer for every other member's name, until ctx is done. A follower or a mirror
// may first dial a member when a machine has failed, and DNS can fail with that machine.
func (n *Node) refreshNames(ctx context.Context) {
	maxAge := memberNameAge
	if n.cfg.Mirror {
		maxAge = mirrorNameAge
	}
	for n.network.names != nil && ctx.Err() == nil {
		_, _, changed := n.members.Committed()
		var addresses []string
		for _, server := range n.members.Latest().Servers {
			if id := string(server.ID); id != n.part.memberID() {
				addresses = append(addresses, n.members.Addresses(id)...)
				n.probeIfNameRemoved(id)
			}
		}
		pause := maxAge / nameChecks
		if !n.network.names.Refresh(maxAge, addresses...) {
			pause = maxAge
		}
		if n.cfg.Mirror && len(addresses) > 0 {
			changed = nil // each status of the followed member counts as a change
		}
		select {
		case <-changed:
		case <-time.After(lifecycle.UntilTick(pause)):
		case <-ctx.Done():
		}
	}
}

// probeIfNameRemoved calls a member in the background if its name no longer exists. The cache thus knows
// whether its last address is silent before a failover has to wait for it.
func (n *Node) probeIfNameRemoved(id string) {
	if !n.cfg.Mirror && slices.ContainsFunc(n.members.Addresses(id), n.network.names.Removed) {
		n.tasks.Go(func(ctx context.Context) { peer.Reachable(ctx, n.peers, id) })
	}
}
