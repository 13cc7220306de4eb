package tree

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// TestDiffAndOutlineCoverWhatAChangeModifies checks each way in which a reader may skip a large change.
func TestDiffAndOutlineCoverWhatAChangeModifies(t *testing.T) {
	paths := append(slices.Clone(narrowingPaths), nil, Path{"untouched"})
	for seed := range uint64(tier.Pick(12, 60)) {
		changes, _ := randomPast(t, seed)
		for _, change := range changes {
			edit := change.before.Edit()
			Internals.KeepJournal(edit)
			mark := edit.Mark()
			for _, encoded := range change.writes {
				write, _ := encoded.Decode(change.revision)
				Internals.Redo(edit, write)
			}
			after, writes := edit.Tree(), Internals.Journal(edit)
			Internals.JournalDiff(edit, mark)
			diff := Internals.Journal(edit)[0]
			encoded, _ := Internals.AppendWrite(nil, diff, math.MaxInt)
			outlines := [][]Write{Internals.Outline(writes, 1000), Internals.Outline(writes, 40), Internals.Outline([]Write{diff}, 1000)}
			for _, p := range paths {
				what := fmt.Sprint("seed ", seed, ", revision ", change.revision)
				redone := Internals.Extract(change.before, change.revision-1, p).Edit()
				narrowed, affects := diff.Narrow(p)
				if affects {
					Internals.Redo(redone, narrowed)
				}
				wantSameItem(t, what, redone.Tree(), after, p)

				var matcher Matcher[bool]
				matcher.Add(Subtree(p).Result(change.before), true)
				concerned := false
				matcher.Concerned(diff, func(bool) { concerned = true })
				stored, err := EncodedWrite(encoded).AppendNarrowed(nil, p)
				must(t, err)
				verdicts := []bool{affects, concerned, EncodedWrite(stored).Modifies(p)}
				if p.Equal(Path{"untouched"}) && slices.Contains(verdicts, true) {
					t.Fatalf("%s concerns %v: %v", what, p, verdicts)
				}
				for _, outline := range outlines {
					verdicts = append(verdicts, slices.ContainsFunc(outline, func(w Write) bool { return w.Path.HasPrefix(p) || p.HasPrefix(w.Path) }))
				}
				if slices.Contains(verdicts, false) {
					wantSameItem(t, fmt.Sprint(what, verdicts), change.before, after, p)
				}
			}
		}
	}
}

func TestJournalAtItsLimitKeepsSmallWrites(t *testing.T) {
	const limit = 1 << 20
	edit := New().Edit()
	Internals.KeepJournal(edit)
	Internals.LimitJournal(edit, limit)
	Internals.OmitLargeWrites(edit, true)
	for i := range 500 {
		must(t, edit.Set(Path{"large"}, BytesValue(make([]byte, 20_000+i))))
		must(t, edit.Set(Path{"small"}, IntValue(int64(i))))
	}
	journal := Internals.Journal(edit)
	if len(journal) != 1000 || journal[0].Omitted() || !journal[998].Omitted() || journal[999].Omitted() || Internals.JournalBytes(edit) > limit*3/2 {
		t.Errorf("the journal has %d writes and %d bytes", len(journal), Internals.JournalBytes(edit))
	}
}
