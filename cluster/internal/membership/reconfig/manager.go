// Package reconfig changes the membership and transfers leadership, on request or by itself.
// DESIGN.md has the thresholds for moving the leadership.
package reconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/membership/zones"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Raft is the part of *raft.Raft that a Manager uses.
type Raft interface {
	AddVoter(id raft.ServerID, address raft.ServerAddress, index uint64, timeout time.Duration) raft.IndexFuture
	AddNonvoter(id raft.ServerID, address raft.ServerAddress, index uint64, timeout time.Duration) raft.IndexFuture
	DemoteVoter(id raft.ServerID, index uint64, timeout time.Duration) raft.IndexFuture
	RemoveServer(id raft.ServerID, index uint64, timeout time.Duration) raft.IndexFuture
	CurrentTerm() uint64
	LastIndex() uint64
	CommitIndex() uint64
	AppliedIndex() uint64
}

// Proposer is the part of *propose.Proposer that a Manager uses.
type Proposer interface {
	Propose(ctx context.Context, commands [][]byte) (propose.Result, error)
	Hold(ctx context.Context, timeout time.Duration) (release func())
}

// Followers is the part of *raftnet.Transport that a Manager uses.
type Followers interface {
	AwaitStored(ctx context.Context, id string, index uint64) error
	AskToCampaign(id string) error
	OpenConnections(voters []string)
	LastContact(id string) time.Time
}

// Disk is the part of *storage.Prober that a Manager uses.
type Disk interface {
	TimeWrite(ctx context.Context, limit time.Duration) (time.Duration, error)
	LatestWrite(refresh bool) time.Duration
}

// Options configures a Manager. ReplaceAfter and Nonvoter are those of cluster.Config.
type Options struct {
	component.Env
	Raft      Raft
	Proposer  Proposer
	Followers Followers
	Disk      Disk
	Voting    *membership.Eligibility
	Identity  *bootid.Store
	Zones     *zones.Table
	// ConfirmLeadership succeeds if a quorum confirms that this node is the leader.
	ConfirmLeadership func(ctx context.Context) (readIndex uint64, err error)
	// CheckDisk returns the reason that this node cannot store entries, or nil.
	CheckDisk func() error
	// RunsLeaderWork reports whether this node is doing work that the loss of its leadership would cancel.
	RunsLeaderWork func() bool
	// OwnWrites is outbox.Forwarder.Originated.
	OwnWrites func() uint64
	// ExpectElection is raftnet.Transport.ExpectElection.
	ExpectElection func(d time.Duration, candidate bool, needed func(context.Context) time.Duration) error
	// Record is audit.Recorder.Record.
	Record func(context.Context, protocol.Action)
	// WantedVoters returns the number of voters that the autopilot maintains.
	WantedVoters func() int
	Nonvoter     bool
	ReplaceAfter time.Duration
}

// Manager requests membership changes on any node, and makes them on the leader.
type Manager struct {
	Options
	// changing is a semaphore that limits the leader to one change at a time.
	changing   chan struct{}
	preference preference
	pause      pause
	// worked is when RunsLeaderWork last returned true. Only RunLeaderPolicy uses it.
	worked time.Time
	// window is written only by runSampler.
	window atomic.Pointer[window]
}

// New returns a manager.
func New(opt Options) *Manager { return &Manager{Options: opt, changing: make(chan struct{}, 1)} }

