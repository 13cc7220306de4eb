package reconfig

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/tree"
)

// nextStep returns the next step toward a change, or nil if it is in effect. It
// rejects a step after which no quorum of the voters would be caught up, because
// nothing could then be committed, not even the reverse step.
func (m *Manager) nextStep(ctx context.Context, configuration raft.Configuration, c Change) (configStep, error) {
	server, known := membership.ServerOf(configuration, c.Member)
	voter := known && server.Suffrage == raft.Voter
	switch {
	case c.Action == Add:
		return m.stepToAdd(ctx, configuration, c)
	case c.Action == Remove && !known:
		return nil, nil
	case !known:
		return nil, fmt.Errorf("%w: the cluster has no member %q", tree.ErrNotFound, c.Member)
	case c.Action == Move:
		return m.stepToMove(ctx, configuration, server, c.Address)
	case c.Action == Remove:
		remove := func(r Raft, index uint64) raft.IndexFuture { return r.RemoveServer(server.ID, index, 0) }
		return remove, m.canLose(ctx, configuration, c.Member)
	case c.Action == Promote && voter:
		return nil, nil
	case c.Action == Demote && !voter:
		return nil, nil
	case c.Action == Promote:
		promote := func(r Raft, index uint64) raft.IndexFuture {
			return r.AddVoter(server.ID, server.Address, index, 0)
		}
		return promote, m.canPromote(ctx, configuration, c.Member)
	case c.Action == Demote:
		demote := func(r Raft, index uint64) raft.IndexFuture { return r.DemoteVoter(server.ID, index, 0) }
		return demote, m.canLose(ctx, configuration, c.Member)
	}
	return nil, fmt.Errorf("%w: the leader runs a different release and does not support membership change %q", tree.ErrInvalid, c.Action)
}

