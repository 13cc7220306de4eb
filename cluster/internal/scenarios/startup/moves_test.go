package startup

import (
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// The leader's connections to the frozen process would time out only after 10 s each.
func TestLeaderLeavesAFrozenProcessForItsSuccessor(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, grown := range []bool{false, true} {
		t.Run(fmt.Sprint("grown=", grown), func(t *testing.T) {
			withCopies(t, grown, func(t *testing.T, old, moved *site) {
				old.LeadBy("b")
				time.Sleep(3 * time.Second)
				old.Net.Pause("a")
				frozen := time.Now()
				moved.copyFrom(old, "a")
				copy(moved.Peers[1:], old.Peers[1:])
				if err := moved.Start("a").WaitReady(testcluster.Within(t, time.Minute)); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(frozen); took >= 10*time.Second {
					t.Errorf("the successor is ready after %v, want less than 10 s", took)
				}
				moved.Set("a", 2)
				old.Net.Resume("a")
				old.mustStop("a", "staging-a:7000")
				moved.Set("a", 3)
			})
		})
	}
}
