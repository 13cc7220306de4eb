package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

// bug wraps a node with a faulty implementation.
type bug func(node) node

func none(n node) node { return n }

// seedsForBug limits the seeds tried per injected bug. The first seed finds most. Bugs in resuming
// watches are found by about one seed in four, so 50 seeds miss them once in a million runs; plain
// go test is not deterministic.
const seedsForBug = 50

// TestInjectedBugsAreFound shows that the checkers detect violations.
func TestInjectedBugsAreFound(t *testing.T) {
	tier.Slow(t)
	newLists := func() workload { return &lists{} }
	newLooseLists := func() workload { return &lists{once: true} }
	newBookings := func() workload { return &bookings{} }
	newRegisters := func() workload { return freshRegisters() }
	newCounter := func() workload { return &counter{} }
	newLeases := func() workload { return &leases{} }
	newLocks := func() workload { return newMutexes() }
	newLoad := func() workload { return newWatches() }
	for name, c := range map[string]struct {
		load func() workload
		bug  bug
		want string
	}{
		"transactions ignore conflicts":           {newLooseLists, forgetConditions, "G-single"},
		"transactions overwrite lists":            {newLists, overwrite, "incompatible-order"},
		"transactions read stale trees":           {newLists, readStale, "G-single-"},
		"transactions report unknown as rejected": {newLists, takeFor(errRejected), "G1a"},
		"transactions report unknown as applied":  {newLists, takeFor(nil), "lost-append"},
		"bookings ignore conflicts":               {newBookings, forgetConditions, "guests at revision"},
		"registers are read from stale trees":     {newRegisters, readStale, "not linearizable"},
		"registers ignore conflicts":              {newRegisters, forgetConditions, "not linearizable"},
		"registers report unknown as rejected":    {newRegisters, takeFor(errRejected), "not linearizable"},
		"registers report unknown as applied":     {newRegisters, takeFor(nil), "not linearizable"},
		"counter resends unknown writes":          {newCounter, resend, "was applied 2 times"},
		"counter reports unknown as rejected":     {newCounter, takeFor(errRejected), "although it was rejected"},
		"counter reports unknown as applied":      {newCounter, takeFor(nil), "but was applied 0 times"},
		"counter guesses outcomes as applied":     {newCounter, guess(nil), "but it was applied 0 times"},
		"counter guesses outcomes as not applied": {newCounter, guess(cluster.ErrGivenUp), "reports it as not applied"},
		"counter loses audit records":             {newCounter, mislabel, "has audit records at the revisions []"},
		"leases are granted shorter":              {newLeases, shorten, "expired early"},
		"leases are granted longer":               {newLeases, lengthen, "expired late"},
		"leases are not granted":                  {newLeases, persist, "expired late"},
		"refreshes are dropped":                   {newLeases, dropAlone, "expired early"},
		"locks do not guard writes":               {newLocks, unguard, "although the hold had ended"},
		"locks do not guard writes, in order":     {newLocks, unguard, "after it was granted"},
		"locks are granted to all":                {newLocks, seeNobody, withinCapacity},
		"locks are not refreshed":                 {newLocks, neverRefresh, withinCapacity},
		"locks are lost while they are held":      {newLocks, neverRefresh, "a write under it was rejected"},
		"watches skip changes":                    {newLoad, skipEvents, "skipped event"},
		"watches repeat events":                   {newLoad, repeatEvents, "duplicate event: the result did not change"},
		"watches hide resets":                     {newLoad, hideResets, "skipped event"},
		"watches are reset to old results":        {newLoad, resetToOld, "reset after"},
		"watches mark progress too far":           {newLoad, runAhead, "wrong result"},
		"watches omit automatic deletions":        {newLoad, forgetExpelled, "want the automatic deletions"},
		"watches are synced twice":                {newLoad, syncTwice, "second synced event on one connection"},
		"watches resume too late":                 {newLoad, resumeLate, "skipped event"},
		"watches resume too early":                {newLoad, resumeEarly, "duplicate event: the result did not change"},
		"leases of stale trees":                   {newLeases, readStale, "expired late"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(seedsForBug) {
				findings, _ := runLoad(t, shortRun(*first+seed), c.load(), c.bug)
				for _, finding := range findings {
					if strings.Contains(finding, c.want) {
						t.Logf("seed %d: %s", *first+seed, finding)
						return
					}
				}
			}
			t.Errorf("%d seeds gave no finding with %q", seedsForBug, c.want)
		})
	}
}

