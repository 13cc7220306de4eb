package history

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Any reports whether match accepts one of the changes that [Session.Backward] would yield, or one just
// beside them. It rebuilds no trees, so it is much faster. A change may lack its writes.
func (s *Session) Any(ctx context.Context, after, revision uint64, scope Scope, match func(fsm.Change) bool) (bool, error) {
	d := s.newDraft(scope)
	defer d.Close()
	within := func(w tree.Write) bool { return d.scope.overlaps(w.Path) }
	for w := window(0); revision > after; {
		if _, recent, _ := s.Applied.Since(revision - 1); len(recent) > 0 {
			for change := range applied.ChangesUpTo(recent[:1], revision) {
				if change.Revision > after && slices.ContainsFunc(change.Writes, within) && match(change) {
					return true, nil
				}
			}
			revision = recent[0].Before.Revision()
			continue
		}
		p, err := d.read(ctx, revision, revision-w.next(revision-after), revision)
		if err != nil {
			return false, err
		}
		for _, change := range p.changes {
			if change.isOutline() {
				return false, change.impassable()
			}
			if described, _, err := change.describe(); err != nil || match(described) {
				return err == nil, err
			}
		}
		revision = p.after
	}
	return false, nil
}

// VisitRecent calls visit with the changes from after+1 to revision that write within scope, until that returns false. It
// reads only memory and never waits. If the changes there do not reach back to after, it visits none and reports false.
func (r *Reader) VisitRecent(after, revision uint64, scope Scope, visit func(*fsm.Change) bool) (known bool) {
	if after < r.Applied.OldestTree().Revision() { // Since would suspend the release of changes
		return false
	}
	_, recent, known := r.Applied.Since(after)
	scope = scope.normal()
	within := func(w tree.Write) bool { return scope.overlaps(w.Path) }
	for _, segment := range recent {
		for change := range segment.Changes() {
			if change.Revision > revision || change.Revision > after && slices.ContainsFunc(change.Writes, within) && !visit(change) {
				return true
			}
		}
	}
	return known
}
