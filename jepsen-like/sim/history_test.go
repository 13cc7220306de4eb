package sim

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/catalog"
	"example.com/gstate/jepsen-like/internal/sim/watches"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

var absence = flag.Int("absence", 0, "revisions for which a consumer of the history workload is away; 0 uses the test's default")

const (
	// shortAbsence only crosses snapshots and restarts.
	shortAbsence = 300
	longAbsence  = 100_000
)

func TestHistoryIsExact(t *testing.T) {
	checkAbsence(t, world.ShortRun(0).Virtual, tier.Pick(shortAbsence, watches.UsualAbsence), seedCount())
}

func TestConsumerResumesAfterLongAbsence(t *testing.T) {
	tier.Slow(t)
	checkAbsence(t, 30*time.Second, longAbsence, cmp.Or(*seeds, 1))
}

// checkAbsence runs the history workload under all faults.
func checkAbsence(t *testing.T, virtual time.Duration, revisions, count int) {
	for i := range uint64(count) {
		seed := *first + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			run, load := world.ShortRun(seed), watches.NewHistory(uint64(cmp.Or(*absence, revisions)))
			run.Virtual = virtual
			findings, done := runLoad(t, run, load, world.NoBug)
			reverts, resumed := load.Counts()
			t.Logf("%d events and reads of the past and %d reverts were checked; %d consumers resumed during the faults", done, reverts, resumed)
			if done < catalog.Workloads(*absence)["history"].Enough {
				findings = append(findings, fmt.Sprintf("only %d events and reads were checked", done))
			}
			if len(findings) > 0 {
				explain(t, seed, findings)
			}
		})
	}
}
