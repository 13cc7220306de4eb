package applied

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

// Limits of the recent changes in memory. They serve the watches that keep up, and package history
// serves the others. HistoryBytes counts retained memory, not encoded size, because a small command can
// write or remove much more than its own size.
const (
	historyChanges = 8192
	HistoryBytes   = shares.MaxRecentChanges
	// changeBytes estimates how much of the previous tree any change retains: the path to the
	// changed item.
	changeBytes = 1 << 10
	// bulkItems is the number of written items from which that is measured instead. Scattered over a
	// large map, they leave the two trees with no page in common.
	bulkItems = 32
	// segmentChanges is the number of changes between two retained trees; the trees in between are
	// rebuilt by replay. Retaining more would be costly, because scattered writes leave even
	// neighboring trees with few shared pages, and the garbage collector scans them all.
	segmentChanges = 1024
	// segmentShare limits a segment's memory to 1/segmentShare of the history's limit.
	segmentShare = 16
	// segmentsRecent is how many of the newest segments stay unmerged, one per applied batch, so
	// that an up-to-date watcher replays only new changes. Fewer stay if they hold segmentChanges.
	segmentsRecent = 64
)

// history is a bounded buffer of the most recent changes.
type history struct {
	segments []Segment // oldest first
	tree     *tree.Tree
	// released stands for the segments before those, which only the store on disk has; see release.go.
	released []extent
	// changes and bytes include released, so that releasing does not move the oldest revision.
	changes, bytes int
	// merged is the number of old, merged segments at the start of segments.
	merged int
	// maxBytes replaces HistoryBytes on a node with little memory.
	maxBytes int
	// barrier is the revision after the last restore of a backup or unrecorded entry. No watch can
	// replay the changes that lead to it. lost is the last barrier whose changes cannot be undone either.
	barrier, lost uint64
}

func (h *history) limit() int { return cmp.Or(h.maxBytes, HistoryBytes) }

// Segment is a run of consecutive changes, with the trees before and after them. A large revert may skip revisions.
type Segment struct {
	Before, After *tree.Tree
	// batches has the changes of each published state, so that a merge copies no change. None is empty.
	batches        [][]fsm.Change
	changes, bytes int
}

// Len returns the number of changes, which is at least 1.
func (s Segment) Len() int { return s.changes }

// Changes returns an iterator over the changes in order. The caller must not modify them.
func (s Segment) Changes() iter.Seq[*fsm.Change] {
	return func(yield func(*fsm.Change) bool) {
		for _, batch := range s.batches {
			for i := range batch {
				if !yield(&batch[i]) {
					return
				}
			}
		}
	}
}

// Last returns the change that leads to s.After. It is the last pointer that Changes yields.
func (s Segment) Last() *fsm.Change {
	batch := s.batches[len(s.batches)-1]
	return &batch[len(batch)-1]
}

// HasOpaque reports whether one of the changes is opaque.
func (s Segment) HasOpaque() bool {
	for change := range s.Changes() {
		if change.Opaque {
			return true
		}
	}
	return false
}

// Bytes estimates the memory that the segment retains.
func (s Segment) Bytes() int { return s.bytes }

// replayable returns the changes of a state, or nil if they are incomplete or include a restore.
func replayable(state fsm.State) []fsm.Change {
	if state.Undo == nil || slices.ContainsFunc(state.Undo, isRestore) || slices.ContainsFunc(state.Undo, fsm.Change.Incomplete) {
		return state.Changes
	}
	return state.Undo
}

func isRestore(change fsm.Change) bool { return change.Reasons.Has(fsm.ReasonRestore) }

// memoryOf estimates the memory that the changes of a state retain, together with the tree before them.
func memoryOf(before *tree.Tree, state fsm.State) (bytes int) {
	bulk := false
	for _, change := range replayable(state) {
		size := change.Bytes()
		bytes, bulk = bytes+changeBytes+size, bulk || size > changeBytes && isBulk(change)
	}
	if bulk && before != nil {
		bytes = max(bytes, int(min(tree.Internals.MemoryNotIn(before, state.Tree), 1<<30)))
	}
	return bytes
}

func isBulk(change fsm.Change) bool {
	items := 0
	for _, write := range change.Writes {
		items += write.Value.Size().Items
	}
	return items >= bulkItems
}

