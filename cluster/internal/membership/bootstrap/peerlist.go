package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
)

// Config.Peers bootstraps a cluster and cannot change one. If an operator extends the list and
// restarts, the nodes with empty directories wait, because the existing members never respond as
// empty members of the longer list. After cluster.Init, a quorum of them
// could bootstrap a second cluster. Two checks cover that:
//
//  1. A node without a log does not bootstrap while one of its peers is known to
//     have the log of another cluster (probe.go).
//  2. A member whose list names non-members starts, unless it finds the cluster that the
//     list describes (findRival). If it finds that cluster later, it only reports the conflict.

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

// CheckPeers runs check 2 before Raft starts.
func (s *Starter) CheckPeers(ctx context.Context) error {
	if !s.mayHaveRival() {
		return nil
	}
	return s.findRival(ctx, s.origins(ctx))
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

// rivalCheckInterval is how often a running member repeats check 2.
const rivalCheckInterval = 5 * time.Second

// WatchRival reports a rival that was unreachable at the start.
func (s *Starter) WatchRival(ctx context.Context) {
	if s.Joins || s.listedClusterID == s.clusterID {
		return
	}
	if s.mayHaveRival() {
		s.Log.Warn("the peer list names nodes that are not members; they are not added, and can only join", "peers", s.listed)
	}
	for ctxutil.Sleep(ctx, rivalCheckInterval) {
		if !s.mayHaveRival() {
			continue
		}
		if err := s.findRival(ctx, s.origins(ctx)); err != nil {
			s.reportConflict(err.Error())
		}
	}
}
