package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// Kind is a group of faults. Faults of one kind run in sequence, and faults of different kinds
// overlap.
type Kind string

// The kinds. Faults of a node's process, membership and disk are all of kind Node, because they
// exclude each other. Member faults add and remove other nodes meanwhile. Mirror faults hit only
// mirrors. Log faults overlap with those of kind Node, because a node logs little until another fails.
// Latency faults slow disks and links while the others strike. The fault run-queue has a kind of its own.
const (
	Node    Kind = "node"
	Member  Kind = "member"
	Network Kind = "network"
	Clock   Kind = "clock"
	Mirror  Kind = "mirror"
	Log     Kind = "log"
	Latency Kind = "latency"
)

// Target is the target of one fault.
type Target struct {
	// Node is the node to hit. For a network fault, it is the node most affected.
	Node string
	// Leads is set if Node was the leader when it was chosen.
	Leads bool
	// Random is the fault's own source for all further choices.
	Random *rand.Rand
}

// Nemesis is one type of fault. Its methods are called by one goroutine.
type Nemesis interface {
	// Name is the function of its events in the history.
	Name() string
	Kind() Kind
	// Available returns an error if this fault cannot be injected here.
	Available() error
	// Lasts returns the range of a fault's duration when one is injected per period.
	Lasts(period time.Duration) (least, most time.Duration)
	// Start injects the fault. detail describes its parameters for the history.
	Start(target Target) (detail string, err error)
	// Stop undoes Start for the same target. effect describes what the fault was observed to do, as
	// in "31 packets affected", and is empty if it did nothing.
	Stop(target Target) (effect string, err error)
	// Heal undoes anything that Start may have done, on all nodes. It continues past errors and
	// returns them all.
	Heal() error
}

// ErrUnknown is matched by the error for an unknown fault name.
var ErrUnknown = errors.New("unknown nemesis")

// Every is the name that selects all available faults, except those of the host.
const Every = "all"

// Know returns an error matching ErrUnknown for the first name that is not in all.
func Know(all []Nemesis, names []string) error {
	var known []string
	for _, n := range all {
		known = append(known, n.Name())
	}
	for _, name := range names {
		if name != Every && !slices.Contains(known, name) {
			return fmt.Errorf("%w: %q, want %s, or some of %s", ErrUnknown, name, Every, strings.Join(known, ", "))
		}
	}
	return nil
}

// Choose returns the named faults in order. Repeating a name makes its fault more frequent, and
// Every selects all available faults but those of the host. Naming an unavailable fault is an error.
func Choose(all []Nemesis, names []string) ([]Nemesis, error) {
	if err := Know(all, names); err != nil {
		return nil, err
	}
	var chosen []Nemesis
	for _, name := range names {
		if name == Every {
			chosen = append(chosen, slices.DeleteFunc(slices.Clone(all), func(n Nemesis) bool { return IsOfHost(n.Name()) || n.Available() != nil })...)
			continue
		}
		at := slices.IndexFunc(all, func(n Nemesis) bool { return n.Name() == name })
		if err := missing(all[at]); err != nil {
			return nil, err
		}
		chosen = append(chosen, all[at])
	}
	return chosen, nil
}

// Missing returns the reason for each fault that Every leaves out because it is unavailable.
func Missing(all []Nemesis) []error {
	var reasons []error
	for _, n := range all {
		if err := missing(n); err != nil && !IsOfHost(n.Name()) {
			reasons = append(reasons, err)
		}
	}
	return reasons
}

func missing(n Nemesis) error {
	if err := n.Available(); err != nil {
		return fmt.Errorf("nemesis %s: %w", n.Name(), err)
	}
	return nil
}

// identity is the base of all faults.
type identity struct {
	name string
	kind Kind
}

// Name returns the name of the fault, which is one of this package's constants.
func (i identity) Name() string { return i.name }

// Kind returns the group of the fault.
func (i identity) Kind() Kind { return i.kind }

// Lasts returns a quarter to three quarters of the period. That is long enough for an election, and
// leaves the cluster healthy for part of each period.
func (identity) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 4, period * 3 / 4
}

// background runs part of a fault on its own goroutine. The zero value is idle.
type background struct {
	// stop signals the goroutine, and done waits for it. stop is nil before the first begin.
	stop func()
	done sync.WaitGroup
	// problem is the goroutine's error.
	problem error
}

// begin runs action, which must return when ctx is done.
func (b *background) begin(action func(ctx context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	b.stop, b.problem = stop, nil
	b.done.Go(func() { b.problem = action(ctx) })
}

// end stops the goroutine, waits for it and returns its error.
func (b *background) end() error {
	if b.stop != nil {
		b.stop()
	}
	b.done.Wait()
	return b.problem
}
