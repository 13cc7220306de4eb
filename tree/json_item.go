package tree

import "io"

// WriteJSON writes the item and its descendants to w as indented JSON, one child
// per line, which [ParseJSON] reads back as an equal value. It streams the output,
// so memory use depends on the largest leaf and not on the size of the tree. It
// returns the first error from w.
func (i Item) WriteJSON(w io.Writer) error {
	_, err := stream(w, func(out *jsonWriter) {
		out.indented(i, "\n")
		out.buf = append(out.buf, '\n')
	})
	return err
}

// indented writes an item with one child per line. line is the line break
// and indentation at the item's level.
func (w *jsonWriter) indented(i Item, line string) {
	if i.Len() == 0 {
		w.value(i.Value())
		return
	}
	array := i.Kind() == Array
	brackets := "{}"
	if array {
		brackets = "[]"
	}
	separator, inner := brackets[:1], line+"  "
	for key, child := range i.Children() {
		w.buf = append(append(w.buf, separator...), inner...)
		if !array {
			w.buf = append(appendQuoted(w.buf, key), ": "...)
		}
		w.indented(child, inner)
		if separator = ","; !w.spill() {
			return
		}
	}
	w.buf = append(append(w.buf, line...), brackets[1])
}
