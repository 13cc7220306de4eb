package bootid

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/component"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// Keeper gets a member its identity, and stops a member whose cluster has another one.
type Keeper struct {
	component.Env
	Store *Store
	Raft  *raft.Raft
}

// Establish gives a new cluster its identity, or completes the attempt of an earlier leader. A new
// leader calls it after its barrier, and before it serves reads and writes.
func (k *Keeper) Establish() error {
	if k.Store == nil {
		return nil
	}
	switch last := k.Store.applied.Load(); {
	case last != nil && last.step == proposes:
		return k.confirm(last.identity)
	case k.Applied.State().Index <= storage.BootstrapIndex:
		return k.create("")
	}
	return nil
}

func (k *Keeper) create(suffix string) error {
	identity := strings.ToLower(rand.Text()) + suffix
	if err := k.Raft.Apply(entry{proposes, identity}.encode(), 0).Error(); err != nil {
		return err
	}
	return k.confirm(identity)
}

func (k *Keeper) confirm(identity string) error {
	if err := k.Store.Adopt(identity); err != nil {
		return err
	}
	return k.Raft.Apply(entry{confirms, identity}.encode(), 0).Error()
}

// Acquire runs until this member has an identity or ctx is done. It matters to a member that has
// run an earlier release. It waits for Raft futures.
func (k *Keeper) Acquire(ctx context.Context) {
	for k.Store != nil && k.Store.Get() == "" && ctx.Err() == nil {
		var err error
		switch leader, term, _ := k.Leaders.Leader(); {
		case k.Store.applied.Load() != nil:
			err = k.Store.Adopt(k.Store.applied.Load().identity)
		case term > 0:
			err = k.upgrade(ctx)
		case leader != "":
			err = k.Store.Learn(ctx, k.Peers, leader)
		}
		if errors.Is(err, errs.ErrWrongIdentity) {
			k.Tasks.Fail(err)
		}
		lifecycle.Sleep(ctx, k.Peers.Timeout/4)
	}
}

// upgrade gets an identity as the leader. Its own snapshot may hide an identity entry that it
// applied with an earlier release, so it creates one only if every member reports that it has none.
func (k *Keeper) upgrade(ctx context.Context) error {
	type report struct {
		identity []byte
		err      error
	}
	reports, err := peer.All(ctx, k.Peers, k.Members.Latest().Servers, func(ctx context.Context, server raft.Server) (r report) {
		r.identity, r.err = k.Peers.Call(ctx, string(server.ID), peer.KindIdentity, nil)
		return r
	})
	for _, r := range reports {
		if err = cmp.Or(err, r.err); len(r.identity) > 0 {
			return k.Store.Adopt(string(r.identity))
		}
	}
	if err != nil || k.Store.applied.Load() != nil {
		return err
	}
	return k.create(upgradedSuffix)
}

// StopIfForeign stops this member once so many voters have another identity that it cannot have a
// quorum. Fewer prove nothing: they are the ones that must stop. Each round counts from zero,
// because a voter may have been emptied and readmitted meanwhile.
func (k *Keeper) StopIfForeign(ctx context.Context) {
	for ; ctx.Err() == nil; lifecycle.Sleep(ctx, k.Peers.Timeout) {
		if err := k.Leaders.AwaitLoss(ctx, k.Peers.Timeout); !errors.Is(err, errs.ErrNoLeader) || k.Store.Claim() == "" {
			continue
		}
		voters, foreign := k.Members.Voters(), []string(nil)
		failures, _ := peer.All(ctx, k.Peers, voters, func(ctx context.Context, id string) error {
			_, err := k.Peers.Call(ctx, id, peer.KindIdentity, nil)
			return err
		})
		for i, err := range failures {
			if errors.Is(err, transport.ErrWrongIdentity) {
				foreign = append(foreign, voters[i])
			}
		}
		if len(foreign) > 0 && len(voters)-len(foreign) <= len(voters)/2 {
			k.Tasks.Fail(fmt.Errorf("%w: this member's data is from the bootstrap %q, but voters %q have bootstrapped another cluster; "+
				"the data is intact: to keep it, stop those voters and recover from this member, and to discard it, empty the data directory",
				errs.ErrWrongIdentity, k.Store.Claim(), foreign))
		}
	}
}
