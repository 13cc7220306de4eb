package sim

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/catalog"
	"example.com/gstate/jepsen-like/internal/sim/simulate"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

var (
	seeds   = flag.Int("seeds", 0, "number of seeds for each workload; 0 uses the default of the test tier")
	first   = flag.Uint64("first", 1, "the first of the seeds")
	showLog = flag.Bool("log", false, "show the faults and the log of the nodes of a run that failed")
)

func seedCount() int { return cmp.Or(*seeds, tier.Pick(1, 3)) }

// testWorld is like world.New, and applies the flags -log and -folder.
func testWorld(t *testing.T, run swarm.Run, b world.Bug, tune func(*cluster.Config)) *world.World {
	w := world.New(t, run, b, tune)
	w.StoreDir = *storeIn
	if *showLog {
		w.Log = t.Output()
	}
	return w
}

// runLoad runs a workload and returns the violations.
func runLoad(t *testing.T, run swarm.Run, load world.Workload, b world.Bug) (findings []string, done int) {
	synctest.Test(t, func(t *testing.T) {
		world.SeedBubble(t, run)
		w := testWorld(t, run, b, world.Tuning(load))
		if err := world.NewFleet(w).RunWorkload(load); err != nil {
			t.Errorf("the harness failed: %v", err)
		}
		findings = w.Findings()
	})
	checked, done := load.Check()
	return append(findings, checked...), done
}

// holds runs a workload with all seeds, and fails on any violation.
func holds(t *testing.T, name string) {
	kind := catalog.Workloads(*absence)[name]
	for i := range uint64(seedCount()) {
		seed := *first + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			findings, done := runLoad(t, world.ShortRun(seed), kind.Load(), world.NoBug)
			t.Logf("%d operations were checked", done)
			if done < kind.Enough {
				findings = append(findings, fmt.Sprintf("inconclusive: only %d operations were checked", done))
			}
			if len(findings) > 0 {
				explain(t, seed, findings)
			}
		})
	}
}

// explain prints the seed and the violations.
func explain(t *testing.T, seed uint64, findings []string) {
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Errorf("seed %d failed; to reproduce it:\n\tgo -C jepsen-like test ./sim -run %s -first %d -seeds 1 -log", seed, test, seed)
	for _, finding := range findings[:min(len(findings), 10)] {
		t.Log(finding)
	}
	t.Logf("%d findings in all", len(findings))
}

// playWith performs a run on nodes with an injected bug.
func playWith(t *testing.T, bug string, run swarm.Run) simulate.Attempt {
	return simulate.Attempt{Result: catalog.Play(t, run, catalog.Options{Bug: bug, StoreDir: *storeIn, RecordTo: *recordTo, Absence: *absence})}
}

// mustPass performs a run, and fails the test unless the run passes.
func mustPass(t *testing.T, run swarm.Run) {
	t.Helper()
	if got := playWith(t, "", run); got.Outcome != swarm.Pass {
		t.Errorf("%s\n%s\nto reproduce it:\n\t%s", got.Outcome, strings.Join(got.Findings, "\n"), run.Command())
	}
}
