package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/tree"
)

// Role is a node's current Raft role.
type Role string

// Values of [Role]. RoleMirror is a node outside the Raft configuration. RoleStopped means that the node was closed or has failed;
// [Node.Err] returns the cause of a failure.
const (
	RoleLeader    Role = "leader"
	RoleFollower  Role = "follower"
	RoleCandidate Role = "candidate"
	RoleStopped   Role = "stopped"
	RoleMirror    Role = "mirror"
)

// Status is a point-in-time report on one node.
type Status struct {
	// ID is the node's ID, and Cluster is the cluster's name.
	ID, Cluster string
	// Identity distinguishes this bootstrap of the cluster from all others; see Node.Identity.
	Identity string
	// Zone is the node's Config.Zone.
	Zone string
	// Role is the node's Raft role.
	Role Role
	// Leader is the ID of the leader known to this node, or empty.
	Leader string
	// Term is the current Raft term.
	Term uint64
	// Ready reports whether the node can serve writes and linearizable reads now. The node
	// tests that continually. It is not ready without a leader, before it has caught up, if it
	// cannot store entries, and once a read, a commit or a write to its disk has been pending for
	// five election timeouts, but at least 5 s. It recovers when they take two fifths of that.
	Ready bool
	// NotReady is the reason that Ready is false, or nil. It matches ErrNoLeader,
	// ErrNotReady or ErrClosed.
	NotReady error
	// Progress says what the node has been busy with for more than 5 s, such as a snapshot transfer or
	// a restore, and how far that is. It is empty otherwise. NotReady, if set, ends with the same text.
	// The wording is for people, and can change.
	//
	// It covers a start, catching up, writing, sending and receiving a snapshot, automatic backups and restores. The
	// steps of a start count together. A few steps, such as a flush of the disk, have no figures. The log has the same
	// text as "long step in progress", at growing intervals of up to a minute. It then has "long step has ended",
	// whether or not the step has succeeded.
	Progress string
	// Revision is the revision of this node's tree.
	Revision uint64
	// Digest is the hash of this node's tree. Nodes at the same revision have the
	// same digest.
	Digest tree.Digest
	// Remembered is the oldest revision that this node serves, like etcd's compact
	// revision. A watch can resume from it without a gap (see Since), and Node.TreeAt can
	// read it. It includes what the node fetches from other members, as they reported a second or so ago.
	Remembered uint64
	// Level is the cluster's feature level, and KnownLevel is the highest level that
	// this release supports. The leader raises Level, irreversibly, once all members
	// support a higher one.
	Level, KnownLevel uint64
	// LevelHeldBack says why Level is below KnownLevel, and names the members that are the cause. It is
	// a few seconds old at most. It is empty on a mirror, and on a member that has no leader or has not caught up.
	LevelHeldBack string
	// Items is the number of items in the tree.
	Items int
	// CommitIndex and AppliedIndex are the Raft log indexes of the last committed
	// and the last applied entry. They are not revisions.
	CommitIndex, AppliedIndex uint64
	// SnapshotIndex is the last log index covered by a snapshot on this node.
	SnapshotIndex uint64
	// DiskFree is the free space in the data directory, in bytes, or 0 if unknown.
	DiskFree uint64
	// DiskLow reports whether DiskFree is below Config.DiskLow.
	DiskLow bool
	// SchedulingDelay is how long the node's goroutines wait for a CPU while its process is short of CPU time,
	// and otherwise 0. A shortage begins after about 5 s with waits of 25 ms or more, and ends after about as long
	// without them. One pause of the process is no shortage. A shortage alone does not make the node unready.
	SchedulingDelay time.Duration
	// Upstream is the ID of the member that a mirror follows. It is empty on a member, and
	// while the mirror is not connected.
	Upstream string
	// Staleness bounds the age of this node's tree: it has every write that was acknowledged, on
	// any node, longer ago. An age within two election timeouts, but at least 2 s, is normal, and
	// reported as 0. Before the node has caught up, it is the time since Open. Node.ReadWithin
	// enforces a bound.
	Staleness time.Duration
	// ServesStoredState reports that the node has not caught up since it started, and serves local reads because
	// of Config.ServeWithoutQuorum. Its state may be old, and Staleness does not bound the age.
	ServesStoredState bool
	// Backup describes the automatic backups.
	Backup BackupStatus
	// Conflict describes a second cluster, or a second process with this node's ID, that the node has
	// met in about the last 30 s. It is empty otherwise. The node keeps running, but an operator must act.
	Conflict string
	// Err is the error that stopped the node, or nil; see Node.Err.
	Err error
}