// stepToAdd first writes the initial members' addresses to the log, because a new
// member does not have their Config.Peers.
func (m *Manager) stepToAdd(ctx context.Context, configuration raft.Configuration, c Change) (configStep, error) {
	if err := errors.Join(membership.CheckID(c.Member), membership.CheckAddress(c.Address)); err != nil {
		return nil, fmt.Errorf("%w: %w", tree.ErrInvalid, err)
	}
	var unwritten configStep
	for _, server := range configuration.Servers {
		id := string(server.ID)
		address, _ := m.Members.Address(id)
		switch {
		case id == c.Member && server.Suffrage == raft.Voter && c.Empty:
			return nil, fmt.Errorf("%w: %q is already a voter, but the joining node has no log; if its data directory was lost, remove the member first", tree.ErrExists, id)
		case id == c.Member && address == c.Address:
			return nil, nil
		case id == c.Member && c.Empty && peer.Reachable(ctx, m.Peers, id):
			return nil, fmt.Errorf("%w: member %q is already running at %s; give this node a different ID", tree.ErrExists, id, address)
		case id != c.Member && address == c.Address:
			return nil, fmt.Errorf("%w: address %s of %q is already used by member %q", tree.ErrInvalid, address, c.Member, id)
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
	return func(r Raft, index uint64) raft.IndexFuture {
		return r.AddNonvoter(id, raft.ServerAddress(address), index, 0)
	}
}

// stepToMove first frees the address if another member is registered there. Raft changes one member at a
// time and rejects duplicate addresses, so members that have swapped would otherwise wait for each other.
func (m *Manager) stepToMove(ctx context.Context, configuration raft.Configuration, server raft.Server, address string) (configStep, error) {
	if err := membership.CheckAddress(address); err != nil {
		return nil, fmt.Errorf("%w: %w", tree.ErrInvalid, err)
	}
	if known, _ := m.Members.Address(string(server.ID)); known == address {
		return nil, nil
	}
	other, taken := registeredAt(configuration, address)
	if !taken || other == server.ID {
		return moveTo(server.ID, address), nil
	}
	// A wrong Config.Advertise must not cost the other member its address.
	if !m.respondsAt(ctx, server.ID, address) {
		return nil, fmt.Errorf("member %q is registered at %s, and %q does not respond there", other, address, server.ID)
	}
	return moveTo(other, unknownAddress(configuration)), nil
}

// registeredAt returns the member that has an address in the configuration.
func registeredAt(configuration raft.Configuration, address string) (raft.ServerID, bool) {
	for _, server := range configuration.Servers {
		if string(server.Address) == address {
			return server.ID, true
		}
	}
	return "", false
}

// respondsAt reports whether a process of the member id responds at an address.
func (m *Manager) respondsAt(ctx context.Context, id raft.ServerID, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	instance, err := m.Peers.Ask(ctx, address, peer.KindInstance, []byte(id))
	return err == nil && len(instance) > 0
}

// unknownAddress returns an unused address with an invalid host name. Every release treats it as an outdated
// address, which its member replaces. The member's ID would not do, because that means "see Config.Peers".
func unknownAddress(configuration raft.Configuration) string {
	for port := 1; ; port++ {
		address := fmt.Sprint("(unknown):", port)
		if _, taken := registeredAt(configuration, address); !taken {
			return address
		}
	}
}

// canLose returns an error if the cluster cannot spare a member's vote. If the
// member is this leader, it transfers leadership, and the request is retried.
func (m *Manager) canLose(ctx context.Context, configuration raft.Configuration, id string) error {
	voters := storage.Voters(configuration)
	rest := slices.DeleteFunc(slices.Clone(voters), func(voter string) bool { return voter == id })
	switch {
	case len(rest) == len(voters):
		return nil
	case len(rest) == 0:
		return fmt.Errorf("%w: %q is the only voter", errs.ErrMajority, id)
	}
	if err := m.checkQuorumCanStore(ctx, rest); err != nil {
		return fmt.Errorf("%w: without %q the voters would be %q: %w", errs.ErrMajority, id, rest, err)
	}
	if id != m.Self {
		return nil
	}
	if err := m.transfer(ctx, Change{Action: Transfer}); err != nil {
		return err
	}
	return leadership.ErrNotLeading
}

// canPromote returns an error if a non-voter cannot become a voter yet.
func (m *Manager) canPromote(ctx context.Context, configuration raft.Configuration, id string) error {
	if err := m.awaitCaughtUp(ctx, id); err != nil {
		return err
	}
	voters := append(storage.Voters(configuration), id)
	if err := m.checkQuorumCanStore(ctx, voters); err != nil {
		return fmt.Errorf("%w: with %q the voters would be %q: %w", errs.ErrMajority, id, voters, err)
	}
	return nil
}

// awaitCaughtUp waits, for at most the election timeout, until a member has applied
// the current commit index. The goal is fixed, because under load there are always
// newer entries.
func (m *Manager) awaitCaughtUp(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	goal := m.Raft.CommitIndex()
	for attempt := 0; ; attempt++ {
		now, err := m.askProgress(ctx, id)
		if err != nil || now.applied >= goal {
			return err
		}
		if m.Leaders.Backoff(ctx, attempt); ctx.Err() != nil {
			return fmt.Errorf("%q has not caught up: it is %d entries behind", id, goal-now.applied)
		}
	}
}

// checkQuorumCanStore returns nil if a quorum of the given voters can store this leader's entries.
func (m *Manager) checkQuorumCanStore(ctx context.Context, voters []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, m.ElectionTimeout, peer.ErrNoQuorum)
	defer cancel()
	goal := m.Raft.CommitIndex()
	return m.Peers.Quorum(ctx, voters, func(ctx context.Context, voter string) error { return m.canStore(ctx, voter, goal) })
}

// canStore returns nil if a member responds, has no newer term than this leader,
// has disk space, and stores the log up to goal before ctx is done. The last check
// is needed because a member with a hung disk still responds.
func (m *Manager) canStore(ctx context.Context, id string, goal uint64) error {
	// This fails if the member's disk is full.
	if _, err := m.askProgress(ctx, id); err != nil || id == m.Self {
		return err
	}
	if err := m.Peers.CheckTerm(ctx, id, m.Raft.CurrentTerm()); err != nil {
		return err
	}
	if err := m.Followers.AwaitStored(ctx, id, goal); err != nil {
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
func (m *Manager) askProgress(ctx context.Context, id string) (memberProgress, error) {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	var applied, votes uint64
	err := m.Peers.CallNumbers(ctx, id, peer.KindProgress, nil, &applied, &votes)
	return memberProgress{applied: applied, votes: votes == 1}, err
}

// ServeProgress returns this node's progress. With a full disk it fails, so that
// the node counts as unreachable.
func (m *Manager) ServeProgress(context.Context, string, []byte) ([]byte, error) {
	if err := m.CheckDisk(); err != nil {
		return nil, err
	}
	if !m.Voting.MayVote() {
		return peer.EncodeNumbers(0, 0), nil
	}
	return peer.EncodeNumbers(m.Raft.AppliedIndex(), peer.Flag(!m.Nonvoter)), nil
}