// add records a new state, whose changes retain the given bytes. If those changes do not lead from
// the previous tree to the new one, the history is cleared.
func (h *history) add(state fsm.State, bytes int) {
	changes := replayable(state)
	maySkip := state.Undo != nil && changes != nil
	switch {
	case h.tree == nil || !maySkip && h.tree.Revision()+uint64(len(changes)) != state.Tree.Revision():
		*h = history{maxBytes: h.maxBytes, barrier: h.barrier, lost: h.lost}
		if slices.ContainsFunc(state.Undo, isRestore) {
			h.barrier = state.Tree.Revision()
		} else if state.Undo == nil && state.Bytes > 0 { // the state comes from entries, not from a snapshot
			h.barrier, h.lost = state.Tree.Revision(), state.Tree.Revision()
		}
	case len(changes) > 0:
		h.segments = append(h.segments, Segment{h.tree, state.Tree, [][]fsm.Change{changes}, len(changes), bytes})
		h.changes += len(changes)
		h.bytes, h.tree = h.bytes+bytes, state.Tree
		for h.shouldMerge() {
			h.merge()
		}
		h.shrink()
	case state.Preparation != nil && h.bytes > 2*h.limit() && h.segments[len(h.segments)-1].HasOpaque():
		// The budget has no room for what one large revert has replaced beside what the next one builds.
		h.segments, h.released, h.changes, h.bytes, h.merged = nil, nil, 0, 0, 0
	}
	h.tree = state.Tree
}

// shouldMerge reports whether enough recent segments would remain after merging the oldest one.
func (h *history) shouldMerge() bool {
	others := h.segments[h.merged+1:]
	return len(others) >= segmentsRecent || len(others) > 0 && h.tree.Revision()-others[0].Before.Revision() >= segmentChanges
}

// merge appends the oldest recent segment to its predecessor, unless that is full.
func (h *history) merge() {
	i := h.merged
	if i == 0 || h.full(h.sizeOfMerged(i-1)) {
		h.merged++
		return
	}
	before, old := &h.segments[i-1], h.segments[i]
	before.batches = append(before.batches, old.batches...) // safe: readers hold shorter slices
	before.After, before.changes, before.bytes = old.After, before.changes+old.changes, before.bytes+old.bytes
	h.segments = slices.Delete(h.segments, i, i+1)
}

// full reports whether a segment of the given size takes no more changes.
func (h *history) full(changes, bytes int) bool {
	return changes >= segmentChanges || bytes >= h.limit()/segmentShare
}

// shrink drops the oldest segments, as long as the remainder still reaches one of the limits. A very large
// segment is dropped as soon as there is a newer one.
func (h *history) shrink() {
	for len(h.released) > 0 {
		changes, bytes := h.released[0].changes, h.released[0].bytes
		if len(h.released) == 1 && h.merged > 0 && !h.full(changes, bytes) {
			changes, bytes = h.sizeOfMerged(0)
		}
		if h.needs(changes, bytes) {
			return
		}
		h.dropReleased()
	}
	surplus := 0
	for _, s := range h.segments[:len(h.segments)-1] {
		if h.needs(s.changes, s.bytes) {
			break
		}
		h.changes, h.bytes = h.changes-s.changes, h.bytes-s.bytes
		surplus++
	}
	h.dropSegments(surplus)
}

// needs reports whether the oldest segment, which has the given size, must stay.
func (h *history) needs(changes, bytes int) bool {
	return h.changes-changes < historyChanges && h.bytes-bytes < h.limit() && h.bytes <= 2*h.limit()
}

// dropSegments removes the n oldest segments.
func (h *history) dropSegments(n int) {
	h.segments, h.merged = slices.Delete(h.segments, 0, n), max(h.merged-n, 0)
}

// since returns segments that contain all changes after revision, and possibly earlier ones. It
// returns no segments for the current revision, and false if the history lacks some changes.
func (h *history) since(revision uint64) ([]Segment, bool) {
	if revision == h.tree.Revision() {
		return nil, true
	}
	first := sort.Search(len(h.segments), func(i int) bool { return h.segments[i].Before.Revision() > revision }) - 1
	if first < 0 || revision > h.tree.Revision() {
		return nil, false
	}
	return slices.Clone(h.segments[first:]), true
}

// oldest returns the tree of the oldest revision that since accepts.
func (h *history) oldest() *tree.Tree {
	if len(h.segments) > 0 {
		return h.segments[0].Before
	}
	return h.tree
}

// ChangesUpTo returns an iterator over the changes up to and including revision.
func ChangesUpTo(segments []Segment, revision uint64) iter.Seq[fsm.Change] {
	return func(yield func(fsm.Change) bool) {
		for _, s := range segments {
			for change := range s.Changes() {
				if change.Revision > revision || !yield(*change) {
					return
				}
			}
		}
	}
}
