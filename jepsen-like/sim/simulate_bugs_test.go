package sim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/simulate"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// busy is a run that is larger than needed to find a bug.
var busy = swarm.Run{
	Virtual: 6 * time.Second, Nodes: 5, Clients: 10, Rate: 200, Period: 2 * time.Second,
	Workloads: []string{"six-steps", "registers"}, SnapshotEntries: 50, TrailingLogs: 10,
}

func TestSimulationFindsInjectedBugs(t *testing.T) {
	tier.Slow(t)
	for _, test := range []struct{ bug, kind, faults, rule string }{
		{"stale-reads", swarm.Service, "kill,deception", "revisions"},
		{"stale-reads", "registers", "kill,partition-one-way", "registers"},
		{"ignored-conflicts", swarm.Service, "pause,lost-replies", "lost-updates"},
	} {
		t.Run(test.bug+" in "+test.kind, func(t *testing.T) {
			t.Parallel()
			run := busy
			run.Kind, run.Nemeses = test.kind, strings.Split(test.faults, ",")
			for run.Seed = 1; run.Seed <= seedsForBug; run.Seed++ {
				if got := playWith(t, test.bug, run); got.Outcome == swarm.Violation && slices.Contains(got.Rules, test.rule) {
					return
				}
			}
			t.Errorf("none of %d seeds violates the rule %s", seedsForBug, test.rule)
		})
	}
}

// Every conditional write shows the bug, so nothing else is needed.
func TestFailedSimulationShrinks(t *testing.T) {
	tier.Slow(t)
	const bug = "ignored-conflicts"
	run := busy
	run.Seed, run.Kind, run.Nemeses = 1, swarm.Service, []string{"kill", "pause"}
	shrinker := simulate.Shrinker{Tries: 2, Most: 30, Again: func(_ context.Context, smaller swarm.Run) (simulate.Attempt, error) {
		return playWith(t, bug, smaller), nil
	}}
	small, err := shrinker.Shrink(t.Context(), playWith(t, bug, run))
	if err != nil {
		t.Fatal(err)
	}
	got := small.Run
	if got.Virtual > 3*time.Second || got.Nodes != 3 || got.Clients > 4 || len(got.Workloads) != 1 || len(got.Faults()) > 0 {
		t.Errorf("the run shrank only to\n%s", got.Command())
	}
}
