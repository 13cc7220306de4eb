package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/internal/version"
)

// Member describes one member of the cluster.
type Member struct {
	// ID is the member's stable name, its Config.ID.
	ID string
	// Address is the member's last known address, or empty if none is known.
	Address string
	// Voter reports whether the member votes and counts toward the quorum.
	// Non-voters also replicate the whole state, serve reads and forward writes.
	Voter bool
	// Leader reports whether the local node regards this member as the leader.
	Leader bool
	// Self reports whether this member is the local node.
	Self bool
	// LastContact is when the member last responded to the leader, or zero if it
	// never has. Only the leader sets it, and only for other members.
	LastContact time.Time
	// Behind is the number of committed entries that the member has not stored yet.
	// Only the leader sets it, and only for other members.
	Behind uint64
	// Zone is the Config.Zone that the member last reported. It is empty if the member has none, or
	// has not run since all other members were stopped.
	Zone string
}

// Members returns the members in the latest committed configuration known to this
// node, in the order in which they joined. It does not contact other members.
// A member that has crashed just after a change, and restarts without a quorum, can omit
// that change until it reaches a leader.
func (n *Node) Members() []Member {
	configuration, _, _ := n.members.Committed()
	leader, _, _ := n.leaders.Current()
	var members []Member
	for _, server := range configuration.Servers {
		id := string(server.ID)
		address, _ := n.members.Address(id)
		member := Member{
			ID:      id,
			Address: address,
			Zone:    n.zones.Of(id),
			Voter:   server.Suffrage == raft.Voter,
			Leader:  id == leader,
			Self:    id == n.part.memberID(),
		}
		if leader == n.cfg.ID && !member.Self {
			n.part.addProgress(&member)
		}
		members = append(members, member)
	}
	return members
}

// Each membership request names a desired state, so it is idempotent. The comment
// on AddMember describes the behavior that the methods below share.

// AddMember adds a non-voting member, which need not be running yet. A node opened
// with [Config].Join is added automatically. In dev mode it fails with [ErrInvalid].
//
// Like all membership changes, AddMember is idempotent, can be called on any member,
// and can be retried after an error. The leader makes one change at a time. The
// call blocks until the change is committed or ctx is done, and then up to an
// election timeout until this node's [Node.Members] shows it. It fails with
// [ErrNoLeader] if there is no leader for Config.LeaderWait, and with [ErrInvalid] on a mirror.
//
// After [ErrMajority], [ErrNotFound], [ErrInvalid], [ErrExists] or [ErrLevel], the
// change was not made. After any other error it may still take effect, but never
// after a later request has changed the membership.
func (n *Node) AddMember(ctx context.Context, member Peer) error {
	if n.cfg.Dev {
		return &Error{Operation: "add member", Err: errDevPeers}
	}
	return n.requestChange(ctx, "add member", reconfig.Change{Action: reconfig.Add, Member: member.ID, Address: member.Address})
}

// RemoveMember permanently removes a member, whether or not it is running. A
// running member stops with [ErrRemoved], and a leader first transfers leadership.
// Removing an unknown ID succeeds. Reuse the ID only when the old node can no
// longer restart with its data directory; otherwise two nodes would vote as one
// member.
//
// It fails with [ErrMajority] for the last voter, and unless a quorum of the
// remaining voters responds and has stored all committed entries within the
// election timeout. See [Node.AddMember] for blocking and other errors.
func (n *Node) RemoveMember(ctx context.Context, id string) error {
	return n.requestChange(ctx, "remove member", reconfig.Change{Action: reconfig.Remove, Member: id})
}

// PromoteMember makes a non-voter a voter, after waiting for it to catch up. It
// fails with [ErrNotFound] for an unknown ID, and with [ErrMajority] if the new set
// of voters would have no reachable quorum. See [Node.AddMember] for blocking and
// other errors.
//
// The leader also promotes non-voters automatically, once they have been caught up
// for 10 s, while there are fewer voters than Settings.Voters. If all voters have zones, the leader
// demotes one of an even number above that setting after 30 s.
func (n *Node) PromoteMember(ctx context.Context, id string) error {
	return n.requestChange(ctx, "promote member", reconfig.Change{Action: reconfig.Promote, Member: id})
}

