package nemesis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

// The names of the faults that kill or pause nodes.
const (
	KillName        = "kill"
	KillAllName     = "kill-all"
	LoneRestartName = "lone-restart"
	PauseName       = "pause"
	LongPauseName   = "long-pause"
	StarveName      = "starve"
)

// Nodes is a cluster whose nodes can be killed and paused. Each method is idempotent, and ignores a
// node that cannot enter the requested state.
type Nodes interface {
	// IDs returns all nodes.
	IDs() []string
	// Running reports whether a node is running and not paused.
	Running(id string) bool
	// Kill stops a node without warning, and Start starts it.
	Kill(id string) error
	Start(id string) error
	// CanPause returns an error if nodes cannot be paused.
	CanPause() error
	// Pause suspends a node, and Resume continues it.
	Pause(id string) error
	Resume(id string) error
}

// OfNodes returns the faults that kill or pause nodes.
func OfNodes(nodes Nodes) []Nemesis {
	return []Nemesis{NewKill(nodes), NewKillAll(nodes), NewPause(nodes), NewLongPause(nodes), NewStarve(nodes)}
}

// each calls action on every element and joins the errors.
func each[T any](all []T, action func(T) error) error {
	var problems []error
	for _, element := range all {
		problems = append(problems, action(element))
	}
	return errors.Join(problems...)
}

// StartTogether starts the given nodes concurrently. A simulated node's start lasts until it has caught up. Started in
// turn, the first nodes would therefore always hold the election without the last, which hides lost entries.
func StartTogether(nodes Nodes, ids []string) error {
	problems := make([]error, len(ids))
	var starts sync.WaitGroup
	for i, id := range ids {
		starts.Go(func() { problems[i] = nodes.Start(id) })
	}
	starts.Wait()
	return errors.Join(problems...)
}

// effectIf returns word if is is true, and otherwise "".
func effectIf(is bool, word string) string {
	if is {
		return word
	}
	return ""
}

// Kill kills a node with SIGKILL and restarts it from its data directory.
type Kill struct {
	identity
	nodes Nodes
	// ran is set if the target was running.
	ran bool
}

// NewKill returns a new Kill.
func NewKill(nodes Nodes) *Kill { return new(killing(KillName, nodes)) }

func killing(name string, nodes Nodes) Kill { return Kill{identity{name, Node}, nodes, false} }

// Available returns nil.
func (k *Kill) Available() error { return nil }

// Start kills the node.
func (k *Kill) Start(target Target) (string, error) {
	k.ran = k.nodes.Running(target.Node)
	return "", k.nodes.Kill(target.Node)
}

// Stop starts the node.
func (k *Kill) Stop(target Target) (string, error) {
	return effectIf(k.ran, "killed"), k.nodes.Start(target.Node)
}

// Heal starts every node that is not running.
func (k *Kill) Heal() error { return each(k.nodes.IDs(), k.nodes.Start) }

// KillAll kills all nodes at once, so that only stored data survives.
type KillAll struct{ Kill }

// NewKillAll returns a new KillAll.
func NewKillAll(nodes Nodes) *KillAll { return &KillAll{killing(KillAllName, nodes)} }

// Start kills all nodes.
func (k *KillAll) Start(target Target) (string, error) {
	k.ran = k.nodes.Running(target.Node)
	return "", each(k.nodes.IDs(), k.nodes.Kill)
}

// Stop starts all nodes.
func (k *KillAll) Stop(Target) (string, error) {
	return effectIf(k.ran, "killed"), StartTogether(k.nodes, k.nodes.IDs())
}

// Lasts returns a short time: the nodes need the rest of the period to elect a
// leader.
func (k *KillAll) Lasts(period time.Duration) (least, most time.Duration) {
	return 0, period / 5
}

// LoneRestart kills all nodes and starts only the target, which then gets requests
// without a quorum. The other nodes start when the fault ends.
type LoneRestart struct{ KillAll }

// NewLoneRestart returns a new LoneRestart.
func NewLoneRestart(nodes Nodes) *LoneRestart {
	return &LoneRestart{KillAll{killing(LoneRestartName, nodes)}}
}

