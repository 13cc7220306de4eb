package cluster

import (
	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

// Role is what a node is to its cluster at the moment.
type Role string

// The roles. RoleStopped is that of a closed node, and of one that has
// stopped by itself: Status.Err and Node.Err say why.
const (
	RoleLeader    Role = "leader"
	RoleFollower  Role = "follower"
	RoleCandidate Role = "candidate"
	RoleStopped   Role = "stopped"
)

// Status is what a node knows of itself at one moment.
type Status struct {
	// ID is the node's id, Cluster the name of its cluster.
	ID, Cluster string
	Role        Role
	// Leader is the id of the member that this node takes for the leader,
	// empty when it knows none.
	Leader string
	// Term is Raft's present term.
	Term uint64
	// Ready says that this node knows a leader, and has once been up to date
	// since Open: it may take traffic. How far it is behind now, a linearizable
	// read tells.
	Ready bool
	// NotReady is why Ready is false, such as "no leader for 4.2s: 1 of 3 voters
	// answer", and nil when it is true. It matches ErrNoLeader, ErrNotReady or
	// ErrClosed.
	NotReady error
	// Revision and Digest are those of this node's tree. Two nodes with equal
	// revisions have equal digests.
	Revision uint64
	Digest   tree.Digest
	// Remembered is the earliest revision from which a watch can go on here with every
	// change told (Since).
	Remembered uint64
	// Level is the feature level that the cluster is at, and KnownLevel the
	// highest that this node's release knows: see "Upgrades" in the package
	// documentation.
	Level, KnownLevel uint64
	// Items is the number of items in the tree.
	Items int
	// CommitIndex and AppliedIndex count entries of the log, not revisions.
	CommitIndex, AppliedIndex uint64
	// SnapshotIndex is the last entry that a snapshot on this node covers.
	SnapshotIndex uint64
	// DiskFree is how many bytes are free where the data folder is, 0 if that
	// cannot be told, and DiskLow says that they are fewer than Config.DiskLow.
	DiskFree uint64
	DiskLow  bool
	// Err is the reason of RoleStopped, nil after Close.
	Err error
}

// Leader returns the id of the member that this node takes for the leader, and
// whether it knows one. It never waits.
func (n *Node) Leader() (id string, ok bool) {
	leader, _, _ := n.leadership.current()
	return leader, leader != ""
}

// Status returns what this node knows of itself. It never waits.
func (n *Node) Status() Status {
	state := n.progress.now()
	leader, _, _ := n.leadership.current()
	role := n.role()
	status := Status{
		ID:            n.cfg.ID,
		Cluster:       n.cfg.Cluster,
		Role:          role,
		Leader:        leader,
		Term:          n.raft.CurrentTerm(),
		Revision:      state.Tree.Revision(),
		Digest:        state.Tree.Digest(),
		Remembered:    n.progress.remembered(),
		Level:         uint64(state.Level),
		KnownLevel:    uint64(n.known),
		Items:         state.Tree.Len(),
		CommitIndex:   n.stores.parallel.safe(n.raft.CommitIndex()),
		AppliedIndex:  state.Index,
		SnapshotIndex: n.stores.covered.newest(),
		DiskFree:      n.room.free.Load(),
		DiskLow:       n.room.low.Load(),
		Err:           n.Err(),
	}
	status.NotReady = n.unready(status)
	status.Ready = status.NotReady == nil
	return status
}

func (n *Node) role() Role {
	select {
	case <-n.done:
		return RoleStopped
	default:
	}
	switch n.raft.State() {
	case raft.Leader:
		return RoleLeader
	case raft.Follower:
		return RoleFollower
	case raft.Candidate:
		return RoleCandidate
	}
	return RoleStopped
}
