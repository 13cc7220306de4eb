package bootstrap

import (
	"context"
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
)

// CheckDial runs before each dial of a peer, and calls checkPeer if the member has ever moved. A periodic search
// would be too late: when a partition heals, a single Raft request from a copy can depose the original's leader.
func (g *CopyGuard) CheckDial(ctx context.Context, address string) error {
	if !g.moving && g.former == "" {
		return nil
	}
	return g.checkPeer(ctx, address)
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
