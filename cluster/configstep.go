package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// nextStep returns the next step toward a change, or nil if it is in effect. It
// rejects a step after which no quorum of the voters would be caught up, because
// nothing could then be committed, not even the reverse step.
func (n *Node) nextStep(ctx context.Context, configuration raft.Configuration, c memberChange) (configStep, error) {
	server, known := serverOf(configuration, c.Member)
	voter := known && server.Suffrage == raft.Voter
	switch {
	case c.Action == actAdd:
		return n.stepToAdd(ctx, configuration, c)
	case c.Action == actRemove && !known:
		return nil, nil
	case !known:
		return nil, fmt.Errorf("%w: the cluster has no member %q", ErrNotFound, c.Member)
	case c.Action == actMove:
		return n.stepToMove(configuration, server, c.Address)
	case c.Action == actRemove:
		remove := func(e *raft.Raft, index uint64) raft.IndexFuture { return e.RemoveServer(server.ID, index, 0) }
		return remove, n.canLose(ctx, configuration, c.Member)
	case c.Action == actPromote && voter:
		return nil, nil
	case c.Action == actDemote && !voter:
		return nil, nil
	case c.Action == actPromote:
		promote := func(e *raft.Raft, index uint64) raft.IndexFuture {
			return e.AddVoter(server.ID, server.Address, index, 0)
		}
		return promote, n.canPromote(ctx, configuration, c.Member)
	case c.Action == actDemote:
		demote := func(e *raft.Raft, index uint64) raft.IndexFuture { return e.DemoteVoter(server.ID, index, 0) }
		return demote, n.canLose(ctx, configuration, c.Member)
	}
	return nil, fmt.Errorf("%w: the leader runs a different release and does not support membership change %q", ErrInvalid, c.Action)
}

// stepToAdd first writes the initial members' addresses to the log, because a new
// member does not have their Config.Peers.
func (n *Node) stepToAdd(ctx context.Context, configuration raft.Configuration, c memberChange) (configStep, error) {
	if err := errors.Join(checkID(c.Member), checkAddress(c.Address)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	var unwritten configStep
	for _, server := range configuration.Servers {
		id := string(server.ID)
		address, _ := n.members.address(id)
		switch {
		case id == c.Member && server.Suffrage == raft.Voter && c.Empty:
			return nil, fmt.Errorf("%w: %q is already a voter, but the joining node has no log; if its data directory was lost, remove the member first", ErrExists, id)
		case id == c.Member && address == c.Address:
			return nil, nil
		case id == c.Member && c.Empty && isReachable(ctx, n.transport, id):
			return nil, fmt.Errorf("%w: member %q is already running at %s; give this node a different ID", ErrExists, id, address)
		case id != c.Member && address == c.Address:
			return nil, fmt.Errorf("%w: address %s of %q is already used by member %q", ErrInvalid, address, c.Member, id)
		case id != c.Member && string(server.Address) == id && address != "" && address != id:
			unwritten = moveTo(server.ID, address)
		}
	}
	if unwritten != nil {
		return unwritten, nil
	}
	return moveTo(raft.ServerID(c.Member), c.Address), nil
}

// moveTo sets a member's address. An unknown member is added as a non-voter, and an
// existing one keeps its suffrage.
func moveTo(id raft.ServerID, address string) configStep {
	return func(e *raft.Raft, index uint64) raft.IndexFuture {
		return e.AddNonvoter(id, raft.ServerAddress(address), index, 0)
	}
}

func (n *Node) stepToMove(configuration raft.Configuration, server raft.Server, address string) (configStep, error) {
	if err := checkAddress(address); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if known, _ := n.members.address(string(server.ID)); known == address {
		return nil, nil
	}
	for _, other := range configuration.Servers {
		if string(other.Address) == address {
			return nil, fmt.Errorf("member %q is still registered at %s, the new address of %q", other.ID, address, server.ID)
		}
	}
	return moveTo(server.ID, address), nil
}

// canLose returns an error if the cluster cannot spare a member's vote. If the
// member is this leader, it transfers leadership, and the request is retried.
func (n *Node) canLose(ctx context.Context, configuration raft.Configuration, id string) error {
	voters := storage.Voters(configuration)
	rest := slices.DeleteFunc(slices.Clone(voters), func(voter string) bool { return voter == id })
	switch {
	case len(rest) == len(voters):
		return nil
	case len(rest) == 0:
		return fmt.Errorf("%w: %q is the only voter", ErrMajority, id)
	}
	if err := n.checkQuorumCanStore(ctx, rest); err != nil {
		return fmt.Errorf("%w: without %q the voters would be %q: %w", ErrMajority, id, rest, err)
	}
	if id != n.cfg.ID {
		return nil
	}
	if err := n.transfer(ctx, ""); err != nil {
		return err
	}
	return errNotLeading
}

// canPromote returns an error if a non-voter cannot become a voter yet.
func (n *Node) canPromote(ctx context.Context, configuration raft.Configuration, id string) error {
	if err := n.awaitCaughtUp(ctx, id); err != nil {
		return err
	}
	voters := append(storage.Voters(configuration), id)
	if err := n.checkQuorumCanStore(ctx, voters); err != nil {
		return fmt.Errorf("%w: with %q the voters would be %q: %w", ErrMajority, id, voters, err)
	}
	return nil
}

// awaitCaughtUp waits, for at most the election timeout, until a member has applied
// the current commit index. The goal is fixed, because under load there are always
// newer entries.
func (n *Node) awaitCaughtUp(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	goal := n.raft.CommitIndex()
	for attempt := 0; ; attempt++ {
		now, err := n.askProgress(ctx, id)
		if err != nil || now.applied >= goal {
			return err
		}
		if n.pause(ctx, attempt); ctx.Err() != nil {
			return fmt.Errorf("%q has not caught up: it is %d entries behind", id, goal-now.applied)
		}
	}
}

// checkQuorumCanStore returns nil if a quorum of the given voters can store this leader's entries.
func (n *Node) checkQuorumCanStore(ctx context.Context, voters []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.ElectionTimeout, errNoQuorum)
	defer cancel()
	goal := n.raft.CommitIndex()
	return n.askQuorum(ctx, voters, func(ctx context.Context, voter string) error { return n.canStore(ctx, voter, goal) })
}

