package sim

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/soak"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

var soakTime = flag.Duration("soak", 10*time.Minute, "duration of the soak test's load, in virtual time")

// TestSoakLeavesNothingBehind looks for leaks. It loads a cluster that has production timeouts,
// changes the leader and restarts two nodes every minute, and measures the idle cluster after each
// tenth of the time. It measures the whole process, so it must not run beside other tests.
func TestSoakLeavesNothingBehind(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := testWorld(t, world.ShortRun(1), world.NoBug, soak.Tune)
		soak.Run(w, *soakTime)
		for _, finding := range w.Findings() {
			t.Error(finding)
		}
	})
}
