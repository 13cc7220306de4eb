package bootstrap

import (
	"context"
	"fmt"
	"net"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/transport"
)

// Network returns the network on which the member dials its peers. If the member has ever moved, that
// network calls checkPeer before it connects. A periodic search would be too late: when a partition
// heals, a single Raft request from a copy can depose the original's leader.
func (g *CopyGuard) Network(network transport.Network) transport.Network {
	if !g.moving && g.former == "" {
		return network
	}
	switch secure, ok := network.(transport.TLS); {
	case ok: // the transport recognizes TLS by its type
		if secure.Network == nil {
			secure.Network = transport.Plaintext
		}
		secure.Network = guardedNetwork{secure.Network, g}
		return secure
	case network == nil:
		network = transport.Loopback
	}
	return guardedNetwork{network, g}
}

type guardedNetwork struct {
	transport.Network
	guard *CopyGuard
}

func (n guardedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if err := n.guard.checkPeer(ctx, address); err != nil {
		return nil, err
	}
	return n.Network.Dial(ctx, address)
}

// checkPeer fails if the peer at an address is unreachable, or works with another process of this
// member. The check outlives ctx, so that a caller with a short timeout succeeds at a later attempt.
func (g *CopyGuard) checkPeer(ctx context.Context, address string) error {
	if _, cleared := g.cleared.Load(address); cleared {
		return nil
	}
	result := make(chan error, 1)
	if !g.starter.Tasks.Go(func(ctx context.Context) { result <- g.clear(ctx, address) }) {
		return errs.ErrClosed
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// clear adds an address to the cleared ones, or returns why it cannot.
func (g *CopyGuard) clear(ctx context.Context, address string) error {
	found, err := g.starter.searchThrough(ctx, address, g.former)
	if err != nil {
		return err
	}
	if g.judge(found); found.Running || found.Address != "" && found.Address == g.original.Load() {
		return &otherCopyError{peer: address, member: g.starter.Self, found: found}
	}
	g.cleared.Store(address, struct{}{})
	return nil
}

// otherCopyError reports that the node at the address peer works with another copy of a member.
type otherCopyError struct {
	peer, member string
	found        duplicate
}

func (e *otherCopyError) Error() string {
	return fmt.Sprintf("the node at %s works with another copy of member %q, at %s", e.peer, e.member, e.found.Address)
}
