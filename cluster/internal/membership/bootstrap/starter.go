// Package bootstrap decides how a node enters its cluster. It finds out whether a member without a
// log is bootstrapping or must be readmitted, keeps a changed peer list from creating a second
// cluster, and stops one that was bootstrapped by accident. It also adds a node to a running cluster,
// announces a member's new address, and notices its removal. DESIGN.md explains the rules.
package bootstrap

import (
	"cmp"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
)

// Options configures a Starter.
type Options struct {
	component.Env
	Advertise string
	// PeerList maps the IDs in Config.Peers to their addresses.
	PeerList map[string]string
	// Joins reports that the node is configured to join, and so never bootstraps.
	Joins bool
	// AcceptsJoins reports that the node has a join token, so its cluster may have grown.
	AcceptsJoins bool
	// NoBootstrap makes a node without a log wait for a member that has one.
	NoBootstrap bool
	// OwnsLog reports that the log is in the data directory.
	OwnsLog  bool
	Identity *datadir.IdentityStore
	BootID   *bootid.Store
	Raft     *raftstate.Ref
	Stores   *storage.Stores
	Voting   *membership.Eligibility
	// CheckDisk returns the reason that this node cannot store entries, or nil.
	CheckDisk func() error
}

// Starter runs the protocols of this package, and serves their RPCs.
type Starter struct {
	Options
	// initial holds the sorted IDs of the initial members.
	initial []string
	// listed holds the sorted IDs of PeerList.
	listed []string
	// clusterID is that of this node, and listedClusterID that of the cluster which PeerList describes.
	clusterID, listedClusterID string
	// instance is a random token that distinguishes this process from others with the same ID.
	instance string
	probe    *probe
	// started is when this node began to listen.
	started time.Time
	// emptyVoters is the last result of WatchEmpty.
	emptyVoters atomic.Pointer[error]
	// accepted is set once this process has caught up with a leader.
	accepted atomic.Pointer[acceptance]
	// claims passes WatchSuccessor the address of another process of this member that has made contact.
	claims       chan string
	conflicts    conflicts
	rivalLeaders leaderReports
	// superseded is set once this member has begun to stop for an older cluster.
	superseded atomic.Bool
}

// New returns a starter.
func New(opt Options) *Starter {
	identity, listed := opt.Identity.Initial(), slices.Sorted(maps.Keys(opt.PeerList))
	return &Starter{
		Options: opt, initial: identity.Members, listed: listed, clusterID: identity.ClusterID, listedClusterID: identity.WithMembers(listed).ClusterID,
		instance: rand.Text(), probe: newProbe(identity), started: time.Now(),
		claims: make(chan string, 1), conflicts: conflicts{expiry: make(map[string]time.Time)},
	}
}

// Blocked returns why this node does not bootstrap a cluster, or nil.
func (s *Starter) Blocked() error {
	if !s.Voting.Probing() {
		return nil
	}
	if s.NoBootstrap && !s.probe.state().exists {
		return cmp.Or(s.probe.mismatch(), ErrForbidden)
	}
	return cmp.Or(s.probe.mismatch(), s.probe.awaited())
}

// ErrForbidden is why a node with Options.NoBootstrap is not ready.
var ErrForbidden = errors.New("this member has no Raft log, no reachable member has one, and bootstrapping a new cluster is forbidden; " +
	"check the data directory, or restart without --no-bootstrap (NoBootstrap) if this is the cluster's first start or all its disks are lost")
