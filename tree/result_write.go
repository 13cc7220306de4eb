package tree

import (
	"io"
	"slices"
)

// WriteTo writes the value of r to w as [Value.WriteTo] does, or null if there is
// none. It does not build the value.
func (r *Result) WriteTo(w io.Writer) (int64, error) {
	return stream(w, func(out *jsonWriter) {
		if r.full != nil {
			out.value(r.full.value)
		} else {
			out.piece(new(evaluation), pieceOf(r.query.shape, r.root))
		}
	})
}

// piece writes the value of p. An incremental result follows no links, so e needs no
// root.
func (w *jsonWriter) piece(e *evaluation, p piece) {
	switch {
	case p.record != nil:
		w.shape(e, p.record, p.shape)
	case p.container() == Null:
		w.value(p.value())
	case p.part.mapState != nil:
		w.mapState(e, p.shape, p.part.mapState)
	default:
		list := w.open(Object)
		for i, f := range p.shape.fields {
			if field := p.field(i); field.exists() && list.next(f.key) {
				w.piece(e, field)
			}
		}
		list.close()
	}
}

// mapState writes what c.valueOf would return.
func (w *jsonWriter) mapState(e *evaluation, s *shape, c *mapState) {
	entries := c.entries()
	if s.selection.resorted() {
		entries = slices.Values(slices.SortedFunc(entries, func(a, b *listEntry) int { return CompareKeys(a.record.key, b.record.key) }))
	}
	list := w.open(s.selection.kind())
	for one := range entries {
		if !list.next(one.record.key) {
			break
		}
		if s.form == formKeys {
			w.value(StringValue(one.record.key))
		} else {
			w.piece(e, one.piece(s))
		}
	}
	list.close()
}
