package applied

import (
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/fsm"
)

// Decoded changes take several times the memory of the items that they wrote. The store of package history
// therefore releases the recent changes that it has recorded, unless a reader is likely to need them.
// A released change still counts as recent: the store serves it for as long as it would have stayed in memory.

const (
	// youngBytes is how much of the newest changes is never released.
	youngBytes = 2 << 20
	// wantedFor is how long nothing is released after a reader has asked for an older change. It exceeds
	// the usual interval of a consumer that polls, and of the pages of a listing.
	wantedFor = time.Minute
)

// extent is the size of a released segment, and the revision before it.
type extent struct {
	after          uint64
	changes, bytes int
}

// Window describes the recent changes.
type Window struct {
	// The recent changes begin after revision Oldest. Those up to revision Released have left memory.
	Oldest, Released uint64
	// Bytes estimates the memory that all of them would retain.
	Bytes int
}

// Window returns the current extent of the recent changes.
func (p *Publisher) Window() Window {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.history.window()
}

// ReleaseChanges frees the changes up to revision that are neither young, held nor wanted. The caller must
// serve them until they have left the [Window], or else call ForgetReleased.
func (p *Publisher) ReleaseChanges(revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.mu.wanted) < wantedFor {
		return
	}
	p.pruneHolds()
	for _, hold := range p.mu.holds {
		revision = min(revision, hold.revision)
	}
	p.mu.history.release(revision)
}

// ForgetReleased reports that the released changes up to revision are lost, so that the Window begins after them.
func (p *Publisher) ForgetReleased(revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for h := &p.mu.history; len(h.released) > 0 && h.released[0].after < revision; {
		h.dropReleased()
	}
}

// Hold keeps the changes after a revision from being released, until each of its owners has called End. It does
// not extend the limits of the recent changes. Its methods do not block.
type Hold struct {
	revision uint64
	owners   atomic.Int64
}

// Hold returns a hold on the changes after revision, which has one owner.
func (p *Publisher) Hold(revision uint64) *Hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.holdLocked(revision)
}

// Follow is like Since for a reader that holds the changes that it needs. It also returns a hold on those after state.
func (p *Publisher) Follow(revision uint64) (state fsm.State, segments []Segment, known bool, next *Hold) {
	p.mu.Lock()
	defer p.mu.Unlock()
	segments, known = p.mu.history.since(revision)
	return p.State(), segments, known, p.holdLocked(p.Tree().Revision())
}

func (p *Publisher) holdLocked(revision uint64) *Hold {
	if len(p.mu.holds) == cap(p.mu.holds) {
		p.pruneHolds()
		p.mu.holds = slices.Grow(p.mu.holds, len(p.mu.holds)) // so that pruning takes constant time for each hold
	}
	hold := &Hold{revision: revision}
	p.mu.holds = append(p.mu.holds, hold.Share())
	return hold
}

// pruneHolds removes the holds that have ended, and those whose owners must read from the store anyway.
func (p *Publisher) pruneHolds() {
	oldest := p.mu.history.window().Oldest
	p.mu.holds = slices.DeleteFunc(p.mu.holds, func(h *Hold) bool { return h.owners.Load() == 0 || h.revision < oldest })
}

// Revision returns the revision after which the changes are held.
func (h *Hold) Revision() uint64 { return h.revision }

// Share adds an owner, and returns h. Only an owner may call it.
func (h *Hold) Share() *Hold {
	h.owners.Add(1)
	return h
}

// End removes an owner. It accepts nil.
func (h *Hold) End() {
	if h != nil {
		h.owners.Add(-1)
	}
}

// isOld reports whether the first of the newest segments is not young.
func isOld(segments []Segment) bool { return firstYoung(segments) > 0 }

// firstYoung returns the position from which the newest segments fit in youngBytes. The last one is always young.
func firstYoung(segments []Segment) int {
	bytes := 0
	for i, s := range slices.Backward(segments) {
		if bytes += s.bytes; bytes > youngBytes {
			return min(i+1, len(segments)-1)
		}
	}
	return 0
}

func (h *history) window() Window {
	w := Window{Oldest: h.oldest().Revision(), Released: h.oldest().Revision(), Bytes: h.bytes}
	if len(h.released) > 0 {
		w.Oldest = h.released[0].after
	}
	return w
}

// release replaces the old segments up to revision by their extents, which it merges as segments are merged.
func (h *history) release(revision uint64) {
	count := 0
	for _, s := range h.segments[:firstYoung(h.segments)] {
		if s.After.Revision() > revision {
			break
		}
		if h.unfinished() == nil {
			h.released = append(h.released, extent{after: s.Before.Revision()})
		}
		last := &h.released[len(h.released)-1]
		last.changes, last.bytes = last.changes+s.changes, last.bytes+s.bytes
		count++
	}
	h.dropSegments(count)
}

// unfinished returns the last released extent if it is not full, and otherwise nil.
func (h *history) unfinished() *extent {
	if n := len(h.released); n > 0 && !h.full(h.released[n-1].changes, h.released[n-1].bytes) {
		return &h.released[n-1]
	}
	return nil
}

// sizeOfMerged returns the size of the merged segment at position i, including a part that has been released.
func (h *history) sizeOfMerged(i int) (changes, bytes int) {
	changes, bytes = h.segments[i].changes, h.segments[i].bytes
	if part := h.unfinished(); i == 0 && part != nil {
		return changes + part.changes, bytes + part.bytes
	}
	return changes, bytes
}

// dropReleased removes the oldest released extent.
func (h *history) dropReleased() {
	h.changes, h.bytes = h.changes-h.released[0].changes, h.bytes-h.released[0].bytes
	h.released = slices.Delete(h.released, 0, 1)
}
