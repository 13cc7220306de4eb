package applied

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// historyFixture feeds a history with consecutive states.
type historyFixture struct {
	*testing.T
	history history
	state   fsm.State
}

func newHistoryFixture(t *testing.T) *historyFixture {
	w := &historyFixture{T: t, state: fsm.State{Settings: tree.New(), Tree: tree.New()}}
	w.history.add(w.state, 0)
	return w
}

// batch adds a state with the given number of changes and total retained bytes.
func (w *historyFixture) batch(changes, bytes int) {
	w.write(changes)
	w.history.add(w.state, bytes)
}

// batches calls batch states times.
func (w *historyFixture) batches(states, changes, bytes int) {
	for range states {
		w.batch(changes, bytes)
	}
}

// restore adds a state whose changes are unknown, as after a snapshot install.
func (w *historyFixture) restore(changes int) {
	w.write(changes)
	w.state.Changes = nil
	w.history.add(w.state, 0)
}

// write advances the state by the given number of changes.
func (w *historyFixture) write(changes int) {
	edit := w.state.Tree.Edit()
	w.state.Changes = nil
	for range changes {
		if err := edit.Set(tree.Path{"n"}, tree.IntValue(int64(edit.Revision()))); err != nil {
			w.Fatal(err)
		}
		edit.Commit()
		w.state.Changes = append(w.state.Changes, fsm.Change{Revision: edit.Revision()})
	}
	w.state.Tree = edit.Tree()
}

// oldest returns the oldest revision from which the history can resume.
func (w *historyFixture) oldest() uint64 {
	for revision := uint64(0); ; revision++ {
		if _, known := w.history.since(revision); known {
			if reported := w.history.oldest().Revision(); reported != revision {
				w.Errorf("begins at revision %d, but reports %d", revision, reported)
			}
			return revision
		}
	}
}

// TestHistoryRetentionLimits checks that the history retains the last 8,192 changes or 32
// MiB, whichever is less, and little more.
func TestHistoryRetentionLimits(t *testing.T) {
	for name, c := range map[string]struct {
		write func(w *historyFixture)
		// Bounds on the oldest retained revision.
		least, most uint64
	}{
		"nothing":                  {func(w *historyFixture) {}, 0, 0},
		"all that there was":       {func(w *historyFixture) { w.batches(historyChanges, 1, 1) }, 0, 0},
		"one change too many":      {func(w *historyFixture) { w.batches(historyChanges+1, 1, 1) }, 0, 1},
		"many changes too many":    {func(w *historyFixture) { w.batches(3*historyChanges, 1, 1) }, 2*historyChanges - 2*segmentChanges, 2 * historyChanges},
		"batches too many":         {func(w *historyFixture) { w.batches(30, 1000, 1) }, 20_000, 30_000 - historyChanges},
		"a batch beyond all":       {func(w *historyFixture) { w.batch(10, 1); w.batch(2*historyChanges, 1) }, 0, 10},
		"and one after it":         {func(w *historyFixture) { w.batch(2*historyChanges, 1); w.batch(1, 1) }, 0, 2 * historyChanges},
		"all the bytes":            {func(w *historyFixture) { w.batches(32, 1, 1<<20) }, 0, 0},
		"a few bytes too many":     {func(w *historyFixture) { w.batches(33, 1, 1<<20) }, 1, 1},
		"many bytes too many":      {func(w *historyFixture) { w.batches(100, 1, 1<<20) }, 68, 68},
		"a batch of too many":      {func(w *historyFixture) { w.batch(3, 1); w.batch(3, 2*HistoryBytes) }, 0, 3},
		"nothing before a restore": {func(w *historyFixture) { w.batches(5, 1, 1); w.restore(3) }, 8, 8},
		"what comes after one":     {func(w *historyFixture) { w.batches(5, 1, 1); w.restore(3); w.batches(5, 1, 1) }, 8, 8},
		"restored, the same state": {func(w *historyFixture) { w.batches(5, 1, 1); w.restore(0); w.batches(5, 1, 1) }, 0, 0},
		"what changes nothing":     {func(w *historyFixture) { w.batches(5, 1, 1); w.batches(1000, 0, 1<<20) }, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newHistoryFixture(t)
			c.write(w)
			if oldest := w.oldest(); oldest < c.least || oldest > c.most {
				t.Errorf("at revision %d it remembers what came after %d, want from %d to %d", w.state.Tree.Revision(), oldest, c.least, c.most)
			}
		})
	}
}