// Identity returns the random, opaque string that the cluster got when it was bootstrapped.
// Revisions, fencing tokens and write IDs are comparable only under one identity. [Node.Restore]
// keeps it, and [Recover] creates a new one.
//
// A node of a new cluster has the identity by the time it is ready, and it never changes. In a
// cluster that a release before v0.3.0 bootstrapped, it is empty until all members are upgraded.
func (n *Node) Identity() string { return n.bootID.Get() }

// Status returns this node's current status. It does not contact other members.
func (n *Node) Status() Status {
	state := n.applied.State()
	leader, _, _ := n.leaders.Current()
	status := Status{
		ID:           n.cfg.ID,
		Cluster:      n.cfg.Cluster,
		Identity:     n.Identity(),
		Zone:         n.cfg.Zone,
		Leader:       leader,
		Revision:     state.Tree.Revision(),
		Digest:       state.Tree.Digest(),
		Remembered:   n.history.Oldest(),
		Level:        uint64(state.Level),
		KnownLevel:   uint64(n.levels.Known),
		Items:        state.Tree.Len(),
		AppliedIndex: state.Index,
		Backup:       BackupStatus(n.backups.Status()),
		Err:          n.Err(),
	}
	if age, _ := n.reads.Freshness.Age(); age > n.reads.Freshness.Tolerance {
		status.Staleness = age
	}
	n.part.addStatus(&status)
	status.Progress, status.SchedulingDelay = n.steps.Report(), n.shortage.delay()
	if status.Progress != "" && status.NotReady != nil {
		status.NotReady = fmt.Errorf("%w; %s", status.NotReady, status.Progress)
	}
	select {
	case <-n.tasks.Done():
		status.Role, status.Progress, status.SchedulingDelay = RoleStopped, "", 0
	default:
	}
	switch {
	case status.Role == RoleStopped && status.Err != nil:
		status.NotReady = fmt.Errorf("%w: it stopped after a failure: %v", ErrClosed, status.Err)
	case status.Role == RoleStopped:
		status.NotReady = ErrClosed
	}
	status.Ready = status.NotReady == nil
	return status
}

func (n *memberPart) addStatus(s *Status) {
	s.Role = cmp.Or(raftRoles[n.raft.State()], RoleStopped)
	s.Term, s.CommitIndex, s.SnapshotIndex = n.raft.CurrentTerm(), n.stores.DurableCommitIndex(n.raft.CommitIndex()), n.stores.SnapshotIndex()
	s.DiskFree, s.DiskLow = n.disk.Free()
	s.Conflict = n.starter.Conflict()
	s.ServesStoredState = n.serving() && !n.isCaughtUp()
	s.LevelHeldBack = n.levels.HeldBack()
	s.NotReady = n.unready(*s)
}

func (n *mirrorPart) addStatus(s *Status) {
	state := n.follower.State()
	s.Role, s.Term, s.CommitIndex = RoleMirror, state.Term, state.Committed
	if state.Connected {
		s.Upstream = state.ID
	}
	if state.Problem != nil {
		kind := ErrNoLeader
		if s.Leader != "" || n.follower.Outgrown() != nil {
			kind = ErrNotReady
		}
		s.Staleness, _ = n.reads.Freshness.Age()
		s.NotReady = fmt.Errorf("%w: this mirror's state is %v old: %w", kind, s.Staleness.Round(100*time.Millisecond), state.Problem)
	} else {
		s.NotReady = n.levels.Err()
	}
}

// raftRoles lacks raft.Shutdown.
var raftRoles = map[raft.RaftState]Role{raft.Leader: RoleLeader, raft.Follower: RoleFollower, raft.Candidate: RoleCandidate}

// errLagging is the part of a member's Status.NotReady that says that the member still relays requests.
var errLagging = errors.New("this member is lagging")