// canStore returns nil if a member responds, has no newer term than this leader,
// has disk space, and stores the log up to goal before ctx is done. The last check
// is needed because a member with a hung disk still responds.
func (n *Node) canStore(ctx context.Context, id string, goal uint64) error {
	if err := n.askTerm(ctx, id, n.raft.CurrentTerm()); err != nil {
		return err
	}
	// This fails if the member's disk is full. Older releases do not have the RPC.
	if _, err := n.askProgress(ctx, id); err != nil && !errors.Is(err, transport.ErrNoHandler) {
		return err
	}
	if id == n.cfg.ID {
		return nil
	}
	if err := n.raftTransport.peers.await(ctx, id, goal); err != nil {
		return fmt.Errorf("%q has not stored entry %d: %w", id, goal, err)
	}
	return nil
}

// memberProgress is a member's replication progress.
type memberProgress struct {
	// applied is the member's applied index. It is 0 for a member that would still
	// start from scratch after a restart, and so must not vote.
	applied uint64
	// votes reports whether the member is willing and eligible to be a voter.
	votes bool
}

// askProgress asks a member for its replication progress.
func (n *Node) askProgress(ctx context.Context, id string) (memberProgress, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	response, err := n.transport.Call(ctx, id, kindProgress, nil)
	if err != nil {
		return memberProgress{}, err
	}
	var applied, votes uint64
	err = decodeNumbers(response, &applied, &votes)
	return memberProgress{applied: applied, votes: votes == 1}, err
}

// serveProgress returns this node's progress. With a full disk it fails, so that
// the node counts as unreachable.
func (n *Node) serveProgress(context.Context, string, []byte) ([]byte, error) {
	if err := n.disk.Err(); err != nil {
		return nil, err
	}
	if !n.members.mayVote.Load() {
		return encodeNumbers(0, 0), nil
	}
	return encodeNumbers(n.raft.AppliedIndex(), boolToUint(!n.cfg.Nonvoter)), nil
}