// Request requests a membership change from the leader, and retries until it is committed, it is
// rejected or ctx is done. The leader may change meanwhile, possibly because of the request.
func (m *Manager) Request(ctx context.Context, c Change) (Result, error) {
	ctx, cancel := m.Tasks.Bind(ctx)
	defer cancel()
	var last error
	var asked time.Time // the end of the last attempt
	first := ""         // the leader of the first attempt
	for attempt := 0; ; attempt++ {
		leader, err := m.Leaders.AwaitBriefly(ctx)
		if c.Action == Transfer && errors.Is(err, errs.ErrNoLeader) && ctx.Err() == nil && time.Since(asked) < longestElectionTimeouts*m.ElectionTimeout {
			m.Leaders.Backoff(ctx, attempt)
			continue // the election that this request has caused may be a slow one
		}
		if err != nil {
			return Result{}, errors.Join(err, last)
		}
		if first = cmp.Or(first, leader); leader != first && c.Action == Transfer && c.Member == "" {
			m.finishManualTransfer(ctx, c.Author, first, leader)
			return Result{Leader: leader}, nil // a transfer without a target accepts any new leader
		}
		result, err := m.changeAt(ctx, leader, c)
		if err == nil && result.Err() == nil && c.Action == Transfer {
			m.finishManualTransfer(ctx, c.Author, first, cmp.Or(result.Successor, c.Member))
		}
		if err == nil {
			return result, result.Err()
		}
		if ctx.Err() != nil {
			if errors.Is(err, errCannotWin) {
				last = err
			}
			return Result{}, errors.Join(context.Cause(ctx), last)
		}
		last, asked = err, time.Now()
		m.Leaders.Backoff(ctx, attempt)
	}
}

// changeAt makes one attempt against the presumed leader, which may be this node.
func (m *Manager) changeAt(ctx context.Context, leader string, c Change) (Result, error) {
	if leader == m.Self {
		return m.changeAsLeader(ctx, c)
	}
	ctx, cancel := m.Leaders.WhileLeader(ctx, leader)
	defer cancel()
	_, known, _ := m.Members.Committed()
	for c.Since = max(known, 1); ; {
		result, err := Send(ctx, m.Peers, leader, c)
		if err != nil || !result.Outdated {
			return result, err
		}
		c.Since = result.Index
	}
}

// Send sends a change request to the leader, which must be another node.
func Send(ctx context.Context, peers peer.Caller, leader string, c Change) (Result, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return Result{}, err
	}
	response, err := peers.Call(ctx, leader, peer.KindChange, body)
	if err != nil {
		return Result{}, err
	}
	var result Result
	if err := json.Unmarshal(response, &result); err != nil {
		return Result{}, fmt.Errorf("%w: decoding the leader's response: %w", tree.ErrCorrupt, err)
	}
	return result, nil
}

// Serve handles a change request from another member.
func (m *Manager) Serve(ctx context.Context, from string, body []byte) ([]byte, error) {
	if !m.Members.Has(from) {
		return nil, fmt.Errorf("%q is not a member", from)
	}
	var c Change
	if err := json.Unmarshal(body, &c); err != nil {
		return nil, err
	}
	if err := m.checkInstance(ctx, c); errors.Is(err, tree.ErrExists) {
		return json.Marshal(Rejected(err))
	} else if err != nil {
		return nil, err
	}
	result, err := m.changeAsLeader(ctx, c)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

// changeAsLeader makes a membership change as the leader, one at a time. A permanent
// rejection is returned in the result, and a transient failure as the error.
func (m *Manager) changeAsLeader(ctx context.Context, c Change) (Result, error) {
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	case <-ctx.Done():
		return Result{}, context.Cause(ctx)
	}
	_, own, _ := m.Leaders.Current()
	if own.Term == 0 {
		return Result{}, leadership.ErrNotLeading
	}
	if _, index, _ := m.Members.Committed(); c.Since != 0 && c.Since < index {
		return Result{Outdated: true, Index: index}, nil
	}
	err := m.runChangeSteps(ctx, c)
	if ReasonOf(err) != "" {
		return Rejected(err), nil
	}
	_, index, _ := m.Members.Committed()
	result := Result{Leader: m.Self, Term: own.Term, Identity: m.Identity.Get(), Index: index}
	if c.Action == Transfer {
		result.Successor, _, _ = m.Leaders.Current()
	}
	return result, err
}

// runChangeSteps applies the steps of a change. Each is based on the configuration
// committed by the previous one, and Raft rejects it if the configuration differs.
func (m *Manager) runChangeSteps(ctx context.Context, c Change) error {
	switch c.Action {
	case Transfer:
		return m.transfer(ctx, c)
	case Readmit:
		return m.writeReadmission(ctx, c)
	}
	action, announced := c.auditAction(), true
	for stepped := false; ; stepped = true {
		configuration, index, _ := m.Members.Committed()
		next, err := m.nextStep(ctx, configuration, c)
		if ReasonOf(err) != "" {
			return cmp.Or(m.confirmMembers(ctx, index), err)
		}
		if err == nil && next == nil && !announced {
			m.Record(author.With(ctx, c.author()), action)
		}
		if err != nil || next == nil && stepped {
			return err
		}
		if next == nil {
			return m.confirmMembers(ctx, index)
		}
		announced = m.announce(ctx, c, action)
		if err := m.commitStep(ctx, index, next); err != nil {
			return err
		}
		m.Log.Info("membership changed", "change", c.Action, "member", c.Member, "address", c.Address, "author", c.author())
	}
}

