package storage

import (
	"maps"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// snapshotWrites writes an eighteenth of the default threshold of bytes at a time, and returns the numbers of the
// writes after which each member has taken a snapshot.
func snapshotWrites(t *testing.T, v *testcluster.Virtual, budget, writes int) map[string][]int {
	t.Helper()
	value, taken := make([]byte, budget/16/18), map[string][]int{}
	for i := 1; i <= writes; i++ {
		before := map[string]uint64{}
		for id, node := range v.Nodes {
			before[id] = node.Status().SnapshotIndex
		}
		if _, err := v.Nodes[v.Leader()].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, value); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		for id, node := range v.Nodes {
			if node.Status().SnapshotIndex != before[id] {
				taken[id] = append(taken[id], i)
			}
		}
	}
	return taken
}

func TestMembersStaggerTheirSnapshots(t *testing.T) {
	const budget = 96 << 20
	expect := func(t *testing.T, when string, got, want map[string][]int) {
		t.Helper()
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%s: snapshots after the writes %v, want %v", when, got, want)
		}
	}
	tune := func(cfg *cluster.Config) { cfg.MemoryBudget, cfg.NoHistory = budget, true }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Converged()
		expect(t, "after the first start", snapshotWrites(t, v, budget, 26), map[string][]int{"a": {6, 24}, "b": {12}, "c": {18}})
		for _, id := range []string{"a", "b", "c"} {
			v.Kill(id)
		}
		v.StartAll()
		v.Converged()
		// The thresholds still count from the snapshots before the restart, which adds those after the writes 4 and 10.
		expect(t, "after a restart", snapshotWrites(t, v, budget, 26), map[string][]int{"a": {6, 24}, "b": {4, 12}, "c": {10, 18}})
	})
	explicit := func(cfg *cluster.Config) { tune(cfg); cfg.SnapshotBytes = budget / 16 }
	testcluster.Run(t, 3, explicit, func(t *testing.T, v *testcluster.Virtual) {
		expect(t, "with an explicit threshold", snapshotWrites(t, v, budget, 18), map[string][]int{"a": {18}, "b": {18}, "c": {18}})
	})
}
