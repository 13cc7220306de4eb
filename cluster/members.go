package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Member is one instance of the cluster.
type Member struct {
	// ID is its stable name.
	ID string
	// Address is where this node last knew it, empty if it knows no address.
	Address string
	// Voter says that it takes part in elections and majorities. Others have all
	// the state, serve reads and pass on writes, and their number costs no vote.
	Voter bool
	// Leader says that this node takes it for the leader.
	Leader bool
	// Self says that it is the node that was asked.
	Self bool
	// LastContact is when it last answered, zero if it never has, and Behind how many
	// committed entries it has yet to store. Only the leader knows them, of the others:
	// else both are zero.
	LastContact time.Time
	Behind      uint64
}

// Members returns the instances of the cluster, as far as this node has heard,
// in the order in which they joined. A change of them is told when it is
// committed. It never waits for another node.
func (n *Node) Members() []Member {
	configuration, _, _ := n.members.committed()
	leader, _, _ := n.leadership.current()
	commit := n.raft.CommitIndex()
	var members []Member
	for _, server := range configuration.Servers {
		id := string(server.ID)
		address, _ := n.members.address(id)
		member := Member{
			ID:      id,
			Address: address,
			Voter:   server.Suffrage == raft.Voter,
			Leader:  id == leader,
			Self:    id == n.cfg.ID,
		}
		if leader == n.cfg.ID && !member.Self {
			answered, last := n.raftTransport.contacts.of(id)
			member.LastContact, member.Behind = answered, commit-min(last, commit)
		}
		members = append(members, member)
	}
	return members
}

// The methods below change the members. They may be called on any node, and each
// says what is to be so: when it is so already a majority only confirms it, and after
// an error they may be called again. They return when the change is committed, and
// Members has it here.
//
// They wait until ctx ends, but for a leader only as long as Config.LeaderWait,
// after which the error is ErrNoLeader. ErrMajority, ErrNotFound, ErrInvalid,
// ErrExists and ErrLevel say that nothing was changed; with another error the change
// may yet be made, but not after one that is asked for later has changed the members.
// One change is made at a time.

// AddMember makes an instance a member that has no vote, which is what
// Config.Join does by itself. It may be called before the instance runs.
func (n *Node) AddMember(ctx context.Context, member Peer) error {
	return n.changeMember(ctx, "add member", change{Action: actAdd, Member: member.ID, Address: member.Address})
}

// RemoveMember ends a membership for good. The instance learns of it, if it runs,
// and stops with ErrRemoved. A leader hands over first. ErrMajority is the error
// when no majority of the voters that are left answers and has stored, within the election
// timeout, what is committed; and for the last voter.
func (n *Node) RemoveMember(ctx context.Context, id string) error {
	return n.changeMember(ctx, "remove member", change{Action: actRemove, Member: id})
}

// PromoteMember gives a member a vote. It waits until the member has caught up.
func (n *Node) PromoteMember(ctx context.Context, id string) error {
	return n.changeMember(ctx, "promote member", change{Action: actPromote, Member: id})
}

// DemoteMember takes the vote of a member away, which goes on without one. Where there
// are fewer voters then than Settings.Voters, the leader gives it back after some seconds,
// unless the member has Config.Nonvoter. The errors are those of RemoveMember.
func (n *Node) DemoteMember(ctx context.Context, id string) error {
	return n.changeMember(ctx, "demote member", change{Action: actDemote, Member: id})
}

// ReplaceMember gives the vote of one member to another, and removes the first:
// PromoteMember, and then RemoveMember. It is ErrInvalid if both are the same.
func (n *Node) ReplaceMember(ctx context.Context, old, successor string) error {
	if old == successor {
		return &Error{Operation: "replace member", Err: fmt.Errorf("%w: %q cannot be its own successor", ErrInvalid, old)}
	}
	if err := n.PromoteMember(ctx, successor); err != nil {
		return err
	}
	return n.RemoveMember(ctx, old)
}

// TransferLeadership makes a voter the leader, or, with an empty id, any voter but
// the present leader that answers.
func (n *Node) TransferLeadership(ctx context.Context, id string) error {
	return n.changeMember(ctx, "transfer leadership", change{Action: actTransfer, Member: id})
}

// Leave removes this node from the cluster, and closes it: for an instance that
// will not come back. Its data folder cannot be used any more. What lives with its
// session (Ephemeral) ends first, also if the removal then fails: only members write.
func (n *Node) Leave(ctx context.Context) error {
	if err := n.endSession(ctx); err != nil {
		return &Error{Operation: "leave", Err: err}
	}
	if err := n.RemoveMember(ctx, n.cfg.ID); err != nil {
		return err
	}
	if err := n.noteRemoval(); err != nil {
		return &Error{Operation: "leave", Err: err}
	}
	return n.Close()
}

func (n *Node) changeMember(ctx context.Context, operation string, c change) error {
	result, err := n.change(ctx, c)
	if err != nil {
		return &Error{Operation: operation, Err: err}
	}
	if c.Action != actRemove || c.Member != n.cfg.ID { // nobody tells a member that was removed
		n.awaitMembers(ctx, result.Index)
	}
	return nil
}

// awaitMembers waits until this node has heard of a configuration that is committed, so
// that who has changed the members here also finds them so here. It waits no longer than
// the election timeout: the change is made in any case.
func (n *Node) awaitMembers(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	for {
		_, known, changed := n.members.committed()
		if known >= index {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