func readStale(n node) node        { return staleReader{n} }
func forgetConditions(n node) node { return conflictBlind{n, false} }
func overwrite(n node) node        { return conflictBlind{n, true} }
func resend(n node) node           { return resender{n} }
func takeFor(hope error) bug       { return func(n node) node { return optimist{n, hope} } }
func guess(err error) bug          { return func(n node) node { return guesser{n, err} } }

// staleReader serves linearizable reads from the local tree.
type staleReader struct{ node }

func (n staleReader) Read(context.Context) (*tree.Tree, error) { return n.Tree(), nil }

// conflictBlind commits transactions without validating their reads, and reports conflicts as
// success. It either overwrites a list that was read and set, or appends the new element.
type conflictBlind struct {
	node
	overwrites bool
}

func (n conflictBlind) Transact(ctx context.Context, run func(view) error) (cluster.Result, error) {
	v := &blindView{base: n.Tree(), lists: map[string][]int{}, overwrites: n.overwrites}
	if err := run(v); err != nil {
		return cluster.Result{}, err
	}
	if len(v.ops) == 0 {
		return cluster.Result{}, nil
	}
	return n.Apply(ctx, v.ops...)
}

func (n conflictBlind) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.node.Apply(ctx, ops...)
	if errors.Is(err, cluster.ErrConflict) {
		err = nil
	}
	return result, err
}

// blindView collects operations, and shows lists as they would be after them.
type blindView struct {
	base       *tree.Tree
	lists      map[string][]int
	ops        []cluster.Op
	overwrites bool
}

func (v *blindView) List(path tree.Path) []int {
	if list, changed := v.lists[path.String()]; changed {
		return list
	}
	item, _ := v.base.Get(path)
	return elements(item.Value())
}

func (v *blindView) Append(path tree.Path, element int) error {
	v.lists[path.String()] = append(slices.Clone(v.List(path)), element)
	v.ops = append(v.ops, cluster.Append(path, element))
	return nil
}

func (v *blindView) Set(path tree.Path, list []int) error {
	if !v.overwrites {
		return v.Append(path, list[len(list)-1])
	}
	v.lists[path.String()] = list
	v.ops = append(v.ops, cluster.Set(path, list))
	return nil
}

func (v *blindView) Keys(path tree.Path, _ bool) []string {
	item, _ := v.base.Get(path)
	var keys []string
	for key := range item.Children() {
		keys = append(keys, key)
	}
	return keys
}

func (v *blindView) Insert(path tree.Path) error {
	v.ops = append(v.ops, cluster.Insert(path, true))
	return nil
}

func (v *blindView) Remove(path tree.Path) error {
	v.ops = append(v.ops, cluster.Delete(path))
	return nil
}

// errRejected is the error of a write that was certainly not applied.
var errRejected = &cluster.Error{Operation: "apply", Err: cluster.ErrBusy}

// optimist replaces unknown outcomes with a fixed result.
type optimist struct {
	node
	hope error
}

func (n optimist) Transact(ctx context.Context, run func(view) error) (cluster.Result, error) {
	result, err := n.node.Transact(ctx, run)
	return result, n.turn(err)
}

func (n optimist) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.node.Apply(ctx, ops...)
	return result, n.turn(err)
}

func (n optimist) turn(err error) error {
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return n.hope
	}
	return err
}

// resender resends an indeterminate write as a new write.
type resender struct{ node }

func (n resender) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.node.Apply(ctx, ops...)
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		again, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return n.node.Apply(again, ops...)
	}
	return result, err
}

// guesser returns a fixed result instead of looking up an outcome.
type guesser struct {
	node
	guess error
}

func (n guesser) Outcome(context.Context, cluster.WriteID) (cluster.Result, error) {
	return cluster.Result{}, n.guess
}
