package cluster

import (
	"cmp"
	"slices"
	"sort"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// The bounds of what a node remembers of its changes, for watches that miss none
// and for those that go on from a revision. That of bytes is one of memory: a command
// of few bytes can write and remove far more than it has.
const (
	historyChanges = 8192
	historyBytes   = 32 << 20
	// changeBytes is what any change holds of a tree from before it: what leads to
	// the item that it has changed.
	changeBytes = 1 << 10
	// segmentChanges is after how many changes another tree is kept: what is between two of them
	// has to be made again. Trees that are near each other share few pages when the writes are
	// spread, and the collector reads the pages of all.
	segmentChanges = 1024
	// segmentShare is the same by memory, as a divisor of the history's limit.
	segmentShare = 16
	// segmentsRecent is how many of the last segments are what was applied at once, unless
	// fewer have segmentChanges: a reader that is up to date has nothing else to make again.
	segmentsRecent = 64
)

// history is the ring of the last changes.
type history struct {
	segments []segment // the oldest first
	tree     *tree.Tree
	changes  int
	bytes    int
	// merged is how many of the segments are not recent.
	merged int
	// maxBytes replaces historyBytes on a node with little memory.
	maxBytes int
}

func (h *history) limit() int { return cmp.Or(h.maxBytes, historyBytes) }

// segment is a tree and changes that were made on it, one after the other.
type segment struct {
	before  *tree.Tree
	changes []fsm.Change
	bytes   int
}

// memoryOf returns about how much memory is held by remembering the changes.
func memoryOf(changes []fsm.Change) int {
	bytes := 0
	for _, change := range changes {
		bytes += changeBytes + change.Bytes()
	}
	return bytes
}

// add notes a new state, whose changes hold so much memory. Where it does not follow
// from the one before by changes that are known, nothing before it is remembered.
func (h *history) add(state fsm.State, bytes int) {
	switch {
	case h.tree == nil || h.tree.Revision()+uint64(len(state.Changes)) != state.Tree.Revision():
		*h = history{maxBytes: h.maxBytes}
	case len(state.Changes) > 0:
		h.segments = append(h.segments, segment{h.tree, state.Changes, bytes})
		h.changes += len(state.Changes)
		h.bytes += bytes
		for h.crowded() {
			h.merge()
		}
		h.shrink()
	}
	h.tree = state.Tree
}

// crowded reports whether there are enough recent segments without the oldest of them.
func (h *history) crowded() bool {
	others, changes := h.segments[h.merged+1:], 0
	for _, s := range others {
		changes += len(s.changes)
	}
	return len(others) >= segmentsRecent || changes >= segmentChanges
}

// merge adds the oldest recent segment to the one before, if that has room.
func (h *history) merge() {
	place := h.merged
	if place == 0 || h.full(h.segments[place-1]) {
		h.merged++
		return
	}
	before, old := &h.segments[place-1], h.segments[place]
	before.changes = append(before.changes, old.changes...) // readers have shorter slices of it
	before.bytes += old.bytes
	h.segments = slices.Delete(h.segments, place, place+1)
}

func (h *history) full(s segment) bool {
	return len(s.changes) >= segmentChanges || s.bytes >= h.limit()/segmentShare
}

// shrink drops the segments without which there is as much as the bounds say.
func (h *history) shrink() {
	surplus := 0
	for _, s := range h.segments {
		changes, bytes := h.changes-len(s.changes), h.bytes-s.bytes
		if changes < historyChanges && bytes < h.limit() {
			break
		}
		h.changes, h.bytes = changes, bytes
		surplus++
	}
	h.segments, h.merged = slices.Delete(h.segments, 0, surplus), max(h.merged-surplus, 0)
}

// since returns segments that have all changes after a revision, and perhaps some
// before; it is false when some are not remembered. There is none for the present
// revision.
func (h *history) since(revision uint64) ([]segment, bool) {
	if revision == h.tree.Revision() {
		return nil, true
	}
	first := sort.Search(len(h.segments), func(i int) bool { return h.segments[i].before.Revision() > revision }) - 1
	if first < 0 || revision > h.tree.Revision() {
		return nil, false
	}
	return slices.Clone(h.segments[first:]), true
}

// begin returns the earliest revision that since knows.
func (h *history) begin() uint64 {
	switch {
	case len(h.segments) > 0:
		return h.segments[0].before.Revision()
	case h.tree != nil:
		return h.tree.Revision()
	}
	return 0
}