// unready returns why a running member with this status should get no traffic, or nil.
func (n *memberPart) unready(s Status) error {
	staleness, readsLag := n.reads.Freshness.Age()
	_, commitsLag := n.commits.Age()
	commit := max(s.CommitIndex, n.reads.LastIndex()) // Raft's own commit index ends with the entries that it has
	switch disk, blocked, flush := n.disk.Err(), n.starter.Blocked(), n.stores.WriteDelay(); {
	case errors.Is(disk, datadir.ErrDiskFull):
		return fmt.Errorf("%w: %w (%d bytes free, %d required)", ErrNotReady, disk, s.DiskFree, n.disk.Floor())
	case disk != nil:
		return fmt.Errorf("%w: %w", ErrNotReady, disk)
	case blocked != nil:
		return fmt.Errorf("%w: %w", ErrNoLeader, blocked)
	case s.Leader == "":
		if empty := n.starter.EmptyVoters(); empty != nil {
			return fmt.Errorf("%w: %w", ErrNoLeader, empty)
		}
		reachable, voters := n.leaders.ReachableVoters()
		return fmt.Errorf("%w for %v: %d of %d voters are reachable, including this node; a quorum is %d",
			ErrNoLeader, n.leaders.Leaderless().Round(100*time.Millisecond), reachable, voters, voters/2+1)
	case n.applied.Withheld():
		return n.firstRestore.Err()
	case n.applied.IsBehind() && commit == 0:
		return fmt.Errorf("%w: "+errtext.CatchingUp+" with leader %s, whose commit index is not known yet", ErrNotReady, s.Leader)
	case n.applied.IsBehind():
		return fmt.Errorf("%w: "+errtext.CatchingUp+" with leader %s: commit index is %d, applied index is %d",
			ErrNotReady, s.Leader, commit, s.AppliedIndex)
	case !n.levels.Writable():
		return n.levels.Err()
	case flush > n.commits.Limit:
		return fmt.Errorf("%w: %w: a write to its disk takes %v", ErrNotReady, errLagging, flush.Round(time.Second))
	case readsLag:
		return fmt.Errorf("%w: %w: linearizable reads are too slow, and its state is up to %v old", ErrNotReady, errLagging, staleness.Round(time.Second))
	case commitsLag:
		return fmt.Errorf("%w: %w: a quorum does not store new entries in time", ErrNotReady, errLagging)
	}
	return nil
}

// probeCommits records in n.commits whether the entries in this member's log get committed, until ctx
// is done. Reads do not show that: they need a quorum's terms, but not its disks. It also reports the member's backlog.
func (n *memberPart) probeCommits(ctx context.Context) {
	backlog := progress.Backlog{Tracker: n.steps}
	defer backlog.End()
	for began, last := time.Now(), uint64(0); ctx.Err() == nil; lifecycle.AwaitTick(ctx, readindex.ProbeInterval) {
		backlog.Update(n.applied.State().Index, n.catchUpTarget())
		// Slow commits also delay a read that needs an announced entry. That must not erase the verdict on the commits.
		_, readsLag := n.reads.Freshness.Age()
		_, commitsLag := n.commits.Age()
		if readsLag && !commitsLag || !n.leaders.HasLeader() {
			began, last = time.Now(), 0 // the member is not ready anyway, and its commit index is outdated
		}
		if n.raft.CommitIndex() >= min(last, n.raft.LastIndex()) {
			n.commits.Record(began)
			began, last = time.Now(), n.raft.LastIndex()
		}
	}
}

// catchUpTarget returns the index that a starting or lagging member has to apply. It returns 0 if the
// member is neither, or is not applying entries because it lacks a leader or is installing a snapshot.
func (n *memberPart) catchUpTarget() uint64 {
	_, lagging := n.reads.Freshness.Age()
	led := n.leaders.HasLeader() || n.raft.State() == raft.Leader
	if !lagging && !n.applied.IsBehind() || !led || n.raftTransport.Installing() {
		return 0
	}
	// A leader that replays its log gives no read index. The commit index is only the second choice,
	// because it can be that of an entry that the state machine never sees.
	return cmp.Or(n.reads.LastIndex(), n.raft.CommitIndex())
}