// TestHistoryGivesEachChangeOnce resumes from every retained revision, and checks that other
// revisions are rejected.
func TestHistoryGivesEachChangeOnce(t *testing.T) {
	w := newHistoryFixture(t)
	w.restore(3)
	for i := range 100 {
		w.batch(i%20, i<<10)
	}
	last := w.state.Tree.Revision()
	for revision := range last + 3 {
		segments, known := w.history.since(revision)
		if want := revision >= 3 && revision <= last; known != want {
			t.Errorf("since %d of %d: %v", revision, last, known)
		}
		var changes []uint64
		for change := range ChangesUpTo(segments, last) {
			if change.Revision > revision {
				changes = append(changes, change.Revision)
			}
		}
		if known && fmt.Sprint(changes) != fmt.Sprint(from(revision+1, last)) {
			t.Errorf("since %d of %d: %v", revision, last, changes)
		}
	}
}

func from(first, last uint64) (all []uint64) {
	for revision := first; revision <= last; revision++ {
		all = append(all, revision)
	}
	return all
}

// TestHistorySegmentsAreImmutableOnceRead checks that later additions do not modify returned segments.
func TestHistorySegmentsAreImmutableOnceRead(t *testing.T) {
	w := newHistoryFixture(t)
	w.batches(300, 1, 1)
	segments, _ := w.history.since(0)
	w.batches(3*historyChanges, 1, 1)
	want := uint64(1)
	for _, s := range segments {
		if s.Before.Revision() != want-1 {
			t.Errorf("a tree of revision %d precedes change %d", s.Before.Revision(), want)
		}
		for change := range s.Changes() {
			if change.Revision != want {
				t.Fatalf("change %d is %d", want, change.Revision)
			}
			want++
		}
	}
	if want != 301 {
		t.Errorf("there are changes up to %d", want-1)
	}
}

// TestWatcherReplayIsBounded checks that an up-to-date watcher replays only the latest batch, and
// one that resumes from an old revision at most one extra segment.
func TestWatcherReplayIsBounded(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 3))
	var h history
	revision, most := uint64(0), 0
	edit := tree.New().Edit()
	h.add(fsm.State{Settings: tree.New(), Tree: edit.Tree()}, 0)
	for range 3000 {
		batch := 1 + random.IntN(8)
		most = max(most, batch)
		changes := make([]fsm.Change, batch)
		for i := range changes {
			if err := edit.Set(tree.Path{"n"}, tree.IntValue(random.Int64())); err != nil {
				t.Fatal(err)
			}
			edit.Commit()
			revision++
			changes[i].Revision = revision
		}
		before := h.tree.Revision()
		h.add(fsm.State{Settings: tree.New(), Tree: edit.Tree(), Changes: changes}, batch*changeBytes)
		segments, _ := h.since(before)
		if len(segments) != 1 || segments[0].Len() != batch {
			t.Fatalf("after revision %d: %d segments", before, len(segments))
		}
		since := before - min(before, random.Uint64N(historyChanges-segmentChanges-8))
		segments, known := h.since(since)
		if !known {
			t.Fatalf("revision %d is forgotten at %d", since, revision)
		}
		if again := since - segments[0].Before.Revision(); again >= uint64(segmentChanges+most) {
			t.Fatalf("at %d, %d changes up to %d are to be made again", revision, again, since)
		}
		next := segments[0].Before.Revision() + 1
		for change := range ChangesUpTo(segments, revision) {
			if change.Revision != next {
				t.Fatalf("change %d comes in the place of %d", change.Revision, next)
			}
			next++
		}
		if next != revision+1 || h.changes > historyChanges+segmentChanges+most {
			t.Fatalf("changes up to %d of %d; %d are remembered", next-1, revision, h.changes)
		}
	}
}

// TestHistoryOfLargeBatchesKeepsFewTrees matters because the garbage collector scans every tree.
func TestHistoryOfLargeBatchesKeepsFewTrees(t *testing.T) {
	const batch = 256
	w := newHistoryFixture(t)
	w.batches(100, batch, batch*changeBytes)
	if kept, most := len(w.history.segments), historyChanges/segmentChanges+segmentChanges/batch; kept > most {
		t.Errorf("%d trees are kept, want %d at most", kept, most)
	}
}

func TestMergeCopiesNoChange(t *testing.T) {
	const batch = 32
	var h history
	edit, published := tree.New().Edit(), make(map[*fsm.Change]bool)
	h.add(fsm.State{Tree: edit.Tree()}, 0)
	for value := int64(0); h.merged <= 2; {
		changes := make([]fsm.Change, batch)
		for i := range changes {
			value++
			err := edit.Set(tree.Path{"n"}, tree.IntValue(value))
			if err != nil {
				t.Fatal(err)
			}
			changes[i].Revision, _ = edit.Commit()
			published[&changes[i]] = true
		}
		h.add(fsm.State{Tree: edit.Tree(), Changes: changes}, batch*changeBytes)
	}
	for _, s := range h.segments {
		count := 0
		for change := range s.Changes() {
			if published[change] {
				count++
			}
		}
		if count != s.Len() || s.Last().Revision != s.After.Revision() {
			t.Errorf("the segment up to revision %d shares %d of %d changes, and its last is %d", s.After.Revision(), count, s.Len(), s.Last().Revision)
		}
	}
}
