package history

import (
	"context"
	"iter"
	"slices"
	"sort"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Change is a change within a draft's scope.
type Change struct {
	fsm.Change
	// After is the whole tree after the change, or nil if that is not in memory.
	After *tree.Tree
	// Leap reports that the change has modified the scope, but has no writes to redo. Use [Draft.LeapTo].
	Leap bool
}

// nearestBytes limits the recent changes that a slow consumer keeps alive, beyond one segment.
const nearestBytes = 1 << 20

// nearest returns the first few segments.
func nearest(segments []applied.Segment) []applied.Segment {
	for i, bytes := 1, 0; i < len(segments); i++ {
		if bytes += segments[i].Bytes(); bytes > nearestBytes {
			return slices.Clone(segments[:i])
		}
	}
	return segments
}

// UnchangedUntil returns the latest revision, from the given one on, whose tree is in memory and proves that the
// items within scope have not changed since. A reader can start there.
func (r *Reader) UnchangedUntil(revision uint64, scope Scope) uint64 {
	_, recent, _ := r.Applied.Since(max(revision, r.Applied.OldestTree().Revision()))
	scope = scope.normal()
	if n := sort.Search(len(recent), func(i int) bool { return !scope.unchanged(recent[i].Before, revision) }); n > 0 {
		return max(revision, recent[n-1].Before.Revision())
	}
	return revision
}

// Changes returns an iterator over the changes from after+1 to upTo, where after is the revision that
// was given to Rewind. It may omit what is outside the scope. It does not modify the draft's tree.
func (d *Draft) Changes(ctx context.Context, after, upTo uint64) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		recent := d.recent
		d.recent = nil
		defer d.page.Shrink(0)
		for more := true; more && after < upTo; recent = nil {
			if recent == nil {
				_, recent, _ = d.session.Applied.Since(after)
				recent = nearest(recent)
			}
			if len(recent) > 0 {
				d.page.Shrink(0)
				after, more = d.recentChanges(recent, after, upTo, yield)
			} else {
				after, more = d.storedChanges(ctx, after, upTo, yield)
			}
		}
	}
}

// recentChanges yields the changes of segments from after+1 to upTo. It returns the revision that it has
// reached, and whether to continue.
func (d *Draft) recentChanges(segments []applied.Segment, after, upTo uint64, yield func(Change, error) bool) (reached uint64, more bool) {
	for _, segment := range segments {
		if reached = segment.After.Revision(); d.canSkip(segment) {
			continue
		}
		for change := range segment.Changes() {
			next := Change{Change: *change}
			if change == segment.Last() {
				next.After = segment.After
			}
			if change.Revision > upTo || change.Revision > after && !yield(next, nil) {
				return 0, false
			}
		}
	}
	return reached, reached > after
}

// canSkip reports whether the revisions of the items within the scope prove that a segment has not changed them, if
// that saves time. An opaque change may have built its items earlier.
func (d *Draft) canSkip(segment applied.Segment) bool {
	return segment.Len() > len(d.scope) && d.scope.unchanged(segment.After, segment.Before.Revision()) && !segment.HasOpaque()
}

// modifiedBy reports whether a change of a page may have modified an item within the scope.
func (d *Draft) modifiedBy(change storedChange) bool {
	writes, _, _ := change.split(nil)
	return slices.ContainsFunc(writes, func(w tree.EncodedWrite) bool { return slices.ContainsFunc(d.scope, w.Modifies) })
}

// LeapTo moves the draft to a later revision by undoing the changes after that. It costs as much as
// [Session.Rewind]. The previous tree stays reserved, as it does after a write.
func (d *Draft) LeapTo(ctx context.Context, revision uint64) error {
	later, err := d.session.Rewind(ctx, revision, d.scope, nil)
	if err != nil {
		return err
	}
	d.edit, d.base, d.origin, d.estimate = later.edit, later.base, later.origin, d.estimate+later.estimate
	d.memory.bytes, later.memory.bytes = d.memory.bytes+later.memory.bytes, 0
	later.Close()
	return nil
}

// storedChanges is like recentChanges for one stored segment.
func (d *Draft) storedChanges(ctx context.Context, after, upTo uint64, yield func(Change, error) bool) (reached uint64, more bool) {
	p, err := d.read(ctx, after+1, after, upTo)
	decoded := d.session.NewReservation()
	defer decoded.Shrink(0)
	for i := 0; i < len(p.changes) && err == nil; i++ {
		var change Change
		bytes := p.changes[i].decodedMemory()
		decoded.Shrink(bytes)
		if err = decoded.Grow(ctx, bytes); err == nil {
			change.Change, err = p.changes[i].decode()
		}
		change.Leap = change.Opaque && d.modifiedBy(p.changes[i])
		if err == nil && !yield(change, nil) {
			return 0, false
		}
	}
	if err != nil {
		yield(Change{}, err)
	}
	return p.last, err == nil
}