// confirmMembers returns nil if index is still the committed configuration. A
// leader that was deposed without noticing could otherwise answer from a stale one.
func (m *Manager) confirmMembers(ctx context.Context, index uint64) error {
	if _, err := m.ConfirmLeadership(ctx); err != nil {
		return err
	}
	if _, now, _ := m.Members.Committed(); now != index {
		return errors.New("membership changed concurrently")
	}
	return nil
}

// configStep is one Raft configuration change, conditional on the configuration at index.
type configStep func(r Raft, index uint64) raft.IndexFuture

// commitStep proposes a step, and waits until it is committed or ctx is done.
func (m *Manager) commitStep(ctx context.Context, index uint64, next configStep) error {
	done := make(chan error, 1)
	m.Tasks.GoOnRaft(func(context.Context) {
		waiting, cancel := context.WithCancel(m.Tasks.Context())
		defer cancel()
		m.Tasks.Go(func(context.Context) { m.nudgeCommit(waiting) })
		done <- next(m.Raft, index).Error()
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// nudgeCommit periodically proposes an empty entry until ctx is done. Raft replicates a
// configuration before adopting it, and drops a new voter's acknowledgment that
// arrives in between. If the quorum needs that voter, the step commits only when
// the voter acknowledges another entry.
func (m *Manager) nudgeCommit(ctx context.Context) {
	interval := m.HeartbeatTimeout / 4
	for ctxutil.Sleep(ctx, interval) {
		_, _ = m.Proposer.Propose(ctx, nil) // an error here also fails the step
	}
}

// AwaitCommitted waits until this node knows that the configuration at index is committed, so that
// the caller sees its own change in Members. It gives up after the election timeout; the change is
// committed either way.
func (m *Manager) AwaitCommitted(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	for {
		_, known, changed := m.Members.Committed()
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

// writeReadmission writes the readmission entry, as the leader. The entry repeats the
// current configuration, so storage.parallelLog writes it to the leader's disk synchronously.
func (m *Manager) writeReadmission(ctx context.Context, c Change) error {
	configuration, index, _ := m.Members.Committed()
	server, known := membership.ServerOf(configuration, c.Member)
	if !known {
		return fmt.Errorf("%w: the cluster has no member %q", tree.ErrNotFound, c.Member)
	}
	m.Members.LearnAddresses(map[string]string{c.Member: c.Address})
	return m.commitStep(ctx, index, moveTo(server.ID, string(server.Address)))
}

// checkInstance rejects a readmission while another process with the member's ID is
// running. Every member that receives the request checks this, because that process
// may be the leader.
func (m *Manager) checkInstance(ctx context.Context, c Change) error {
	if c.Action != Readmit {
		return nil
	}
	// The old address may not respond, and the requester waits only one election timeout.
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout/2)
	defer cancel()
	addresses := m.Members.Addresses(c.Member)
	instances, _ := peer.All(ctx, m.Peers, addresses, func(ctx context.Context, address string) string {
		response, _ := m.Peers.Ask(ctx, address, peer.KindInstance, []byte(c.Member))
		return string(response) // empty if the peer is unreachable or has another ID
	})
	for i, instance := range instances {
		if instance != "" && instance != c.Instance {
			if m.Names.Stale(addresses[i]) { // the process may belong to another cluster, so the requester retries
				return fmt.Errorf("waiting for DNS: a node with the ID %q responds at the last known address of %s", c.Member, addresses[i])
			}
			return fmt.Errorf("%w: member %q is already running at %s; stop it first, or give this node a different ID", tree.ErrExists, c.Member, addresses[i])
		}
	}
	return nil
}
