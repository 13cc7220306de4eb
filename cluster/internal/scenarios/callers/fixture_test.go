package callers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	callers = 6
	// rounds is how often the callers compete for one path. A node treats a path differently once it has seen conflicts there.
	rounds = 3
	// latency is the delay of each link and each disk write.
	latency = 2 * time.Millisecond
)

var allRoles = []string{"leader", "follower", "mirror"}

// fixture is the node that all callers use, and an unused path on it.
type fixture struct {
	t       *testing.T
	ctx     context.Context
	cluster *testcluster.Virtual
	role    string
	node    *cluster.Node
	// other is a member other than node.
	other *cluster.Node
	path  tree.Path
}

// onEachRole runs test on the leader, a follower and a mirror of a new cluster.
func onEachRole(t *testing.T, test func(f *fixture)) { onRoles(t, allRoles, test) }

func onRoles(t *testing.T, roles []string, test func(f *fixture)) {
	testcluster.Run(t, 3, scenarios.AcceptMirrors, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Node(v.Leader()), v.Node(v.Follower())
		v.DelayAll(latency)
		for _, peer := range v.Peers {
			v.Disk(peer.ID).SetFlush(latency)
			v.Net.Delay(peer.ID, "m", latency)
			v.Net.Delay("m", peer.ID, latency)
		}
		ctx := testcluster.Within(t, 2*time.Minute)
		mirror := scenarios.Must(cluster.Open(ctx, cluster.Config{
			Mirror: true, ID: "m", Join: []string{v.Follower() + ":7000"}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		}))
		defer mirror.Close()
		for _, f := range []*fixture{
			{role: "leader", node: leader, other: follower},
			{role: "follower", node: follower, other: leader},
			{role: "mirror", node: mirror, other: leader},
		} {
			f.t, f.ctx, f.cluster, f.path = t, ctx, v, tree.Path{f.role, "items", "x"}
			if slices.Contains(roles, f.role) && f.ok(f.node.WaitReady(ctx)) {
				test(f)
			}
		}
	})
}

// forEach runs test for each row of a table. The slow tier runs each row on each role.
// In the fast tier, the rows take the roles in turn, beginning with the follower.
func forEach[Row any](t *testing.T, table map[string]Row, test func(f *fixture, row Row)) {
	for i, name := range slices.Sorted(maps.Keys(table)) {
		roles := tier.Pick([]string{allRoles[(i+1)%len(allRoles)]}, allRoles)
		t.Run(name, func(t *testing.T) { onRoles(t, roles, func(f *fixture) { test(f, table[name]) }) })
	}
}

// together starts all callers at the same instant of virtual time, and waits for them.
func together(call func(caller int)) {
	var group sync.WaitGroup
	for caller := range callers {
		group.Go(func() { call(caller) })
	}
	group.Wait()
}

// repeatedly is like together, but each caller makes one call for each round, without waiting for the others.
func repeatedly(call func(caller int)) {
	together(func(caller int) {
		for range rounds {
			call(caller)
		}
	})
}

// winners returns the callers whose call succeeds. The others must fail with the error rejected.
func (f *fixture) winners(rejected error, call func(caller int) error) (won []int) {
	f.t.Helper()
	var results [callers]error
	together(func(caller int) { results[caller] = call(caller) })
	for caller, err := range results {
		if err == nil {
			won = append(won, caller)
		} else if !errors.Is(err, rejected) {
			f.errorf("caller %d got %v, want %v", caller, err, rejected)
		}
	}
	return won
}

func (f *fixture) errorf(format string, args ...any) {
	f.t.Helper()
	f.t.Errorf("on the %s: %s", f.role, fmt.Sprintf(format, args...))
}

// ok fails the test and returns false if err is not nil.
func (f *fixture) ok(err error) bool {
	f.t.Helper()
	if err != nil {
		f.errorf("%v", err)
	}
	return err == nil
}

// equal fails the test and returns false unless got is want.
func (f *fixture) equal(what string, got, want int) bool {
	f.t.Helper()
	if got != want {
		f.errorf("%s: got %d, want %d", what, got, want)
	}
	return got == want
}

func (f *fixture) apply(ops ...cluster.Op) error { return errOf(f.node.Apply(f.ctx, ops...)) }

func (f *fixture) transact(run func(tx *cluster.Tx) error) error {
	return errOf(f.node.Transact(f.ctx, run))
}

// ref returns the handle for f.path.
func (f *fixture) ref() cluster.Ref[int] { return cluster.NewRef[int](f.node, f.path) }

// items returns the map in which f.path has the key "x".
func (f *fixture) items() cluster.Map[int] { return cluster.NewMap[int](f.node, f.path[:2]) }

func (f *fixture) setting() *cluster.Setting[int] { return cluster.NewSetting(f.node, f.path, 0) }

// tally returns a path outside f.items, at which a test counts side effects.
func (f *fixture) tally() tree.Path { return tree.Path{f.role, "tally"} }

// stored returns the integer at path by a linearizable read on another node.
func (f *fixture) stored(path tree.Path) int { return intAt(scenarios.Must(f.other.Read(f.ctx)), path) }

// intAt returns the integer at path, or 0 if the item is missing.
func intAt(t *tree.Tree, path tree.Path) int {
	item, _ := t.Get(path)
	return int(item.Value().Int())
}

func errOf[T any](_ T, err error) error { return err }

// occupancy counts the callers that are in a critical section.
type occupancy struct{ inside atomic.Int32 }

// visit stays in the section for longer than a write takes, and fails the test if more than limit callers are inside.
func (o *occupancy) visit(f *fixture, limit int) {
	f.t.Helper()
	if n := int(o.inside.Add(1)); n > limit {
		f.errorf("%d callers are in the critical section, want at most %d", n, limit)
	}
	time.Sleep(20 * latency)
	o.inside.Add(-1)
}
