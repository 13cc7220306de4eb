package harness

import (
	"math/rand/v2"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

func TestNothingStartsWhileIdle(t *testing.T) {
	tier.Slow(t)
	const quiet = 8 * time.Second
	got := fakeRun{change: func(c *Config) {
		c.Time, c.Quiet = busyTime+2*quiet, quiet
		c.Workloads, c.Clients, c.Rate = []string{"inserts"}, 3, 10
	}}.run(t)
	if got.err != nil || got.verdict.Outcome() != Pass {
		t.Fatalf("verdict %v, error %v\n%s", got.verdict, got.err, got.printed)
	}
	// Active faults extend into the idle period.
	const last = time.Second
	operations, faults := map[string]int{}, map[string]int{}
	for _, event := range got.events {
		part := "after"
		switch at := event.Time; {
		case at < busyTime:
			part = "before"
		case at < busyTime+last || event.Workload == backupWorkload:
			continue
		case at < busyTime+quiet:
			part = "rest"
		}
		switch {
		case event.Process == history.Nemesis:
			faults[part]++
		case event.Kind == history.Invoke:
			operations[part]++
		}
	}
	for what, counts := range map[string]map[string]int{"operations": operations, "faults": faults} {
		if counts["before"] < 50 || counts["rest"] > 0 || counts["after"] < 5 {
			t.Errorf("%s of a run with idle periods: %v", what, counts)
		}
	}
}

// An ephemeral item's own node may be down for a long time.
func TestCleanupGoesToAnyNode(t *testing.T) {
	leases, random := workload.NewLeases(), rand.New(rand.NewPCG(1, 2))
	if request := leases.Next(random, "a"); request.Ephemeral == 0 {
		t.Fatalf("the first item is not ephemeral: %+v", request)
	}
	l := &load{
		Harness: &Harness{config: Config{Time: time.Hour, Quiet: time.Hour}, began: time.Now().Add(-busyTime)},
		workers: []*worker{{node: "a", random: random}, {node: "b"}},
	}
	l.shares = []workload.Share{{Workload: leases}}
	asked := map[string]int{}
	for range 100 {
		_, request, ok := l.next(l.workers[0])
		if !ok || request.Function != history.Remove {
			t.Fatalf("while the run is idle: %+v, %v", request, ok)
		}
		asked[request.Node]++
	}
	if asked["a"] == 0 || asked["b"] == 0 {
		t.Errorf("asked %v, want both nodes", asked)
	}
}
