package tree

import (
	"iter"
	"slices"
)

// searches reports whether s, which may be nil, filters or sorts at any depth.
func (s *shape) searches() bool {
	return s != nil && (s.selection.searches() || s.each.searches() || slices.ContainsFunc(s.fields, func(f field) bool { return f.shape.searches() }))
}

// searches reports whether s, which may be nil, filters or sorts.
func (s *selection) searches() bool { return s != nil && (s.where != nil || s.ordered()) }

// eachSearch calls visit with each item that s, the shape of the item at p, filters or sorts. For the maps inside
// another map, it passes no selection, and an item that contains them all.
func (s *shape) eachSearch(root *record, p Path, visit func(p Path, r *record, which *selection)) {
	if !s.searches() {
		return
	}
	r := root.descend(p)
	for hops := 0; r.isLink() && hops < MaxDepth; hops++ {
		p = r.value().target()
		r = root.descend(p)
	}
	if r == nil || r.isLeaf() {
		return
	}
	for _, f := range s.fields {
		if f.key == anchorKey {
			f.shape.eachSearch(root, nil, visit)
		} else if f.shape.searches() {
			f.shape.eachSearch(root, p.Child(f.key), visit)
		}
	}
	if s.selection.searches() {
		visit(p, r, s.selection)
	}
	if !s.each.searches() {
		return
	}
	if r.hasLinks() || s.each.anchored() {
		p, r = nil, root
	}
	visit(p, r, nil)
}

// SearchedPaths iterates over the paths of the items in t whose indexes q could use. If the second value is true, q could
// use those of all their descendants too.
func (internals) SearchedPaths(q Query, t *Tree) iter.Seq2[Path, bool] {
	return func(yield func(Path, bool) bool) {
		more := true
		q.shape.eachSearch(t.root, q.at, func(p Path, _ *record, which *selection) { more = more && yield(p, which == nil) })
	}
}

// usable returns the indexes for an evaluation of q on root, or nil if there are none.
func (q Query) usable(root *record, indexes []Index) (usable []Index) {
	if len(indexes) == 0 {
		return nil
	}
	nested := false
	q.shape.eachSearch(root, q.at, func(p Path, r *record, which *selection) {
		if which == nil {
			nested = true
		} else {
			usable = append(usable, which.usable(p, r, indexes)...)
		}
	})
	if nested {
		usable = append(usable, indexes...)
	}
	return usable
}

// usable returns the indexes that may serve s on r, the item at p, in their versions for r.
func (s *selection) usable(p Path, r *record, indexes []Index) (usable []Index) {
	for _, x := range indexes {
		x = x.forMap(p)
		if x.record == nil || !x.path().Equal(p) || !x.mayServe(s) {
			continue
		}
		x = x.derive(r)
		if x.record != nil {
			usable = append(usable, x)
		}
	}
	return usable
}

// path returns the path of the record of x.
func (x Index) path() Path {
	if x.within == nil {
		return x.query.at
	}
	return slices.Concat(x.query.at, x.within)
}
