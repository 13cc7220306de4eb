package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
)

// Config.Peers bootstraps a cluster and cannot change one. If an operator extends
// the list and restarts, the nodes with empty directories would bootstrap a second
// cluster beside the existing one. They cannot be made to join instead: a quorum of
// them may bootstrap before it can reach any existing member. Three checks keep one
// of the two clusters from accepting writes:
//
//  1. A node without a log does not bootstrap while one of its peers is known to
//     have the log of another cluster (probe.go).
//  2. A member does not start if its list would let new nodes bootstrap without it,
//     and the membership has never changed (CheckPeers). This needs no network.
//  3. After a membership change, such a list may merely be outdated. The member then
//     starts, unless it finds the cluster that the list describes (findRival). If it
//     finds that cluster later, it only reports the conflict.

// origins asks all peers but this node. An unreachable peer has the zero origin.
func (s *Starter) origins(ctx context.Context) []origin {
	found, _ := peer.All(ctx, s.Peers, s.listed, func(ctx context.Context, id string) (found origin) {
		if id != s.Self {
			found, _ = s.askOrigin(ctx, id, s.PeerList[id])
		}
		return found
	})
	return found
}

// hasOtherLog reports whether a peer that rejected this node's cluster ID belongs to a bootstrapped
// cluster of the same name. It returns true if the peer does not respond.
func (s *Starter) hasOtherLog(ctx context.Context, id string) bool {
	found, err := s.askOrigin(ctx, id, s.PeerList[id])
	name := found.ClusterID[:max(strings.LastIndexByte(found.ClusterID, '/'), 0)]
	return err != nil || found.Bootstrapped && name == s.Identity.Initial().Cluster
}

// growthAdvice ends every error that matches ErrPeersMismatch. It names the flags because a
// refused node keeps running, and shows the text only in its log and its status.
const growthAdvice = "changing the peer list adds no members: run the existing members with their original list and a join token, " +
	"and let each new node join with that token (set GSTATE_JOIN_TOKEN on all nodes, and on a new node replace --peers " +
	"with --join MEMBER_ADDRESS --advertise OWN_ADDRESS); a new node that was refused can keep its data directory; " +
	"a member that was recovered lists only itself"

// refusalDelay is how many election timeouts a member stays reachable before Open
// fails by check 2. New nodes that start at about the same time find it meanwhile,
// and so do not bootstrap an empty cluster.
const refusalDelay = 5

// CheckPeers runs checks 2 and 3 before Raft starts.
func (s *Starter) CheckPeers(ctx context.Context) error {
	if s.Joins || s.Identity.Initial().Rejoins {
		return nil // the nodes that share this configuration do not bootstrap
	}
	initialMembers, err := s.supplantedInitialMembers()
	if err != nil || initialMembers == nil && !s.mayHaveRival() {
		return err
	}
	if initialMembers != nil { // a slow lookup must not cause a refusal
		s.Names.Await(ctx, slices.Collect(maps.Values(s.PeerList))...)
	}
	found := s.origins(ctx)
	own := s.Identity.Initial().WithMembers(initialMembers).ClusterID
	for i, other := range found {
		if other.ClusterID == own && !slices.Contains(initialMembers, s.listed[i]) {
			initialMembers = nil // the membership has changed while this member was down
			break
		}
	}
	if err := s.findRival(ctx, found); err != nil || initialMembers == nil {
		return err
	}
	err = fmt.Errorf("%w: this node's data belongs to a cluster of %q, but the new nodes among the peers %q could bootstrap a second one",
		errs.ErrPeersMismatch, initialMembers, s.listed)
	s.Log.Error("refusing to start", "error", err)
	lifecycle.Sleep(ctx, refusalDelay*s.ElectionTimeout)
	return fmt.Errorf("%w; %s", err, growthAdvice)
}

// supplantedInitialMembers returns the initial members if check 2 applies, and otherwise
// nil. It does not apply if the unlisted members are a quorum: they continue without
// this one, which is then more useful running, where new nodes can find it.
func (s *Starter) supplantedInitialMembers() ([]string, error) {
	initialMembers, err := s.Stores.InitialVoters()
	if err != nil || initialMembers == nil {
		return nil, err
	}
	kept := 0
	for _, id := range s.listed {
		if slices.Contains(initialMembers, id) {
			kept++
		}
	}
	if added, unlisted := len(s.listed)-kept, len(initialMembers)-kept; added <= len(s.listed)/2 || unlisted > len(initialMembers)/2 {
		return nil, nil
	}
	if _, index, err := s.Stores.LastConfiguration(); index > storage.BootstrapIndex || err != nil {
		return nil, err
	}
	return initialMembers, nil
}

// mayHaveRival reports whether Config.Peers describes another cluster than this
// node's, and lists a node that is not known to be a member of this one.
func (s *Starter) mayHaveRival() bool {
	outsider := func(id string) bool { return id != s.Self && !s.Members.Has(id) }
	return !s.Joins && s.listedClusterID != s.clusterID && slices.ContainsFunc(s.listed, outsider)
}

// findRival fails if the peers have bootstrapped the cluster that Config.Peers
// describes, and can accept writes in it.
func (s *Starter) findRival(ctx context.Context, found []origin) error {
	rivals := make(map[string]origin)
	for i, other := range found {
		if other.ClusterID == s.listedClusterID && other.Bootstrapped {
			rivals[s.listed[i]] = other
		}
	}
	if s.listedClusterID == s.clusterID || !s.anyShowsQuorum(ctx, rivals) {
		return nil
	}
	return fmt.Errorf("%w: peers %q run a separate cluster, which does not have this node's data; "+
		"stop them, export what was written there and move their data directories aside; %s", errs.ErrPeersMismatch, slices.Sorted(maps.Keys(rivals)), growthAdvice)
}

// rivalCheckInterval is how often a running member repeats check 3.
const rivalCheckInterval = 5 * time.Second

// WatchRival reports a rival that was unreachable at the start.
func (s *Starter) WatchRival(ctx context.Context) {
	if s.Joins || s.listedClusterID == s.clusterID {
		return
	}
	if s.mayHaveRival() {
		s.Log.Warn("the peer list names nodes that are not members; they are not added, and can only join", "peers", s.listed)
	}
	for lifecycle.Sleep(ctx, rivalCheckInterval) {
		if !s.mayHaveRival() {
			continue
		}
		if err := s.findRival(ctx, s.origins(ctx)); err != nil {
			s.reportConflict(err.Error())
		}
	}
}
