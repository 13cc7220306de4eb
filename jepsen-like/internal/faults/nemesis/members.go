package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

// The names of the faults that change membership or leadership.
const (
	TransfersName   = "transfers"
	DemotionName    = "demotion"
	ReplacementName = "replacement"
	GrowthName      = "growth"
	NoShowsName     = "no-shows"
	MoveName        = "move"
	MoveAllName     = "move-all"
)

// DiskLossName names the fault of simulated runs in which a minority of the voters restarts with
// empty disks.
const DiskLossName = "disk-loss"

// Members is a cluster whose membership can change. Lead, Promote, Demote and Remove are
// idempotent, and may still take effect after an error, for example if there was no quorum.
type Members interface {
	Nodes
	// Lead transfers leadership to a node.
	Lead(id string) error
	// Promote makes a node a voter, and Demote a non-voter.
	Promote(id string) error
	Demote(id string) error
	// Remove removes a node from the cluster, after which the node exits.
	Remove(id string) error
	// CanJoin returns an error if nodes cannot join or change their addresses.
	CanJoin() error
	// Dismiss announces a node's removal, so that its exit is expected until Join. Join starts the
	// node with an empty data directory, to join as a non-voter.
	Dismiss(id string) error
	Join(id string) error
	// Spares returns nodes that are not in IDs. They do not run until they join.
	Spares() []string
	// Add adds a non-voter at an address, whether or not a node runs there.
	Add(id, address string) error
	// Move changes a node's address from its next start on. The other nodes' flags change only when
	// they restart.
	Move(id string) error
}

// OfMembers returns the faults that change membership or leadership.
func OfMembers(members Members) []Nemesis {
	return []Nemesis{
		NewTransfers(members), NewDemotion(members), NewReplacement(members),
		NewGrowth(members), NewNoShows(members), NewMove(members), NewMoveAll(members),
	}
}

// Completer is a nemesis whose faults need a quorum to be undone.
type Completer interface {
	// Complete finishes undoing them. It is called while no fault of the same kind is active.
	Complete() error
}

// ChangesMembers reports whether the named fault changes the set of voters.
func ChangesMembers(name string) bool {
	return slices.Contains([]string{DemotionName, ReplacementName, GrowthName, NoShowsName}, name)
}

const (
	// changeTimeout is how long a membership change is retried during other faults, and
	// completeTimeout how long when it must succeed.
	changeTimeout, completeTimeout = 2 * time.Second, 20 * time.Second
	// retryPause is the pause before a rejected change is retried.
	retryPause = 50 * time.Millisecond
)

// retry repeats a change until it succeeds or the timeout passes, and reports whether it
// succeeded. The harness later detects a change that never happened, when it checks the voters.
func retry(timeout time.Duration, change func() error) bool {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(retryPause) {
		if change() == nil {
			return true
		}
	}
	return false
}

// promoteAll promotes every node, including any whose promotion timed out after an earlier fault.
// With fewer voters, the next fault could cost the quorum.
func promoteAll(members Members, timeout time.Duration) {
	for _, id := range members.IDs() {
		retry(timeout, func() error { return members.Promote(id) })
	}
}

// transferPause is the interval between transfers. It is shorter than a new leader needs to become
// ready.
const transferPause = 50 * time.Millisecond

// Transfers transfers leadership repeatedly, also to lagging nodes.
type Transfers struct {
	identity
	members Members
	turns   background
	// made may be read only after turns has ended.
	made int
}

// NewTransfers returns a new Transfers.
func NewTransfers(members Members) *Transfers {
	return &Transfers{identity: identity{TransfersName, Node}, members: members}
}

// Available returns nil.
func (s *Transfers) Available() error { return nil }

// Lasts returns about a period.
func (s *Transfers) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 2, period
}

// Start transfers leadership to the target, and then to random nodes.
func (s *Transfers) Start(target Target) (string, error) {
	s.made = 0
	s.turns.begin(func(ctx context.Context) error { return s.storm(ctx, target.Node, target.Random) })
	return "", nil
}

// storm transfers leadership until ctx is done. It ignores failures, which mean that another
// transfer is in progress or there is no leader.
func (s *Transfers) storm(ctx context.Context, to string, random *rand.Rand) error {
	ids := s.members.IDs()
	for {
		if s.members.Lead(to) == nil {
			s.made++
		}
		if !wait.For(ctx, transferPause) {
			return nil
		}
		to = ids[random.IntN(len(ids))]
	}
}

