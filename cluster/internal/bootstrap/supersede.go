package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/bootid"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/peer"
)

// Empty initial members that nothing reaches cannot tell their start from the first one, and
// bootstrap. Two clusters with the same initial members then exist. When they meet, one must stop:
//
//   - If the voters that the older cluster has left are a quorum, both could accept writes. The
//     newer cluster stops. That is decided here.
//   - Otherwise the older cluster can never work again, and its members are what remains of a
//     cluster that was replaced. They stop (bootid.Keeper.StopIfForeign), so that an old disk
//     cannot take down its successor.

// meetRival handles the announcement of another bootstrap, and stops this cluster if it is superseded.
func (s *Starter) meetRival(ctx context.Context, a announcement) {
	if !a.Superseded && !(s.isNewerThan(a.origin) && s.keepsQuorum(ctx, a.roster)) {
		s.reportRival(a.origin)
		return
	}
	if s.superseded.Swap(true) {
		// The first call stops this member, after it has informed the others. Two members that relay at
		// the same time would otherwise stop each other before either has reached a third.
		return
	}
	reason := fmt.Errorf("%w: this member belongs to a second cluster (%q), which was bootstrapped on empty data directories although the cluster %q "+
		"with the voters %q exists; the newer cluster stops, and its writes are not in the older one; to return this member to the older cluster, "+
		`move its data directory aside and start it again: see "Two clusters" in docs/runbooks.md`, errs.ErrWrongIdentity, s.BootID.Claim(), a.Identity, a.Voters)
	recordErr := s.Identity.MarkSuperseded(reason)
	if !a.Superseded {
		// The older cluster may not reach, or even know, the other members of this one.
		a.Superseded = true
		_, _ = peer.All(s.Tasks.Context(), s.Peers, s.Members.Others(s.Self), func(ctx context.Context, id string) error {
			relayed := a
			relayed.To = id
			_, err := s.announce(ctx, relayed)
			return err
		})
	}
	s.Tasks.Fail(errors.Join(reason, recordErr))
}

// isNewerThan reports whether this cluster was bootstrapped after the other one. A cluster that has
// only its initial members and a leader holds a majority of them, which a later bootstrap would have
// taken. That test needs no clock. In all other cases the times of the bootstraps decide.
func (s *Starter) isNewerThan(other origin) bool {
	if own := s.describe(); own.HasLeader && slices.Equal(own.Voters, s.initial) && !own.Changed {
		return true
	}
	return bootid.Created(s.BootID.Claim()).After(bootid.Created(other.Identity))
}

// keepsQuorum reports whether the voters of an older cluster that this one has not taken are a
// quorum. It counts the voters that respond with this cluster's identity. Some may be down, but this
// bootstrap has taken at least a majority of the initial members.
func (s *Starter) keepsQuorum(ctx context.Context, older roster) bool {
	least := len(s.initial)/2 + 1
	for _, id := range s.initial {
		if !slices.Contains(older.Voters, id) {
			least--
		}
	}
	shared := slices.DeleteFunc(slices.Clone(older.Voters), func(id string) bool { return !s.Members.Has(id) })
	identities, _ := peer.All(ctx, s.Peers, shared, func(ctx context.Context, id string) string {
		identity, _ := s.Peers.Call(ctx, id, peer.KindIdentity, nil)
		return string(identity)
	})
	taken := len(slices.DeleteFunc(identities, func(identity string) bool { return identity != s.BootID.Get() }))
	return len(older.Voters)-max(taken, least) > len(older.Voters)/2
}

// reportRival logs that another bootstrap of this cluster is running, once for each.
func (s *Starter) reportRival(other origin) {
	if s.reportedRival.Swap(other.Identity) != other.Identity {
		s.Log.Error("found a second cluster with the same initial members", "identity", s.BootID.Claim(), "other_identity", other.Identity, "other_voters", other.Voters)
	}
}
