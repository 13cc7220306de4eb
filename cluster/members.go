package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reconfig"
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
}

// Members returns the members in the latest committed configuration known to this
// node, in the order in which they joined. It does not contact other members.
// A restarted node learns only from a leader whether the last change in its log was
// committed, and omits that change until then.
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
// for 10 s, while there are fewer voters than Settings.Voters.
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
	if err := n.part.leave(ctx); err != nil {
		return err
	}
	return n.Close()
}

func (n *Node) requestChange(ctx context.Context, operation string, c reconfig.Change) error {
	if err := n.part.changeMember(ctx, c); err != nil {
		return &Error{Operation: operation, Err: err}
	}
	return nil
}