// Stop ends the transfers.
func (s *Transfers) Stop(Target) (string, error) {
	err := s.turns.end()
	return effectIf(s.made > 0, fmt.Sprintf("%d transfers", s.made)), err
}

// Heal ends the transfers.
func (s *Transfers) Heal() error { return s.turns.end() }

// Demotion makes a voter a non-voter for a while.
type Demotion struct {
	identity
	members Members
	demoted bool
}

// NewDemotion returns a new Demotion.
func NewDemotion(members Members) *Demotion {
	return &Demotion{identity: identity{DemotionName, Node}, members: members}
}

// Available returns nil.
func (d *Demotion) Available() error { return nil }

// Start demotes the node, if a quorum is available.
func (d *Demotion) Start(target Target) (string, error) {
	d.demoted = d.members.Demote(target.Node) == nil
	return "", nil
}

// Stop promotes the node again. If that fails, Complete retries it.
func (d *Demotion) Stop(Target) (string, error) {
	promoteAll(d.members, changeTimeout)
	return effectIf(d.demoted, "demoted"), nil
}

// Heal does nothing: see Complete.
func (d *Demotion) Heal() error { return nil }

// Complete promotes all nodes.
func (d *Demotion) Complete() error {
	promoteAll(d.members, completeTimeout)
	return nil
}

// Replacement removes a node, even the leader, and joins one with the same ID and an empty data
// directory.
type Replacement struct {
	identity
	members Members
	// begun holds the nodes whose removal was requested and may take effect at any time.
	begun map[string]bool
}

// NewReplacement returns a new Replacement.
func NewReplacement(members Members) *Replacement {
	return &Replacement{identity{ReplacementName, Node}, members, map[string]bool{}}
}

// Available returns nil if nodes can join.
func (r *Replacement) Available() error { return r.members.CanJoin() }

// Start removes the node. A failed removal is retried later.
func (r *Replacement) Start(target Target) (string, error) {
	r.begun[target.Node] = true
	if err := r.members.Dismiss(target.Node); err != nil {
		return "", err
	}
	return effectIf(r.members.Remove(target.Node) != nil, "removal pending"), nil
}

// Stop joins the new node only if the old one was removed, because a member that lost its data
// could break Raft's safety.
func (r *Replacement) Stop(target Target) (string, error) {
	if r.members.Remove(target.Node) != nil {
		return "", nil
	}
	if err := r.join(target.Node); err != nil {
		return "", err
	}
	promoteAll(r.members, changeTimeout)
	return "replaced", nil
}

func (r *Replacement) join(id string) error {
	delete(r.begun, id)
	return r.members.Join(id)
}

// Heal starts every node that is not running.
func (r *Replacement) Heal() error { return each(r.members.IDs(), r.members.Start) }

// Complete finishes the pending replacements and promotes all nodes.
func (r *Replacement) Complete() error {
	promoteAll(r.members, completeTimeout)
	var problems []error
	for _, id := range r.members.IDs() {
		if r.begun[id] && retry(completeTimeout, func() error { return r.members.Remove(id) }) {
			problems = append(problems, r.join(id))
		}
	}
	promoteAll(r.members, completeTimeout)
	return errors.Join(problems...)
}

// Growth adds spare nodes to the cluster, promotes them and removes them again, while the other
// nodes have their own faults.
type Growth struct {
	identity
	members Members
	// joined holds the spares that may be members. voted counts the promotions of this fault.
	joined map[string]bool
	voted  int
}

// NewGrowth returns a new Growth.
func NewGrowth(members Members) *Growth {
	return &Growth{identity: identity{GrowthName, Member}, members: members, joined: map[string]bool{}}
}

// Available returns nil if nodes can join.
func (g *Growth) Available() error { return g.members.CanJoin() }

// Lasts returns several periods, so that other faults hit the larger cluster.
func (g *Growth) Lasts(period time.Duration) (least, most time.Duration) {
	return 2 * period, 6 * period
}

// Start joins and promotes the spares. A spare whose last removal failed is still a member and must
// keep its data directory.
func (g *Growth) Start(Target) (string, error) {
	g.voted = 0
	for _, id := range g.members.Spares() {
		if g.joined[id] {
			continue
		}
		g.joined[id] = true
		if err := g.members.Join(id); err != nil {
			return "", err
		}
	}
	for _, id := range g.members.Spares() {
		if retry(changeTimeout, func() error { return g.members.Promote(id) }) {
			g.voted++
		}
	}
	return "", nil
}

