package world

import (
	"testing"
	"testing/synctest"

	"example.com/gstate/tree"
)

// TestRaftCheckerSeesEveryElectionAndCommit fails if a change to Raft or to the library hides
// events from the checker, which would then pass every run.
func TestRaftCheckerSeesEveryElectionAndCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(t, ShortRun(1), NoBug, nil)
		w.StartAll()
		defer w.StopAll()
		const rounds = 3
		var committed uint64
		for range rounds {
			w.StopAll()
			w.StartAll()
			leader := w.Node(w.AwaitLeader())
			for i := range 20 {
				if _, err := leader.Set(t.Context(), tree.Path{"x"}, i); err != nil {
					t.Fatal(err)
				}
			}
			committed = leader.Status().CommitIndex
		}
		if violations := w.Safety.TakeViolations(); len(violations) > 0 {
			t.Error(violations)
		}
		if elections, commits := w.Safety.Observed(); elections < rounds || uint64(commits) < committed {
			t.Errorf("the checker saw %d elections and %d commits, want at least %d and %d", elections, commits, rounds, committed)
		}
	})
}
