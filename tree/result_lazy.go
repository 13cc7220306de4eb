package tree

import "slices"

// lazyItems is the number of descendants or selected children from which LazyValue defers its work. A smaller value
// costs little to build, and does not keep the tree's items alive.
const lazyItems = 256

// LazyValue is like [Result.Value], but takes constant time for a [Subtree] query of a
// large object, and for a filter, order, page or pattern that selects many children. Such a
// value is built when its members or elements are first read, and keeps the result and
// its items in memory. previous is an earlier result of the same query, or nil. If its
// value has been built by now, the new value reuses the unchanged parts.
func (internals) LazyValue(r *Result, previous *Result) (Value, bool) {
	p, item := r.root, r.Item()
	if p.hasLongList() && p.value.Load() == nil {
		return p.lazyValue(r.query.shape), true
	}
	if item.Count() < lazyItems || item.Kind() != Object || p.value.Load() != nil {
		return r.Value()
	}
	// Next found no basis if the consumer read the previous value only afterwards.
	if previous != nil && previous.Item().Exists() && p.basis.Load() == nil {
		p.basis.Store(previous.root.nextBasis(p.record))
		if p.value.Load() != nil { // another consumer has just built the value
			p.basis.Store(nil)
		}
	}
	build := func() []member { return p.valueOf(nil, cached).members() }
	return Value{num: uint64(item.Len()), ref: lazyObject(build)}, true
}

// hasLongList reports whether p, which may be nil, or one of its fields at any depth lists at least lazyItems children.
func (p *part) hasLongList() bool {
	return p != nil && (p.mapState != nil && p.mapState.list.length() >= lazyItems || slices.ContainsFunc(p.fields, (*part).hasLongList))
}

// lazyValue returns the value of p, whose shape is s, without building it. It requires p.hasLongList.
func (p *part) lazyValue(s *shape) Value {
	length := 0
	if p.mapState != nil {
		length = p.mapState.list.length()
	}
	for _, f := range p.fields {
		if f != nil {
			length++
		}
	}
	if s.form == formFields || s.selection.isKeyed() {
		return Value{num: uint64(length), ref: lazyObject(func() []member { return p.valueOf(s, cached).members() })}
	}
	return Value{num: uint64(length), ref: lazyArray(func() []Value { return p.valueOf(s, cached).elements() })}
}
