package sim

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/bugs"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/recipes"
	"example.com/gstate/jepsen-like/internal/sim/transactions"
	"example.com/gstate/jepsen-like/internal/sim/watches"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// seedsForBug limits the seeds tried per injected bug. The first seed finds most. Bugs in resuming
// watches are found by about one seed in four, so 50 seeds miss them once in a million runs; plain
// go test is not deterministic.
const seedsForBug = 50

// TestInjectedBugsAreFound shows that the checkers detect violations.
func TestInjectedBugsAreFound(t *testing.T) {
	tier.Slow(t)
	newLists := func() world.Workload { return &transactions.Lists{} }
	newLooseLists := func() world.Workload { return &transactions.Lists{Once: true} }
	newBookings := func() world.Workload { return &transactions.Bookings{} }
	newRegisters := func() world.Workload { return transactions.NewRegisters() }
	newCounter := func() world.Workload { return &counter.Workload{} }
	newLeases := func() world.Workload { return &leases.Workload{} }
	newLocks := func() world.Workload { return recipes.NewMutexes() }
	newIndependent := func() world.Workload { return &recipes.Reconcilers{OmitDependOn: true} }
	newUnfenced := func() world.Workload { return &recipes.Reconcilers{Unfenced: true} }
	newLoad := func() world.Workload { return watches.New() }
	for name, c := range map[string]struct {
		load func() world.Workload
		bug  world.Bug
		want string
	}{
		"transactions ignore conflicts":           {newLooseLists, bugs.ForgetConditions, "G-single"},
		"transactions overwrite lists":            {newLists, bugs.Overwrite, "incompatible-order"},
		"transactions read stale trees":           {newLists, bugs.ReadStale, "G-single-"},
		"transactions report unknown as rejected": {newLists, bugs.ReportUnknownAs(bugs.ErrRejected), "G1a"},
		"transactions report unknown as applied":  {newLists, bugs.ReportUnknownAs(nil), "lost-append"},
		"bookings ignore conflicts":               {newBookings, bugs.ForgetConditions, "guests at revision"},
		"registers are read from stale trees":     {newRegisters, bugs.ReadStale, "not linearizable"},
		"registers ignore conflicts":              {newRegisters, bugs.ForgetConditions, "not linearizable"},
		"registers report unknown as rejected":    {newRegisters, bugs.ReportUnknownAs(bugs.ErrRejected), "not linearizable"},
		"registers report unknown as applied":     {newRegisters, bugs.ReportUnknownAs(nil), "not linearizable"},
		"counter resends unknown writes":          {newCounter, bugs.Resend, "was applied 2 times"},
		"counter reports unknown as rejected":     {newCounter, bugs.ReportUnknownAs(bugs.ErrRejected), "although it was rejected"},
		"counter reports unknown as applied":      {newCounter, bugs.ReportUnknownAs(nil), "but was applied 0 times"},
		"counter guesses outcomes as applied":     {newCounter, bugs.GuessOutcome(nil), "but it was applied 0 times"},
		"counter guesses outcomes as not applied": {newCounter, bugs.GuessOutcome(cluster.ErrGivenUp), "reports it as not applied"},
		"counter loses audit records":             {newCounter, bugs.Mislabel, "has audit records at the revisions []"},
		"leases are granted shorter":              {newLeases, bugs.ShortenLeases, "expired early"},
		"leases are granted longer":               {newLeases, bugs.LengthenLeases, "expired late"},
		"leases are not granted":                  {newLeases, bugs.GrantNoLeases, "expired late"},
		"refreshes are dropped":                   {newLeases, bugs.DropRenewals, "expired early"},
		"locks do not guard writes":               {newLocks, bugs.Unguard, "although the hold had ended"},
		"locks do not guard writes, in order":     {newLocks, bugs.Unguard, "after it was granted"},
		"locks are granted to all":                {newLocks, bugs.HideWaiters, ownership.WithinCapacity},
		"locks are not refreshed":                 {newLocks, bugs.NeverRefresh, ownership.WithinCapacity},
		"locks are lost while they are held":      {newLocks, bugs.NeverRefresh, "a write under it was rejected"},
		"reconcilers omit dependencies":           {newIndependent, world.NoBug, "has the status"},
		"reconcilers do not fence updates":        {newUnfenced, world.NoBug, "after a successor had"},
		"watches skip changes":                    {newLoad, bugs.SkipEvents, "skipped event"},
		"watches repeat events":                   {newLoad, bugs.RepeatEvents, "duplicate event: the result did not change"},
		"watches hide resets":                     {newLoad, bugs.HideResets, "skipped event"},
		"watches are reset to old results":        {newLoad, bugs.ResetToOld, "reset after"},
		"watches mark progress too far":           {newLoad, bugs.RunAhead, "wrong result"},
		"watches omit automatic deletions":        {newLoad, bugs.ForgetExpelled, "want the automatic deletions"},
		"watches are synced twice":                {newLoad, bugs.SyncTwice, "second synced event on one connection"},
		"watches resume too late":                 {newLoad, bugs.ResumeLate, "skipped event"},
		"watches resume too early":                {newLoad, bugs.ResumeEarly, "duplicate event: the result did not change"},
		"leases of stale trees":                   {newLeases, bugs.ReadStale, "expired late"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(seedsForBug) {
				findings, _ := runLoad(t, world.ShortRun(*first+seed), c.load(), c.bug)
				for _, finding := range findings {
					if strings.Contains(finding, c.want) {
						t.Logf("seed %d: %s", *first+seed, finding)
						return
					}
				}
			}
			t.Errorf("%d seeds gave no finding with %q", seedsForBug, c.want)
		})
	}
}