// Stop removes the spares. If that fails, Complete retries it.
func (g *Growth) Stop(Target) (string, error) {
	err := g.leave(changeTimeout)
	promoteAll(g.members, changeTimeout)
	return effectIf(g.voted > 0, fmt.Sprintf("%d promoted", g.voted)), err
}

// leave removes the spares and kills only those whose removal succeeded, because a dead voter could
// cost the quorum.
func (g *Growth) leave(timeout time.Duration) error {
	var problems []error
	for _, id := range g.members.Spares() {
		if !g.joined[id] {
			continue
		}
		problems = append(problems, g.members.Dismiss(id))
		if retry(timeout, func() error { return g.members.Remove(id) }) {
			g.joined[id] = false
			problems = append(problems, g.members.Kill(id))
		}
	}
	return errors.Join(problems...)
}

// Heal does nothing: see Complete.
func (g *Growth) Heal() error { return nil }

// Complete removes the remaining spares.
func (g *Growth) Complete() error { return g.leave(completeTimeout) }

// absent are members that never start: nothing listens at their addresses.
var absent = []struct{ id, address string }{{"y", "127.0.0.1:1"}, {"z", "127.0.0.1:2"}}

// NoShows adds members that never start, and kills a node meanwhile. A member must not vote before
// it has caught up, so the remaining nodes must keep their quorum.
type NoShows struct {
	Kill
	members Members
	// added counts the members that this fault added.
	added int
}

// NewNoShows returns a new NoShows.
func NewNoShows(members Members) *NoShows {
	return &NoShows{Kill: killing(NoShowsName, members), members: members}
}

// Lasts returns several periods, which is longer than any election.
func (s *NoShows) Lasts(period time.Duration) (least, most time.Duration) {
	return 3 * period, 5 * period
}

// Start adds the members, and kills the node.
func (s *NoShows) Start(target Target) (string, error) {
	s.added = 0
	for _, member := range absent {
		if retry(changeTimeout, func() error { return s.members.Add(member.id, member.address) }) {
			s.added++
		}
	}
	return s.Kill.Start(target)
}

// Stop starts the node and removes the added members. If that fails, Complete retries it.
func (s *NoShows) Stop(target Target) (string, error) {
	ended, err := s.Kill.Stop(target)
	s.remove(changeTimeout)
	return effectIf(ended != "" && s.added > 0, fmt.Sprintf("%d never started", s.added)), err
}

func (s *NoShows) remove(timeout time.Duration) {
	for _, member := range absent {
		retry(timeout, func() error { return s.members.Remove(member.id) })
	}
}

// Complete removes the added members.
func (s *NoShows) Complete() error {
	s.remove(completeTimeout)
	return nil
}

// Move kills a node and restarts it at another address, which the others must discover.
type Move struct {
	Kill
	members Members
}

// NewMove returns a new Move.
func NewMove(members Members) *Move { return &Move{killing(MoveName, members), members} }

// Available returns nil if nodes can change their addresses.
func (m *Move) Available() error { return m.members.CanJoin() }

// Start kills the node and assigns it a new address.
func (m *Move) Start(target Target) (string, error) {
	detail, err := m.Kill.Start(target)
	return detail, errors.Join(err, m.members.Move(target.Node))
}

// Stop starts the node at its new address.
func (m *Move) Stop(target Target) (string, error) {
	ended, err := m.Kill.Stop(target)
	return effectIf(ended != "", "moved"), err
}

// MoveAll moves all nodes at once, so that every address in the log is stale.
type MoveAll struct {
	KillAll
	members Members
}

// NewMoveAll returns a new MoveAll.
func NewMoveAll(members Members) *MoveAll {
	return &MoveAll{KillAll{killing(MoveAllName, members)}, members}
}

// Available returns nil if nodes can change their addresses.
func (m *MoveAll) Available() error { return m.members.CanJoin() }

// Start kills all nodes and assigns them new addresses.
func (m *MoveAll) Start(target Target) (string, error) {
	detail, err := m.KillAll.Start(target)
	return detail, errors.Join(err, each(m.members.IDs(), m.members.Move))
}

// Stop starts all nodes at their new addresses.
func (m *MoveAll) Stop(target Target) (string, error) {
	ended, err := m.KillAll.Stop(target)
	return effectIf(ended != "", "moved"), err
}
