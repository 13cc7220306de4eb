package tree

import (
	"context"
	"errors"
	"io"
	"slices"
)

// Output is the outcome of [Query.Evaluate]. It holds a small result in memory and
// produces a large one from the tree while writing it. An Output is immutable and safe
// for concurrent use.
type Output struct {
	query    Query
	root     *record
	value    Value
	built    bool // value is the whole result
	exists   bool
	followed []Path
	indexes  []Index // that WriteTo needs
	err      error
}

// builtItems is the size up to which an Output holds its result.
const builtItems = 4096

// Evaluate evaluates an untrusted query for a caller that sends the result on as
// JSON. It stops after work units, counted as in [Query.EvalWithin], or soon after ctx
// is done; see [Output.Err]. It does not build a large result, so it needs memory only
// for the children that it sorts and the links that it follows. A page in order of "$key" is charged only
// for the children that it visits.
//
// A program passes no indexes. Those of Internals.ChooseIndexes may belong to another version of t. The children that they
// skip cost no work. An index can also add work, so a query that exceeds the limit gets a second attempt without them.
func (q Query) Evaluate(ctx context.Context, t *Tree, work int, indexes ...Index) *Output {
	indexes = derivedFor(t, indexes)
	o := q.output(ctx, t, work, indexes)
	if indexes != nil && errors.Is(o.err, ErrTooLarge) {
		return q.output(ctx, t, work, nil)
	}
	return o
}

// output is one attempt of Evaluate.
func (q Query) output(ctx context.Context, t *Tree, work int, indexes []Index) *Output {
	o := &Output{query: q, root: t.root}
	e := evaluation{root: t.root, meter: limit(work), followed: &o.followed, indexes: indexes}
	e.ctx, e.capped, e.buildBudget = ctx, true, builtItems
	var value Value
	if value, o.exists, o.err = e.limitedQuery(q); e.reserve(0) {
		o.value, o.built = value, true
	} else {
		o.indexes = indexes
	}
	return o
}

// Err returns nil if the evaluation completed. Otherwise the error wraps [ErrTooLarge]
// or the cause of the context, and there is no result.
func (o *Output) Err() error { return o.err }

// Exists reports whether the query has a result, as [Query.Eval] does.
func (o *Output) Exists() bool { return o.exists }

// Reads returns what Internals.QueryReads returns. After an error it covers only the links
// that were followed until then.
func (o *Output) Reads() []Path { return slices.Concat(o.query.staticReads(), o.followed) }

// WriteTo writes the result to w as [Value.WriteTo] does, or null if there is none. For
// a large result, each call repeats the work of the evaluation.
func (o *Output) WriteTo(w io.Writer) (int64, error) {
	return stream(w, func(out *jsonWriter) {
		if o.built || !o.exists {
			out.value(o.value)
		} else {
			out.shape(&evaluation{root: o.root, indexes: o.indexes}, o.root.descend(o.query.at), o.query.shape)
		}
	})
}

// shape writes what e.shape would return for r and s, which must exist.
func (w *jsonWriter) shape(e *evaluation, r *record, s *shape) {
	if s.copies() {
		w.typed(s, Item{rec: r})
		return
	}
	switch r = e.target(r); {
	case r.isLeaf():
		w.item(Item{rec: r})
	case s.form == formCount:
		w.value(e.count(r, s.selection))
	case s.form == formFields:
		w.fields(e, r, s.fields)
	case s.form == formLeaves:
		list := w.open(Object)
		for key, child := range (Item{rec: r}).Children() {
			if value, ok := e.leaf(child); ok {
				if !list.next(key) {
					break
				}
				w.value(value)
			}
		}
		list.close()
	default:
		w.each(e, r, s)
	}
}

// fields writes what e.fields would return.
func (w *jsonWriter) fields(e *evaluation, r *record, fields []field) {
	list := w.open(Object)
	for _, f := range fields {
		child := r.contents.item(f.key)
		if f.key == anchorKey {
			child = Item{rec: e.root}
		}
		if !child.Exists() || !f.shape.copies() && child.rec.isLink() && e.target(child.rec) == nil {
			continue
		}
		if !list.next(f.key) {
			break
		}
		if child.rec == nil && (f.shape == nil || child.IsLeaf()) {
			w.item(child)
		} else {
			w.shape(e, child.record(), f.shape)
		}
	}
	list.close()
}

// each writes what e.each or e.keys would return.
func (w *jsonWriter) each(e *evaluation, r *record, s *shape) {
	children := s.selection.of(e, r)
	if s.selection.resorted() {
		children = slices.Values(slices.SortedFunc(children, func(a, b *record) int { return CompareKeys(a.key, b.key) }))
	}
	list := w.open(s.selection.kind())
	for child := range children {
		if (s.form == formKeys || !s.each.copies()) && e.target(child) == nil {
			continue
		}
		if !list.next(child.key) {
			break
		}
		switch {
		case s.form == formKeys:
			w.value(StringValue(child.key))
		case s.selection.hasRows():
			v, _ := e.shape(child, s.each)
			w.value(s.selection.row(e, child, v))
		default:
			w.shape(e, child, s.each)
		}
	}
	list.close()
}

// kind returns the kind of the result of a map with the selection.
func (s *selection) kind() Kind {
	if s.isKeyed() {
		return Object
	}
	return Array
}

// resorted reports whether the result is an object whose members are not selected in
// key order.
func (s *selection) resorted() bool {
	return s.isKeyed() && (s.ordered() || s.match != nil || s.backwards)
}
