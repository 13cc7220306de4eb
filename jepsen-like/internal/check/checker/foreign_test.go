package checker_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestWitnessExcusesOnlyTheForeignSubtree(t *testing.T) {
	for path, violations := range map[string]int{"general": 0, "general.a": 0, "generally.a": 1, "users.general": 1} {
		feed := history.Feed{Name: "a", News: []history.News{
			{Revision: 1, Gap: true, Whole: []byte(`{}`)},
			{Revision: 2, Changes: []history.Change{{Path: path, New: []byte("1")}}, Reasons: []string{"write"}},
		}}
		if got := (checker.Foreign{Key: "general"}).Witness([]history.Feed{feed}, nil, nil); len(got) != violations {
			t.Errorf("a change of %s without a call: got %v, want %d findings", path, got, violations)
		}
	}
}

func TestRevisionsCountsForeignSubtree(t *testing.T) {
	for final, violations := range map[uint64]int{2: 1, 3: 0, 5: 0, 6: 1} {
		if got := (checker.Foreign{Key: "general", Least: 3, Most: 5}).Revisions(nil, final); len(got) != violations {
			t.Errorf("final revision %d: got %v, want %d findings", final, got, violations)
		}
	}
}
