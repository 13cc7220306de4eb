package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
)

// WatchEmpty finds the voters that lack the cluster's log while there is no leader, until ctx is done.
func (s *Starter) WatchEmpty(ctx context.Context) {
	for lifecycle.Sleep(ctx, s.ElectionTimeout) {
		var empty []string
		if !s.Leaders.HasLeader() {
			empty = s.findEmpty(ctx)
		}
		if last := s.empty.Swap(&empty); len(empty) > 0 && (last == nil || !slices.Equal(*last, empty)) {
			s.Log.Warn("no leader", "error", s.EmptyVoters())
		}
	}
}

// findEmpty returns the sorted voters without a log, or nil if the cluster is not known to exist.
func (s *Starter) findEmpty(ctx context.Context) (empty []string) {
	if s.Voting.Probing() || s.BootID.Founders() != nil {
		if exists, _ := s.probe.status(); !exists {
			return nil
		}
		empty = s.seenEmpty()
	}
	voters := s.Members.Voters()
	failures, _ := peer.All(ctx, s.Peers, voters, func(ctx context.Context, id string) (err error) {
		if id != s.Self {
			_, err = s.Peers.Call(ctx, id, peer.KindTerm, nil)
		}
		return err
	})
	for i, err := range failures {
		if err != nil && strings.Contains(err.Error(), membership.ErrNoLog.Error()) { // only the text crosses the network
			empty = append(empty, voters[i])
		}
	}
	slices.Sort(empty)
	return slices.Compact(empty)
}

// EmptyVoters returns an error that names the voters which WatchEmpty has found, or nil.
func (s *Starter) EmptyVoters() error {
	empty := s.empty.Load()
	if empty == nil || len(*empty) == 0 {
		return nil
	}
	return fmt.Errorf("voters %q have no Raft log, and cannot vote until a quorum of %d readmits them; start any voter that is down, "+
		`and if too few have a log, use gstate recover: see "Recovering from quorum loss" in docs/runbooks.md`, *empty, len(s.Members.Voters())/2+1)
}
