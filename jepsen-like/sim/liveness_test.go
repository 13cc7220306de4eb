package sim

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/liveness"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// livenessRun returns a short run with mirrors behind the load balancer.
func livenessRun(seed uint64, faults ...string) swarm.Run {
	return swarm.Run{Seed: seed, Kind: liveness.Kind, Virtual: liveness.ProgressMax + time.Second, Nodes: 3, Mirrors: 2, Nemeses: append(faults, liveness.BalancerName)}
}

func TestNodesServeOrAreNotReadyWhileFaultsLast(t *testing.T) {
	tier.Long(t)
	for i := range uint64(seedCount()) {
		run := livenessRun(*first+i, liveness.RecreateName, liveness.UpstreamRestartName, nemesis.PartitionOneName)
		mustPass(t, run)
	}
}

func TestMinoritiesLoseTheirDisksAfterTheMembersHaveChanged(t *testing.T) {
	tier.Long(t)
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: liveness.Kind, Virtual: time.Second, Nodes: 5, Nemeses: []string{liveness.RegrowthName, nemesis.DiskLossName}}
		mustPass(t, run)
	}
}

func TestLivenessFindsInjectedBugs(t *testing.T) {
	tier.Slow(t)
	for bug, guarantee := range map[string]string{
		"stale-reads": "Read includes", "unbounded-reads": "ReadWithin includes", "always-ready": "a ready node serves",
	} {
		got := playWith(t, bug, livenessRun(1, nemesis.PartitionOneName))
		if !strings.Contains(strings.Join(got.Findings, "\n"), guarantee) {
			t.Errorf("the bug %s gave the findings %q, want one with %q", bug, got.Findings, guarantee)
		}
	}
}

func TestCopiesStopBesideALiveCluster(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: liveness.Kind, Virtual: time.Second, Nodes: 3, Nemeses: []string{liveness.RegrowthName, liveness.CopiesName}}
		mustPass(t, run)
	}
}

func TestMembersKeepRunningWhenAddressesAreReused(t *testing.T) {
	tier.Long(t)
	for i := range uint64(seedCount()) {
		faults := []string{liveness.NeighborName, liveness.AddressSwapName}
		mustPass(t, swarm.Run{Seed: *first + i, Kind: liveness.Kind, Virtual: time.Second, Nodes: 3, Nemeses: faults})
	}
}

func TestOldDisksReturnBesideARestoredCluster(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: liveness.Kind, Virtual: time.Second, Nodes: 3, Nemeses: []string{liveness.OldDisksName, nemesis.DiskLossName}}
		mustPass(t, run)
	}
}
