package tree

import (
	"iter"
	"slices"
)

// matchesInOrder is like items for a pattern without sort fields, but begins at the cursor and follows s.backwards.
// It may also yield the cursor's own item and its ancestors. Only a pattern without ** can run backwards.
func (s *selection) matchesInOrder(e *evaluation, r *record) iter.Seq2[Path, *record] {
	if s.after == nil && !s.backwards {
		return s.items(e, r)
	}
	return func(yield func(Path, *record) bool) {
		m := patternSeeker{patternWalker{e, s.match, yield}, s.backwards}
		m.from(r, s.match.start(), nil, s.last.path)
	}
}

// patternSeeker is a patternWalker that skips the items before a cursor.
type patternSeeker struct {
	patternWalker
	backwards bool
}

// from is like beneath. cursor is the rest of the cursor's path, or empty if all descendants of r follow the cursor.
func (m *patternSeeker) from(r *record, at patternState, path, cursor Path) bool {
	if len(cursor) == 0 && !m.backwards {
		return m.beneath(r, at, path)
	}
	path = slices.Grow(path, 1)
	visit := func(child *record) bool {
		next, matches := m.pattern.step(at, child.key)
		path, rest := append(path, child.key), Path(nil)
		if len(cursor) > 0 && child.key == cursor[0] {
			rest = cursor[1:]
		}
		return m.e.spend(1) && (!matches || m.match(child, path)) && (next == 0 || child.isLeaf() || m.from(child, next, path, rest))
	}
	if key, only := m.pattern.onlyKey(at); only {
		child := r.contents.get(key)
		return m.e.spend(1) && (child == nil || visit(child))
	}
	keys := keyRange{r.contents.pages(), 0, r.contents.len()}
	switch {
	case len(cursor) == 0:
	case m.backwards:
		keys.to = (Item{rec: r}).Position(cursor[0]) + boolOrder(r.child(cursor[0]) != nil)
	default:
		keys.from = (Item{rec: r}).Position(cursor[0])
	}
	return keys.walk(m.backwards, visit)
}
