package harness

import (
	"math/rand/v2"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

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