// DemoteMember makes a voter a non-voter. If that leaves fewer voters than
// Settings.Voters, the leader promotes the member again after some seconds, unless
// it has [Config].Nonvoter set. It fails with [ErrNotFound] for an unknown ID, and
// with [ErrMajority] as [Node.RemoveMember] does. See [Node.AddMember] for blocking
// and other errors.
func (n *Node) DemoteMember(ctx context.Context, id string) error {
	return n.requestChange(ctx, "demote member", reconfig.Change{Action: reconfig.Demote, Member: id})
}

// ReplaceMember promotes successor and then removes old. It blocks and fails as
// [Node.PromoteMember] and [Node.RemoveMember] do; if the removal fails, the
// promotion remains. It fails with [ErrInvalid] if the two IDs are equal.
func (n *Node) ReplaceMember(ctx context.Context, old, successor string) error {
	if old == successor {
		return &Error{Operation: "replace member", Err: fmt.Errorf("%w: cannot replace member %q with itself", ErrInvalid, old)}
	}
	if err := n.PromoteMember(ctx, successor); err != nil {
		return err
	}
	return n.RemoveMember(ctx, old)
}

// TransferLeadership makes the voter id the leader or, if id is empty, any other
// reachable voter. It fails with [ErrNotFound] if id is not a voter. It retries
// until leadership has moved or ctx is done. See [Node.AddMember] for other errors.
//
// The new leader then ignores Settings.LeaderZones for [ManualLeaderTime], or until that setting changes.
// In that time, it yields to a faster voter only if its own disk or CPU becomes much slower than it was.
func (n *Node) TransferLeadership(ctx context.Context, id string) error {
	return n.requestChange(ctx, "transfer leadership", reconfig.Change{Action: reconfig.Transfer, Member: id})
}

// Leave permanently removes this node from the cluster and closes it. Its data
// directory cannot be used again. The node's [Ephemeral] items are deleted first,
// because only members can write, and stay deleted if the removal fails. Leave
// blocks and fails as [Node.RemoveMember] does. A mirror has nothing to remove, and just closes.
func (n *Node) Leave(ctx context.Context) error {
	if err := n.keepalive.Revoke(ctx); err != nil {
		return &Error{Operation: "leave", Err: err}
	}
	n.workers.Withdraw(ctx)
	if err := n.part.leave(ctx); err != nil {
		n.workers.Relist()
		return err
	}
	return n.Close()
}

func (n *Node) requestChange(ctx context.Context, operation string, c reconfig.Change) error {
	c.Author = cmp.Or(author.Of(ctx), n.cfg.ID)
	if err := n.part.changeMember(ctx, c); err != nil {
		return &Error{Operation: operation, Err: err}
	}
	return nil
}

// MemberReport is one member's response to the health poll of [Node.Survey].
type MemberReport struct {
	Member
	// Err is the reason the member did not respond, or nil. If it is set, the fields
	// below are zero.
	Err error
	// RoundTrip is the latency of the response, or 0 for the local node.
	RoundTrip time.Duration
	// Role, Term, Ready, Revision, Items and DiskLow come from the member's Status.
	Role     Role
	Term     uint64
	Ready    bool
	Revision uint64
	Items    int
	DiskLow  bool
	// SchedulingDelay is positive if the member is short of CPU time; see Status.SchedulingDelay.
	SchedulingDelay time.Duration
	// Writes is the number of writes completed through the member since it was
	// opened.
	Writes uint64
	// WriteTime is the total latency of those writes. The difference between two
	// reports gives the mean latency over the interval.
	WriteTime time.Duration
	// Version is the version of the gstate module in the member's program. If its build
	// recorded none, it is the version of the sources.
	// KnownLevel is the highest feature level that the member supports. Both are zero
	// if the member did not report them.
	Version    string
	KnownLevel uint64
}