// Start kills all nodes and starts the target.
func (l *LoneRestart) Start(target Target) (string, error) {
	detail, err := l.KillAll.Start(target)
	return detail, errors.Join(err, l.nodes.Start(target.Node))
}

// Lasts leaves the target time to open, and the cluster time for an election afterwards.
func (l *LoneRestart) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 8, period / 4
}

// Pause suspends a node with SIGSTOP or the cgroup freezer, like a long garbage collection or a
// virtual machine migration. Connections stay open, responses come late, and a deposed leader
// resumes without knowing it.
type Pause struct {
	identity
	nodes Nodes
	// ran is set if the target was running.
	ran bool
}

// freezer is a cluster that can also pause nodes without a signal. Half of its pauses use that.
type freezer interface {
	// Freeze pauses the node until Resume, and reports whether it could.
	Freeze(id string) bool
}

// NewPause returns a new Pause.
func NewPause(nodes Nodes) *Pause { return new(pausing(PauseName, nodes)) }

func pausing(name string, nodes Nodes) Pause { return Pause{identity{name, Node}, nodes, false} }

// Available returns nil if nodes can be paused.
func (p *Pause) Available() error { return p.nodes.CanPause() }

// Start pauses the node.
func (p *Pause) Start(target Target) (string, error) {
	p.ran = p.nodes.Running(target.Node)
	if f, ok := p.nodes.(freezer); ok && target.Random.IntN(2) == 0 && f.Freeze(target.Node) {
		return "cgroup freezer", nil
	}
	return "", p.nodes.Pause(target.Node)
}

// Stop resumes the node.
func (p *Pause) Stop(target Target) (string, error) {
	return effectIf(p.ran, "paused"), p.nodes.Resume(target.Node)
}

// Heal resumes all nodes.
func (p *Pause) Heal() error { return each(p.nodes.IDs(), p.nodes.Resume) }

// LongPause pauses a node for much longer than any lease or election, so that it resumes after its
// locks and its leadership have passed to others.
type LongPause struct{ Pause }

// NewLongPause returns a new LongPause.
func NewLongPause(nodes Nodes) *LongPause { return &LongPause{pausing(LongPauseName, nodes)} }

// Lasts returns several periods.
func (p *LongPause) Lasts(period time.Duration) (least, most time.Duration) {
	return 3 * period, 8 * period
}

// A starved node alternates between running and being paused. Some heartbeats get through, and work
// piles up.
const (
	starveRun  = 5 * time.Millisecond
	starveHalt = 95 * time.Millisecond
)

// Starve lets a node run for 5% of the time, as on a heavily oversubscribed machine.
type Starve struct {
	Pause
	turns background
	// halts may be read only after turns has ended.
	halts int
}

// NewStarve returns a new Starve.
func NewStarve(nodes Nodes) *Starve { return &Starve{Pause: pausing(StarveName, nodes)} }

// Lasts returns up to two periods.
func (s *Starve) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 2, 2 * period
}

// Start begins to starve the node.
func (s *Starve) Start(target Target) (string, error) {
	s.ran = s.nodes.Running(target.Node)
	s.halts = 0
	s.turns.begin(func(ctx context.Context) error { return s.starve(ctx, target.Node) })
	return "", nil
}

// starve pauses and resumes the node until ctx is done or an error occurs.
func (s *Starve) starve(ctx context.Context, id string) error {
	for {
		if err := s.nodes.Pause(id); err != nil {
			return err
		}
		s.halts++
		wait.For(ctx, starveHalt)
		if err := s.nodes.Resume(id); err != nil || !wait.For(ctx, starveRun) {
			return err
		}
	}
}

// Stop ends the starvation and resumes the node.
func (s *Starve) Stop(target Target) (string, error) {
	err := s.turns.end()
	return effectIf(s.ran, fmt.Sprintf("paused %d times", s.halts)), errors.Join(err, s.nodes.Resume(target.Node))
}

// Heal ends the starvation and resumes all nodes.
func (s *Starve) Heal() error { return errors.Join(s.turns.end(), s.Pause.Heal()) }
