package storage

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// staggerBudget is a MemoryBudget that makes the default threshold of bytes small.
const staggerBudget = 96 << 20

// snapshotWrites has the member c write an eighteenth of the default threshold of bytes at a time. It returns the
// numbers of the writes after which each member has taken a snapshot.
func snapshotWrites(t *testing.T, v *testcluster.Virtual, writes int) map[string][]int {
	t.Helper()
	synctest.Wait() // a member that has just caught up must note where its turn counts from before the first write
	value, taken := make([]byte, staggerBudget/16/18), map[string][]int{}
	for i := 1; i <= writes; i++ {
		before := map[string]uint64{}
		for id, node := range v.Nodes {
			before[id] = node.Status().SnapshotIndex
		}
		value[0] = byte(i) // a write that changes nothing would not reach a mirror or the history
		if _, err := v.Nodes["c"].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, value); err != nil {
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

func expectSnapshots(t *testing.T, when string, got, want map[string][]int) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("%s: snapshots after the writes %v, want %v", when, got, want)
	}
}

func TestMembersStaggerTheirSnapshots(t *testing.T) {
	tier.Long(t)
	tune := func(cfg *cluster.Config) { cfg.MemoryBudget, cfg.NoHistory = staggerBudget, true }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Converged()
		expectSnapshots(t, "after the first start", snapshotWrites(t, v, 26), map[string][]int{"a": {6, 24}, "b": {12}, "c": {18}})
		for _, id := range []string{"a", "b", "c"} {
			v.Kill(id)
		}
		v.StartAll()
		v.Converged()
		// The thresholds still count from the snapshots before the restart, which adds those after the writes 4 and 10.
		expectSnapshots(t, "after a restart", snapshotWrites(t, v, 26), map[string][]int{"a": {6, 24}, "b": {4, 12}, "c": {10, 18}})
	})
	explicit := func(cfg *cluster.Config) { tune(cfg); cfg.SnapshotBytes = staggerBudget / 16 }
	testcluster.Run(t, 3, explicit, func(t *testing.T, v *testcluster.Virtual) {
		expectSnapshots(t, "with an explicit threshold", snapshotWrites(t, v, 18), map[string][]int{"a": {18}, "b": {18}, "c": {18}})
	})
}

func TestMemberLeavesTheLeadersPhaseAfterAnInstalledSnapshot(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.MemoryBudget, cfg.NoHistory, cfg.TrailingLogs = staggerBudget, true, 1 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("c")
		v.Converged()
		expectSnapshots(t, "before the partition", snapshotWrites(t, v, 7), map[string][]int{"a": {6}})
		v.Net.Isolate("a")
		expectSnapshots(t, "during the partition", snapshotWrites(t, v, 11), map[string][]int{"b": {5}, "c": {11}})
		v.Net.HealAll()
		v.Converged()
		time.Sleep(2 * time.Second)
		if got, want := v.Nodes["a"].Status().SnapshotIndex, v.Nodes["c"].Status().SnapshotIndex; got != want {
			t.Fatalf("a has the snapshot %d, want the leader's %d", got, want)
		}
		expectSnapshots(t, "after the partition", snapshotWrites(t, v, 26), map[string][]int{"a": {6, 24}, "b": {12}, "c": {18}})
	})
}

func TestTurnsIncludeNonvotersAndKeepMirrorsAndTheHistory(t *testing.T) {
	dir := t.TempDir()
	tune := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.Dir = dir // for the history
		}
		testcluster.WithToken(cfg)
		scenarios.AcceptMirrors(cfg)
		cfg.MemoryBudget, cfg.TrailingLogs = staggerBudget, 1
	}
	testcluster.Run(t, 2, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		v.Joined("c", func(cfg *cluster.Config) { cfg.Nonvoter = true })
		mirror, err := cluster.Open(t.Context(), cluster.Config{
			Mirror: true, ID: "m", Join: []string{"a:7000"}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer mirror.Close()
		if err := mirror.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		before, orders := scenarios.WriteOrders(t, v.Nodes["a"])
		expectSnapshots(t, "with a non-voter", snapshotWrites(t, v, 19), map[string][]int{"a": {6}, "b": {12}, "c": {18}})
		if got, want := mirror.Tree().Digest(), v.Nodes["a"].Tree().Digest(); got != want {
			t.Errorf("the mirror has the digest %v, want %v", got, want)
		}
		scenarios.ExpectOrders(t, mirror, before, orders)
		v.Kill("a")
		v.Start("a")
		v.Converged()
		v.Net.Isolate("a") // the history must come from its own disk
		scenarios.ExpectOrders(t, v.Nodes["a"], before, orders)
	})
}
