package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// Leader is the prefix of the detail of a fault that hit the leader.
const Leader = "leader"

// HitLeader reports whether a fault with this detail hit the leader.
func HitLeader(detail string) bool { return strings.HasPrefix(detail, Leader) }

// EndSuffix is appended to a fault's name to form the function of its end event.
const EndSuffix = "-end"

// HealName is the function of the event that marks the healing of all faults.
const HealName = "heal"

// One fault in leaderAimRatio is aimed at the leader. With three nodes, half of all faults then hit
// it.
const leaderAimRatio = 4

// longFault is longer than the cluster may be unavailable. Before a fault that lasts longer, the
// faults of its kind are completed, because with a voter still demoted it could cost the quorum.
const longFault = 20 * time.Second

// Schedule injects one fault of each kind per period. It does not wait for a node to recover, so
// the cluster sometimes loses its quorum. All fields must be set.
type Schedule struct {
	// Faults are chosen uniformly within their kind. Nodes are their targets.
	Faults []Nemesis
	Nodes  []string
	// Mirrors are the targets of faults of the kind Mirror.
	Mirrors []string
	// Period is the interval between the starts of faults. After a longer fault, the next one
	// starts at the next multiple of Period.
	Period time.Duration
	// Rests reports whether the run is idle. No fault starts then, but active ones continue.
	Rests func() bool
	// Interrupted reports whether the run was cancelled. Faults are then healed but not completed,
	// which could take minutes without a quorum.
	Interrupted func() bool
	// Random returns the random source of a kind. Each kind has its own, so that the duration of
	// one kind's faults does not affect another's choices.
	Random func(Kind) *rand.Rand
	// FindLeader returns the leader's ID, or "" if it finds none. It may block for a small part of
	// Period.
	FindLeader func(ctx context.Context) string
	// Record writes a fault's start or end to the history.
	Record func(function history.Function, node, detail string)
}

// lane injects the faults of one kind in sequence.
type lane struct {
	Schedule
	random *rand.Rand
}

// plan is one fault as the seed chose it.
type plan struct {
	nemesis Nemesis
	// atLeader redirects the fault from its target to the leader, if there is one.
	atLeader bool
	target   Target
	hold     time.Duration
}

// draw always consumes the same number of random values, so that a seed's plans depend neither on
// who leads nor on a fault's own choices.
func (l lane) draw() plan {
	fault := l.Faults[l.random.IntN(len(l.Faults))]
	least, most := fault.Lasts(l.Period)
	return plan{
		nemesis:  fault,
		atLeader: l.random.IntN(leaderAimRatio) == 0,
		target: Target{
			Node:   l.Nodes[l.random.IntN(len(l.Nodes))],
			Random: rand.New(rand.NewPCG(l.random.Uint64(), 0)),
		},
		hold: least + time.Duration(l.random.Float64()*float64(most-least)),
	}
}

// Run injects faults until ctx is done or a fault fails, and always heals all faults before it
// returns. It returns the errors of the faults, not that of ctx.
func (s Schedule) Run(ctx context.Context) error {
	lanes := s.lanes()
	problems := make([]error, len(lanes))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	for i, l := range lanes {
		running.Go(func() {
			if problems[i] = l.run(ctx); problems[i] != nil {
				cancel()
			}
		})
	}
	running.Wait()
	return errors.Join(append(problems, s.heal())...)
}

// lanes splits the schedule by the kinds of its faults.
func (s Schedule) lanes() []lane {
	var lanes []lane
	for _, kind := range []Kind{Node, Member, Network, Clock, Mirror, Log, Latency, runqueue.FaultName} {
		l := lane{Schedule: s}
		l.Faults = nil
		if kind == Mirror {
			l.Nodes, l.FindLeader = s.Mirrors, func(context.Context) string { return "" }
		}
		for _, fault := range s.Faults {
			if fault.Kind() == kind {
				l.Faults = append(l.Faults, fault)
			}
		}
		if len(l.Faults) > 0 {
			l.random = s.Random(kind)
			lanes = append(lanes, l)
		}
	}
	return lanes
}

func (l lane) run(ctx context.Context) error {
	ticks := time.NewTicker(l.Period)
	defer ticks.Stop()
	var problem error
	for problem == nil && wait.On(ctx, ticks.C) {
		if l.Rests() {
			continue
		}
		problem = l.hit(ctx, l.draw())
		select {
		case <-ticks.C: // after a long fault, the next one must not start at once
		default:
		}
	}
	return problem
}

// hit injects one fault, and undoes it after its duration or when ctx is done.
func (l lane) hit(ctx context.Context, p plan) error {
	if p.hold > longFault {
		if err := l.complete(); err != nil {
			return fmt.Errorf("before %s: %w", p.nemesis.Name(), err)
		}
		if ctx.Err() != nil || l.Rests() { // completing may have taken a long time
			return nil
		}
	}
	leader := l.FindLeader(ctx)
	if p.atLeader && leader != "" {
		p.target.Node = leader
	}
	p.target.Leads = p.target.Node == leader
	detail, err := p.nemesis.Start(p.target)
	if err != nil {
		return fmt.Errorf("%s of %s: %w", p.nemesis.Name(), p.target.Node, err)
	}
	if p.target.Leads {
		detail = strings.TrimSpace(Leader + " " + detail)
	}
	l.Record(history.Function(p.nemesis.Name()), p.target.Node, detail)
	wait.For(ctx, p.hold)
	effect, err := p.nemesis.Stop(p.target)
	l.Record(history.Function(p.nemesis.Name()+EndSuffix), p.target.Node, effect)
	if err != nil {
		return fmt.Errorf("end of %s of %s: %w", p.nemesis.Name(), p.target.Node, err)
	}
	return nil
}

func (s Schedule) heal() error {
	var problems []error
	for _, fault := range s.Faults {
		if err := fault.Heal(); err != nil {
			problems = append(problems, fmt.Errorf("healing %s: %w", fault.Name(), err))
		}
	}
	if len(problems) == 0 {
		problems = append(problems, s.complete())
	}
	s.Record(HealName, "", "")
	return errors.Join(problems...)
}

// complete finishes undoing the faults that lacked a quorum.
func (s Schedule) complete() error {
	var problems []error
	for _, fault := range s.Faults {
		if c, ok := fault.(Completer); ok && !s.Interrupted() {
			problems = append(problems, c.Complete())
		}
	}
	return errors.Join(problems...)
}
