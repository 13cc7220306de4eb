package outages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Kind is the kind of run in which all members restart without a quorum.
const Kind = "outages"

// mayLose is how long before a power cut a member must have applied a write to serve it afterwards.
const mayLose = 1200 * time.Millisecond

// The guarantees that findings name.
const (
	onlyCommitted = "a restarted member serves only committed writes"
	keepsState    = "a restarted member serves what it had applied"
)

// listPath is the array to which each write appends a number of its own.
var listPath = tree.Path{"list"}

// AddTo adds the kind as one that only a flag selects, so that other seeds keep their runs.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	m.Faults[Kind], m.Longest[Kind] = []string{swarm.None}, world.LongestRun
}

// scenario is a run of Kind.
type scenario struct {
	*world.Fleet
	// numbers is the last number that a write has used.
	numbers atomic.Int64
	// tails counts the writes that an isolated leader has accepted.
	tails int
	// noSnapshots keeps the members that start from now on from taking snapshots.
	noSnapshots atomic.Bool
}

// Play performs a run of Kind. It has no mirrors, because they store nothing.
func Play(t *testing.T, s *world.Simulation) {
	run := s.Run
	run.Mirrors = 0
	s.InBubble(t, func(t *testing.T) {
		o := new(scenario)
		w := s.NewWorld(t, run, s.Bug, o.configure)
		o.Fleet = world.NewFleet(w)
		if err := errors.Join(o.play(), o.Close()); err != nil {
			t.Errorf("the harness failed: %v", err)
		}
		o.ReportCrashes()
		fmt.Fprintln(s.Trace, w.Findings(), o.numbers.Load(), o.tails)
		s.AddRaftViolations(w)
		s.Add(Kind, world.DistinctFirst(w.Findings())...)
		if o.tails == 0 {
			s.Void("no leader was left with an uncommitted entry")
		}
	})
}

func (o *scenario) configure(cfg *cluster.Config) {
	cfg.ServeWithoutQuorum = true
	if o.noSnapshots.Load() {
		cfg.SnapshotEntries = 1 << 30
	}
}

func (o *scenario) play() error {
	if o.StoreDir != "" {
		if err := o.StoreIn(o.StoreDir); err != nil {
			return err
		}
	}
	o.HealNetwork()
	if err := o.Each(o.IDs(), o.Start); err != nil || !o.AwaitAllReady() {
		return err
	}
	for end := o.Clock() + o.Run.Virtual; o.Clock() < end && len(o.Findings()) == 0; {
		if err := o.outage(); err != nil {
			return err
		}
	}
	if len(o.Findings()) > 0 || len(o.IDs()) < 3 { // the older volumes must form a quorum
		return nil
	}
	return o.restoreVolumes()
}

// outage writes, restarts each member in isolation, and reconnects the members.
func (o *scenario) outage() error {
	ctx, stop := context.WithCancel(o.T.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, id := range o.IDs() {
		node := o.Node(id)
		writers.Go(func() {
			for world.Sleep(ctx, 40*time.Millisecond) {
				_, _ = node.Apply(ctx, cluster.Append(listPath, o.numbers.Add(1))) // the checks need no outcome
			}
		})
	}
	time.Sleep(o.upTo(time.Second))
	required := map[string][]int{}
	for _, id := range o.IDs() {
		required[id] = listIn(o.Node(id).Tree())
	}
	time.Sleep(mayLose)
	stop()
	time.Sleep(o.upTo(40 * time.Millisecond))

	leader := o.AwaitLeader()
	for _, id := range o.IDs() {
		o.Net.Isolate(id)
	}
	uncommitted := o.leaveTail(leader)
	served := map[string][]int{}
	for _, id := range o.IDs() {
		for range 1 + o.Random.IntN(2) {
			halt := o.Kill // which cuts the power of a simulated disk
			if o.Random.IntN(3) == 0 {
				halt, required[id] = o.End, listIn(o.Node(id).Tree())
			}
			if err := errors.Join(halt(id), o.Start(id)); err != nil || o.Node(id) == nil {
				o.Violate(keepsState, "%s did not restart", id)
				return err
			}
			served[id] = o.checkRestarted(id, required[id], uncommitted)
		}
	}

	if o.HealNetwork(); o.Random.IntN(2) == 0 { // another leader overwrites the tail
		o.Net.Isolate(leader)
		world.Eventually(time.Minute, func() bool { return o.Node(o.Others(leader)[0]).Status().Ready })
		o.HealNetwork()
	}
	if o.AwaitAllReady() {
		o.checkCaughtUp(served)
	}
	return nil
}

// leaveTail gives an isolated leader a write that it cannot commit, and returns the write's number.
func (o *scenario) leaveTail(leader string) int {
	ctx, cancel := context.WithTimeout(o.T.Context(), 20*time.Millisecond+o.upTo(mayLose))
	defer cancel()
	number := o.numbers.Add(1)
	if _, err := o.Node(leader).Apply(ctx, cluster.Append(listPath, number)); errors.Is(err, cluster.ErrOutcomeUnknown) {
		o.tails++
	}
	return int(number)
}

// checkRestarted checks and returns the list that an isolated member serves.
func (o *scenario) checkRestarted(id string, required []int, uncommitted int) []int {
	state, err := o.Node(id).ReadLocal()
	if err != nil {
		o.Violate(keepsState, "%s serves nothing: %v", id, err)
		return nil
	}
	list := listIn(state)
	if slices.Contains(list, uncommitted) {
		o.Violate(onlyCommitted, "%s serves write %d, which no quorum has stored", id, uncommitted)
	}
	if !hasPrefix(list, required) {
		o.Violate(keepsState, "%s serves %d writes; want them to begin with the %d that it had applied", id, len(list), len(required))
	}
	if status := o.Node(id).Status(); status.Ready || !status.ServesStoredState {
		o.Violate("the status says that a stored state may be old", "%s reports Ready %v and ServesStoredState %v", id, status.Ready, status.ServesStoredState)
	}
	return list
}

// checkCaughtUp requires that each member's list continues all those that were served, and has no write twice.
func (o *scenario) checkCaughtUp(served map[string][]int) {
	ctx, cancel := context.WithTimeout(o.T.Context(), time.Minute)
	defer cancel()
	for _, id := range o.IDs() {
		state, err := o.Node(id).Read(ctx)
		if err != nil {
			o.Find("%s serves no read after the outage: %v", id, err)
			return
		}
		list := listIn(state)
		for _, other := range o.IDs() {
			if !hasPrefix(list, served[other]) {
				o.Violate(onlyCommitted, "the list of %s does not begin with the %d writes that %s served", id, len(served[other]), other)
			}
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(list))); len(distinct) < len(list) {
			o.Violate("a restart applies each entry once", "%s has %d elements from %d writes", id, len(list), len(distinct))
		}
	}
	o.CheckTrees()
}

func (o *scenario) upTo(most time.Duration) time.Duration {
	return time.Duration(o.Random.Int64N(int64(most)))
}

func listIn(state *tree.Tree) []int {
	item, _ := state.Get(listPath)
	return world.Elements(item.Value())
}

func hasPrefix(list, prefix []int) bool {
	return len(list) >= len(prefix) && slices.Equal(list[:len(prefix)], prefix)
}
