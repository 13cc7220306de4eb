package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
)

// A member that missed its own removal would start elections forever. It cannot rely on its log,
// because a lagging log also has configurations from before the member joined. So a member that has
// had no leader for a while asks the others, and trusts only a response backed by a linearizable
// read.

// WatchRemoval stops this node when the cluster has removed it.
func (s *JoinService) WatchRemoval(ctx context.Context) {
	s.exchangeAddresses(ctx)
	for s.awaitLeaderless(ctx) == nil {
		s.exchangeAddresses(ctx)
		if !s.askWhetherRemoved(ctx) {
			continue
		}
		if err := s.RecordRemoval(); err != nil {
			s.Log.Error("failed to record the removal in the data directory", "error", err)
		}
		s.Tasks.Fail(fmt.Errorf("%w: %q is no longer a member", errs.ErrRemoved, s.Self))
		return
	}
}

// RecordRemoval keeps the data directory from being opened again.
func (s *JoinService) RecordRemoval() error {
	return s.Identity.Update(func(i *datadir.Identity) { i.Removed = true })
}

// awaitLeaderless waits until no leader has been known for about two election rounds.
func (s *JoinService) awaitLeaderless(ctx context.Context) error {
	timeout := 2 * (s.HeartbeatTimeout + s.ElectionTimeout)
	for {
		leader, _, changed := s.Leaders.Current()
		timer := time.NewTimer(timeout)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
		if again, _, _ := s.Leaders.Current(); !timer.Stop() && leader == "" && again == "" {
			return nil
		}
	}
}

// askWhetherRemoved asks all other members concurrently, and reports whether any of them confirms
// that this node was removed.
func (s *JoinService) askWhetherRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
	defer cancel()
	_, removed := s.Peers.First(ctx, s.Members.Others(s.Self), func(ctx context.Context, id string) error {
		var member uint64
		err := s.Peers.CallNumbers(ctx, id, peer.KindMember, []byte(s.Client.Advertise), &member)
		if err == nil && member != 0 {
			return errors.New("still a member")
		}
		return err
	})
	return removed
}

// ServeMember reports whether the sender is a member. It does a linearizable read first, because
// the local configuration may be stale. The request carries the sender's address, because a sender
// that has moved may be leaderless only because the leader cannot find it.
func (s *JoinService) ServeMember(ctx context.Context, from string, address []byte) ([]byte, error) {
	if err := membership.CheckAddress(string(address)); err != nil {
		return nil, err
	}
	if s.Members.Has(from) {
		s.Members.LearnAddresses(map[string]string{from: string(address)})
	}
	if _, err := s.Read(ctx); err != nil {
		return nil, err
	}
	configuration, _, _ := s.Members.Committed()
	_, member := membership.ServerOf(configuration, from)
	return peer.EncodeNumbers(peer.Flag(member)), nil
}
