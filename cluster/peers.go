package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// Config.Peers bootstraps a cluster and cannot change one. If an operator extends
// the list and restarts, the nodes with empty directories would bootstrap a second
// cluster beside the existing one. They cannot be made to join instead: a quorum of
// them may bootstrap before it can reach any existing member. Three checks keep one
// of the two clusters from accepting writes:
//
//  1. A node without a log does not bootstrap while one of its peers is known to
//     have the log of another cluster (bootstrapprobe.go).
//  2. A member does not start if its list would let new nodes bootstrap without it,
//     and the membership has never changed (checkPeers). This needs no network.
//  3. After a membership change, such a list may merely be outdated. The member then
//     runs, unless it finds the cluster that the list describes (findRival).

// origin is the response to kindOrigin: the cluster that a node belongs to.
type origin struct {
	ClusterID string `json:"cluster_id"`
	// Bootstrapped reports that the node has a log, or may vote for a first leader.
	Bootstrapped bool `json:"formed"`
	// HasLeader reports that the node knows a leader.
	HasLeader bool `json:"led"`
}

// serveOrigin describes this node to a node of any cluster that asks for it by ID.
func (n *Node) serveOrigin(_ context.Context, _ string, id []byte) ([]byte, error) {
	if string(id) != n.cfg.ID {
		return json.Marshal(origin{})
	}
	last, _ := n.stores.LastStored()
	hasLog := max(last, n.stores.SnapshotIndex()) > storage.BootstrapIndex
	own := origin{ClusterID: n.members.clusterID, Bootstrapped: hasLog || n.members.mayVote.Load()}
	own.HasLeader = n.raftState.Leader() != ""
	return json.Marshal(own)
}

// askOrigin asks a peer which cluster it belongs to.
func (n *Node) askOrigin(ctx context.Context, peer Peer) (found origin, err error) {
	response, err := transport.Ask(ctx, n.cfg.Network, n.cfg.ID, peer.Address, kindOrigin, []byte(peer.ID))
	if err == nil {
		err = json.Unmarshal(response, &found)
	}
	return found, err
}

// origins asks all peers but this node. An unreachable peer has the zero origin.
func (n *Node) origins(ctx context.Context) []origin {
	found, _ := askEach(ctx, n, n.cfg.Peers, func(ctx context.Context, peer Peer) (found origin) {
		if peer.ID != n.cfg.ID {
			found, _ = n.askOrigin(ctx, peer)
		}
		return found
	})
	return found
}

// hasOtherLog reports whether a peer that rejected this node's cluster ID belongs to a bootstrapped
// cluster of the same name. It returns true if the peer does not respond, as in older releases.
func (n *Node) hasOtherLog(ctx context.Context, id string) bool {
	peer, _ := n.cfg.peer(id)
	found, err := n.askOrigin(ctx, peer)
	name := found.ClusterID[:max(strings.LastIndexByte(found.ClusterID, '/'), 0)]
	return err != nil || found.Bootstrapped && name == n.cfg.Cluster
}

// growthAdvice ends every error that matches ErrPeersMismatch.
const growthAdvice = "changing the peer list does not change a cluster: keep the original list on the existing members, " +
	"and start each new node with an empty data directory and Config.Join (run --join ADDRESS --advertise ADDRESS)"

// refusalDelay is how many election timeouts a member stays reachable before Open
// fails by check 2. New nodes that start at about the same time find it meanwhile,
// and so do not bootstrap an empty cluster.
const refusalDelay = 5

// checkPeers runs checks 2 and 3 before Raft starts.
func (n *Node) checkPeers(ctx context.Context) error {
	if n.cfg.joins() || n.joinResponse != nil {
		return nil // the nodes that share this configuration do not bootstrap
	}
	initialMembers, err := n.supplantedInitialMembers()
	if err != nil || initialMembers == nil && !n.mayHaveRival() {
		return err
	}
	found := n.origins(ctx)
	own := n.cfg.identity().WithMembers(initialMembers).ClusterID
	for i, peer := range found {
		if peer.ClusterID == own && !slices.Contains(initialMembers, n.cfg.Peers[i].ID) {
			initialMembers = nil // the membership has changed while this member was down
			break
		}
	}
	if err := n.findRival(found); err != nil || initialMembers == nil {
		return err
	}
	err = fmt.Errorf("%w: this node's data belongs to a cluster of %q, but the new nodes among the peers %q could bootstrap a second one; %s",
		ErrPeersMismatch, initialMembers, peerIDs(n.cfg.Peers), growthAdvice)
	n.log.Error("refusing to start", "error", err)
	lifecycle.Sleep(ctx, refusalDelay*n.cfg.ElectionTimeout)
	return err
}

// supplantedInitialMembers returns the initial members if check 2 applies, and otherwise
// nil. It does not apply if the unlisted members are a quorum: they continue without
// this one, which is then more useful running, where new nodes can find it.
func (n *Node) supplantedInitialMembers() ([]string, error) {
	initialMembers, err := n.stores.InitialVoters()
	if err != nil || initialMembers == nil {
		return nil, err
	}
	listed := 0
	for _, peer := range n.cfg.Peers {
		if slices.Contains(initialMembers, peer.ID) {
			listed++
		}
	}
	if added, unlisted := len(n.cfg.Peers)-listed, len(initialMembers)-listed; added <= len(n.cfg.Peers)/2 || unlisted > len(initialMembers)/2 {
		return nil, nil
	}
	if changed, err := n.stores.Reconfigured(); changed || err != nil {
		return nil, err
	}
	return initialMembers, nil
}

// mayHaveRival reports whether Config.Peers describes another cluster than this
// node's, and lists a node that is not known to be a member of this one.
func (n *Node) mayHaveRival() bool {
	outsider := func(peer Peer) bool { return peer.ID != n.cfg.ID && !n.members.has(peer.ID) }
	return !n.cfg.joins() && n.cfg.identity().ClusterID != n.members.clusterID && slices.ContainsFunc(n.cfg.Peers, outsider)
}

// findRival fails if the peers have bootstrapped the cluster that Config.Peers
// describes, and can accept writes in it.
func (n *Node) findRival(found []origin) error {
	rival := n.cfg.identity().ClusterID
	var members []string
	led := false
	for i, peer := range found {
		if peer.ClusterID == rival && peer.Bootstrapped {
			members, led = append(members, n.cfg.Peers[i].ID), led || peer.HasLeader
		}
	}
	if rival == n.members.clusterID || !led && len(members) <= len(found)/2 {
		return nil
	}
	return fmt.Errorf("%w: peers %q run a separate cluster, which does not have this node's data; stop them first; %s", ErrPeersMismatch, members, growthAdvice)
}

// rivalCheckInterval is how often a running member repeats check 3.
const rivalCheckInterval = 5 * time.Second

// watchRival stops this node if it finds a rival that was unreachable at the start.
func (n *Node) watchRival(ctx context.Context) {
	if n.cfg.joins() || n.cfg.identity().ClusterID == n.members.clusterID {
		return
	}
	if n.mayHaveRival() {
		n.log.Warn("the peer list names nodes that are not members; they are not added, and can only join", "peers", peerIDs(n.cfg.Peers))
	}
	for lifecycle.Sleep(ctx, rivalCheckInterval); ctx.Err() == nil; lifecycle.Sleep(ctx, rivalCheckInterval) {
		if !n.mayHaveRival() {
			continue
		}
		if err := n.findRival(n.origins(ctx)); err != nil {
			n.tasks.Fail(err)
			return
		}
	}
}
