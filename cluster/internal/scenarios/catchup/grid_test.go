package catchup

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
)

var runs = flag.Int("runs", 0, "runs of each cell of the grid (default 1, or 3 in the slow tier)")

func TestMain(m *testing.M) { scenarios.Main(m) }

// A member catches up at about the speed that physics allows, whatever its link, distance, disk and entries are. The others
// keep their leader, and their writes stay quick. Each figure is the median of the runs. -v prints the grid.
func TestCatchUpGrid(t *testing.T) {
	tier.Long(t)
	var total gridResult
	var bound time.Duration
	for _, cell := range gridCells {
		t.Run(cell.name, func(t *testing.T) {
			if !cell.has("fast") {
				tier.Slow(t)
			}
			r := medianRun(t, cell)
			total = gridResult{took: total.took + r.took, slowest: max(total.slowest, r.slowest), terms: total.terms + r.terms, failed: total.failed + r.failed}
			bound += cell.bound()
			t.Logf("%s: %v; bound %.2f s, limit %.2f s", cell.name, r, cell.bound().Seconds(), cell.limit().Seconds())
			if cell.has("unjudged") {
				return
			}
			if r.took > cell.limit() {
				t.Error("the catch-up was too slow")
			}
			if r.terms > 0 || r.failed > 0 || r.slowest > gridMs(cell.near+2*cell.jitter+400) {
				t.Error("the catch-up disturbed the other members")
			}
		})
	}
	t.Logf("total: %v; bound %.2f s", total, bound.Seconds())
}

func (r gridResult) String() string {
	return fmt.Sprintf("%.2f s, %d new terms, %d failed writes, slowest write %d ms", r.took.Seconds(), r.terms, r.failed, r.slowest.Milliseconds())
}

func medianRun(t *testing.T, cell gridCell) gridResult {
	var took, slowest []time.Duration
	var terms, failed []int
	for range cmp.Or(*runs, tier.Pick(1, 3)) {
		r := gridRun(t, cell)
		took, slowest = append(took, r.took), append(slowest, r.slowest)
		terms, failed = append(terms, r.terms), append(failed, r.failed)
	}
	return gridResult{took: median(took), slowest: median(slowest), terms: median(terms), failed: median(failed)}
}

func median[T cmp.Ordered](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

func TestCatchUpContinuesUnderANewLeader(t *testing.T) {
	tier.Long(t)
	for _, with := range []string{"handover", "handover snapshot tls"} {
		cell := gridCell{mbit: 2, queue: 1000, far: 20, near: 20, flush: 2, count: 100, size: 10_000, live: 128, with: with}
		r := gridRun(t, cell)
		t.Logf("%s: %v", with, r)
		// The member may receive the old leader's snapshot to its end, and then the new leader's.
		if r.took > 2*cell.limit() || r.terms != 1 || r.failed > 0 {
			t.Errorf("%s: want one new term, no failed write and at most %v", with, 2*cell.limit())
		}
	}
}

func TestMemberWithoutReceiptsCatchesUpUnderSteadyWrites(t *testing.T) {
	tier.Long(t)
	for _, live := range []int{128, 80_000} { // the latter is more than one request of 256 KiB for each flush
		r := gridRun(t, gridCell{mbit: 1000, queue: 5, far: 1, near: 1, flush: 400, count: 500, size: 4000, live: live, with: "old"})
		t.Logf("writes of %d bytes: %v", live, r)
		if r.took > 20*time.Second || r.terms > 0 || r.failed > 0 {
			t.Errorf("writes of %d bytes: want no new term, no failed write and at most 20 s", live)
		}
	}
}

// The writes take 60 % of the link. Outside the pipeline, the member would stay about 2 s behind.
func TestDistantMemberLosesItsLagUnderSteadyWrites(t *testing.T) {
	r := gridRun(t, gridCell{mbit: 1, queue: 200, far: 300, near: 2, flush: 10, count: 30, size: 10_000, live: 7500, with: "downlink lasting"})
	if r.lag > 5 || r.terms > 0 || r.failed > 0 {
		t.Errorf("%v, %d writes behind; want no new term, no failed write and a lag of at most 5", r, r.lag)
	}
}