// Survey polls the health of all members, including this one, and returns their
// reports in the order of [Node.Members]. It blocks until all have responded, ctx
// is done or the election timeout passes, which takes longer in an overloaded process. Members
// that have not responded have Err set. Comparing revisions gives an estimate of each member's lag.
func (n *Node) Survey(ctx context.Context) []MemberReport {
	members := n.Members()
	reports, err := peer.All(ctx, n.peers, members, n.askReport)
	if err != nil {
		for _, member := range members {
			reports = append(reports, MemberReport{Member: member, Err: err})
		}
	}
	return reports
}

// askReport returns the report of one member.
func (n *Node) askReport(ctx context.Context, member Member) MemberReport {
	report := MemberReport{Member: member}
	if member.Self {
		report.fill(n)
		return report
	}
	// An overloaded member may have time for only one round trip, so this call does not wait for the others.
	var delay time.Duration
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() { delay = n.askScheduling(ctx, member.ID) })
	began := time.Now()
	response, err := n.peers.Call(ctx, member.ID, peer.KindReport, nil)
	if err == nil {
		err = report.decode(response)
	}
	if err != nil {
		return MemberReport{Member: member, Err: fmt.Errorf("member %s is unreachable: %w", member.ID, err)}
	}
	report.RoundTrip = time.Since(began)
	// The report is still valid if this RPC fails.
	if response, err := n.peers.Call(ctx, member.ID, peer.KindVersion, nil); err == nil {
		report.KnownLevel, report.Version, _ = peer.DecodeVersion(response)
	}
	asking.Wait()
	report.SchedulingDelay = delay
	return report
}

// serveVersion returns this member's version.
func (n *Node) serveVersion(context.Context, string, []byte) ([]byte, error) {
	return peer.EncodeVersion(uint64(n.levels.Known), version.String()), nil
}

// serveReport returns this member's health report.
func (n *Node) serveReport(context.Context, string, []byte) ([]byte, error) {
	var report MemberReport
	report.fill(n)
	return report.encode(), nil
}

// fill sets the report's fields from the local node.
func (r *MemberReport) fill(n *Node) {
	s := n.Status()
	r.Role, r.Term, r.Ready, r.Revision, r.Items, r.DiskLow = s.Role, s.Term, s.Ready, s.Revision, s.Items, s.DiskLow
	r.Version, r.KnownLevel, r.SchedulingDelay = version.String(), s.KnownLevel, s.SchedulingDelay
	writes, microseconds := n.outbox.All.Totals()
	r.Writes, r.WriteTime = writes, time.Duration(microseconds)*time.Microsecond
}

// reportRoles lists the roles in the order of their wire values.
var reportRoles = []Role{RoleStopped, RoleFollower, RoleCandidate, RoleLeader}

// encode returns the response to peer.KindReport, which includes neither the version nor the scheduling delay.
func (r *MemberReport) encode() []byte {
	return peer.EncodeNumbers(uint64(slices.Index(reportRoles, r.Role)), r.Term, peer.Flag(r.Ready), r.Revision, uint64(r.Items), peer.Flag(r.DiskLow),
		r.Writes, uint64(r.WriteTime.Microseconds()))
}

// decode is the inverse of encode.
func (r *MemberReport) decode(body []byte) error {
	var role, ready, items, diskLow, microseconds uint64
	if err := peer.DecodeNumbers(body, &role, &r.Term, &ready, &r.Revision, &items, &diskLow, &r.Writes, &microseconds); err != nil {
		return err
	}
	if role >= uint64(len(reportRoles)) {
		return fmt.Errorf("%w: unknown member role %d", ErrCorrupt, role)
	}
	r.Role, r.Ready, r.Items, r.DiskLow = reportRoles[role], ready != 0, int(items), diskLow != 0
	r.WriteTime = time.Duration(microseconds) * time.Microsecond
	return nil
}
