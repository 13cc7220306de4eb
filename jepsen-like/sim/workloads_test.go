package sim

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/catalog"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

func TestRoomsAreNotOverbooked(t *testing.T) {
	tier.Slow(t)
	holds(t, "bookings")
}

func TestCountersAreExact(t *testing.T) {
	tier.Slow(t)
	holds(t, "counter")
}

func TestLeasesExpireOnTime(t *testing.T) {
	tier.Slow(t)
	holds(t, "leases")
}

func TestTransactionsAreStrictlySerializable(t *testing.T) {
	tier.Slow(t)
	holds(t, "lists")
}

func TestLocksHaveOneHolder(t *testing.T) {
	tier.Slow(t)
	holds(t, "locks")
}

func TestRegistersAreLinearizable(t *testing.T) {
	tier.Slow(t)
	holds(t, "registers")
}

func TestWatchesAgree(t *testing.T) {
	holds(t, "watches")
}

func TestWorkloadsThroughMirrors(t *testing.T) {
	all := catalog.Workloads(*absence)
	for _, name := range tier.Pick([]string{"counter"}, slices.Sorted(maps.Keys(all))) {
		kind := all[name]
		for i := range uint64(seedCount()) {
			run := world.ShortRun(*first + i)
			run.Kind, run.Mirrors, run.Period = name, 2, kind.Period
			t.Run(fmt.Sprint(name, " seed ", run.Seed), func(t *testing.T) {
				t.Parallel()
				findings, done := runLoad(t, run, kind.Load(), world.NoBug)
				if len(findings) > 0 || done < kind.Enough {
					t.Errorf("%d operations, want at least %d; findings: %q", done, kind.Enough, findings[:min(len(findings), 10)])
				}
			})
		}
	}
}
