package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/transport"
)

// WatchEmpty finds the voters that lack the cluster's log while there is no leader, until ctx is done.
func (s *Starter) WatchEmpty(ctx context.Context) {
	for ctxutil.Sleep(ctx, s.ElectionTimeout); ctx.Err() == nil; lifecycle.AwaitTick(ctx, s.ElectionTimeout) {
		var found error
		if !s.Leaders.HasLeader() {
			found = s.explainEmpty(ctx)
		}
		if last := s.EmptyVoters(); found != nil && (last == nil || last.Error() != found.Error()) {
			s.Log.Warn("no leader", "error", found)
		}
		s.emptyVoters.Store(&found)
	}
}

// EmptyVoters returns an error that names the voters which WatchEmpty has found, or nil.
func (s *Starter) EmptyVoters() error {
	if found := s.emptyVoters.Load(); found != nil {
		return *found
	}
	return nil
}

// explainEmpty returns an error if the cluster is known to exist and some of its members lack its log.
// A recovery beside a working quorum would create a second cluster. The error therefore mentions it
// only if the empty voters rule out a quorum of the newest membership that any node reports.
func (s *Starter) explainEmpty(ctx context.Context) error {
	var empty []string
	if s.Voting.Probing() || s.BootID.Founders() != nil {
		if !s.probe.state().exists {
			return nil
		}
		empty = s.probe.seenEmpty(s.Self)
	}
	others := s.Members.Others(s.Self)
	found, foreign, rivals := s.findEmpty(ctx, others)
	if empty = append(empty, found...); len(empty) == 0 {
		if len(rivals) > 0 {
			return fmt.Errorf("members %q have the data of another bootstrap of this cluster; if that cluster has replaced this one, "+
				`stop this node and move its data directory aside before you start any other old member: see "Two clusters" in docs/runbooks.md`, rivals)
		}
		return nil
	}
	reports := s.learnFromAll(ctx, others)
	newest, hasLeader := s.roster(), false
	for _, report := range reports {
		if s.BootID.Conflicts(report.Identity) {
			continue
		}
		if hasLeader = hasLeader || report.HasLeader; report.Index > newest.Index {
			newest = report.roster
		}
	}
	empty = slices.Compact(slices.Sorted(slices.Values(empty)))
	lost := slices.DeleteFunc(slices.Clone(empty), func(id string) bool { return !slices.Contains(newest.Voters, id) })
	switch voters := len(newest.Voters); {
	case hasLeader:
		return fmt.Errorf("members %q have no Raft log, and wait for the cluster's leader to readmit them; if this lasts, check the network between them and the leader", empty)
	case len(foreign) > 0:
		return fmt.Errorf("members %q have no Raft log, and members %q now belong to another cluster, as they do after a recovery; "+
			"to add a node to that cluster, move its data directory aside and replace --peers with --join: "+
			`see step 5 of "Recovering from quorum loss" in docs/runbooks.md`, empty, foreign)
	case len(lost) > 0 && voters-len(lost) <= voters/2:
		return fmt.Errorf("voters %q have no Raft log, and the rest of the voters %q are too few to readmit them; "+
			`if no member has a leader, see "Recovering from quorum loss" in docs/runbooks.md`, lost, newest.Voters)
	}
	return fmt.Errorf("members %q have no Raft log although their cluster exists, and cannot vote until a quorum of the other voters readmits them; "+
		`start any voter that is down, and see "Restart with an empty directory" in docs/runbooks.md`, empty)
}

// findEmpty returns those of the members that report that they have no log, those that have the log
// of another cluster with the same name, and those that have the log of another bootstrap.
func (s *Starter) findEmpty(ctx context.Context, members []string) (empty, foreign, rivals []string) {
	failures, _ := peer.All(ctx, s.Peers, members, func(ctx context.Context, id string) error {
		_, err := s.Peers.Call(ctx, id, peer.KindTerm, nil)
		return err
	})
	for i, err := range failures {
		if errtext.In(err, errtext.NoLog) { // only the text crosses the network
			empty = append(empty, members[i])
		} else if errors.Is(err, transport.ErrWrongCluster) && s.hasOtherLog(ctx, members[i]) {
			foreign = append(foreign, members[i])
		} else if errors.Is(err, transport.ErrWrongIdentity) {
			rivals = append(rivals, members[i])
		}
	}
	return empty, foreign, rivals
}
