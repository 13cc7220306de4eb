package tree

import (
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// TestRemovalThatChangesAResultIsSeen also checks the converse for queries without a selection or links.
func TestRemovalThatChangesAResultIsSeen(t *testing.T) {
	changed, unseen := 0, 0
	for seed := range tier.Pick(400, 20_000) {
		w := resultGenerator{rand.New(rand.NewPCG(uint64(seed), 2)), seed%4 == 3}
		edit := New().Edit()
		must(t, edit.Set(nil, ObjectValue(map[string]Value{"a": w.value(3), "b": w.value(3), "c": w.value(3)})))
		before := edit.Tree()
		for range 10 {
			q := w.query()
			q.at = q.at[:min(len(q.at), 1+seed%3)]
			was := q.Result(before)
			for range 20 {
				p, edit := w.path(1), before.Edit()
				if edit.Remove(p) != nil {
					continue
				}
				after := edit.Tree()
				is := was.Next(before, after)
				certain, possible := Internals.SeesRemoval(was, Internals.NewRemoval(p, before, after))
				certainLater, possibleLater := Internals.SeesRemoval(is, Internals.NewRemoval(p, before, after))
				switch equal := is.Equal(was); {
				case !equal && !possible && !possibleLater:
					t.Fatalf("seed %d: %v misses the removal of %v", seed, q, p)
				case !equal:
					changed++
				case (certain || certainLater) && was.full == nil && q.shape.plain():
					t.Fatalf("seed %d: %v sees the removal of %v, which leaves its result equal", seed, q, p)
				case !possible && p.HasPrefix(q.at):
					unseen++
				}
			}
		}
	}
	if changed < 100 || unseen < 100 {
		t.Errorf("only %d removals changed a result, and %d below its path were not seen", changed, unseen)
	}
}
