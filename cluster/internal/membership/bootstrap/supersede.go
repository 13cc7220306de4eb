package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/transport"
)

// Empty initial members that nothing reaches cannot tell their start from the first one, and
// bootstrap. Two clusters with the same initial members then exist. When they meet:
//
//   - If the older cluster shows a live quorum, and the newer one is an accident of its own
//     members (isAccidentOf), the newer cluster stops. A restored cluster does not stop for a
//     quorum that needs old copies of its running members (hasReplaced).
//   - If the newer cluster has taken so many voters that the older one can never work again, the
//     older one's members stop (StopIfForeign).
//   - Otherwise nobody stops. The older cluster's other voters may be gone for good, or merely down.

// meetRival handles the announcement of another bootstrap by the node from, and stops this cluster if
// it is superseded.
func (s *Starter) meetRival(ctx context.Context, from string, a announcement) {
	proven := s.isAccidentOf(a.origin) && (a.Superseded || s.showsQuorum(ctx, from, a.origin) && !s.hasReplaced(a.origin))
	if !proven || !a.HasLeader {
		s.reportRival(a.origin)
		return
	}
	if s.superseded.Swap(true) {
		// The first call stops this member, after it has informed the others. Two members that relay at
		// the same time would otherwise stop each other before either has reached a third.
		return
	}
	reason := fmt.Errorf("%w: this member belongs to a second cluster (%q), which was bootstrapped on empty data directories although the cluster %q "+
		"with the voters %q has a quorum; the newer cluster stops, and its writes are not in the older one; to return this member to the older cluster, "+
		"move its data directory aside and start it again: "+errtext.TwoClusters, errs.ErrWrongIdentity, s.BootID.Claim(), a.Identity, a.Voters)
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

// isAccidentOf reports whether members of the other cluster have bootstrapped this one after they lost
// their disks. Unrelated clusters often have the same IDs, so the addresses must match too. That also
// excludes a quorum of old copies that runs beside this cluster's voters, at other addresses.
// A restore is no sign of intent, because an empty member with Backups.RestoreFrom restores by itself.
func (s *Starter) isAccidentOf(other origin) bool {
	own := s.roster()
	return s.isNewerThan(other) && own.votersSharedWith(other.roster) > len(own.Voters)/2
}

// hasReplaced reports whether this cluster was restored, and so many of the other's voters are running in
// it that the rest are no quorum. The other cluster then runs on old copies of those members, which
// have lost their addresses to this one. hasReplaced blocks for up to the election timeout.
func (s *Starter) hasReplaced(other origin) bool {
	if s.Applied.State().Restored() == 0 {
		return false
	}
	// Not the announcement's context: if its sender gave up, running members would count as absent.
	ctx, cancel := context.WithTimeout(s.Tasks.Context(), s.ElectionTimeout)
	defer cancel()
	running, _ := peer.All(ctx, s.Peers, other.Voters, func(ctx context.Context, id string) bool {
		if id == s.Self || !s.Members.Has(id) {
			return id == s.Self
		}
		identity, err := s.Peers.Call(ctx, id, peer.KindIdentity, nil)
		return err == nil && string(identity) == s.BootID.Claim()
	})
	rest := len(other.Voters)
	for _, replaced := range running {
		if replaced {
			rest--
		}
	}
	// A node that is closing reaches no member, and must not mark its directory for that.
	return rest <= len(other.Voters)/2 || s.Tasks.Context().Err() != nil
}

// isNewerThan reports whether this cluster was bootstrapped after the other one, by their leaders' clocks.
func (s *Starter) isNewerThan(other origin) bool {
	return bootid.Created(s.BootID.Claim()).After(bootid.Created(other.Identity))
}

// StopIfForeign stops this member once so many voters have another identity that it cannot have a
// quorum, and their cluster has one. Fewer prove nothing: they are the ones that must stop. Each round
// counts from zero, because a voter may have been emptied and readmitted meanwhile.
func (s *Starter) StopIfForeign(ctx context.Context) {
	for ; ctx.Err() == nil; ctxutil.Sleep(ctx, s.ElectionTimeout) {
		if err := s.Leaders.AwaitLoss(ctx, s.ElectionTimeout); !errors.Is(err, errs.ErrNoLeader) || s.BootID.Claim() == "" {
			continue
		}
		voters, foreign := s.Members.Voters(), []string(nil)
		failures, _ := peer.All(ctx, s.Peers, voters, func(ctx context.Context, id string) error {
			_, err := s.Peers.Call(ctx, id, peer.KindIdentity, nil)
			return err
		})
		for i, err := range failures {
			if errors.Is(err, transport.ErrWrongIdentity) {
				foreign = append(foreign, voters[i])
			}
		}
		if len(voters)-len(foreign) > len(voters)/2 {
			continue
		}
		rivals := make(map[string]origin)
		for i, found := range s.learnFromAll(ctx, foreign) {
			if found.Identity == s.BootID.Claim() {
				continue // the voter has returned to this cluster since the call
			}
			// Old disks have not replaced this cluster, and neither has a cluster that has this ID elsewhere.
			if address := found.Addresses[s.Self]; !s.isNewerThan(found) && (address == "" || address == s.Advertise) {
				rivals[foreign[i]] = found
			}
		}
		if s.anyShowsQuorum(ctx, rivals) {
			s.Tasks.Fail(fmt.Errorf("%w: this member's data is from the bootstrap %q, but voters %q have bootstrapped another cluster; "+
				"the data is intact, and the other cluster does not have it: "+errtext.TwoClusters,
				errs.ErrWrongIdentity, s.BootID.Claim(), foreign))
		}
	}
}

// reportRival reports that another bootstrap of this cluster is running.
func (s *Starter) reportRival(other origin) {
	s.reportConflict(fmt.Sprintf("found a second cluster with the same initial members, which has the identity %.64q and the addresses %.512s",
		other.Identity, strings.TrimPrefix(fmt.Sprint(other.Addresses), "map")))
}
