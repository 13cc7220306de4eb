package tree

import "io"

// WriteJSON writes the item and its descendants to w as indented JSON, one child
// per line, which [ParseJSON] reads back as an equal value. It streams the output,
// so memory use depends on the largest leaf and not on the size of the tree. It
// returns the first error from w.
func (i Item) WriteJSON(w io.Writer) error {
	out := itemWriter{to: w}
	out.item(i, "\n")
	out.json.buf = append(out.json.buf, '\n')
	return out.flush()
}

// itemWriter gathers JSON and passes it on in pieces.
type itemWriter struct {
	to   io.Writer
	json jsonWriter
	err  error
}

// flushBytes is the length from which what is gathered is passed on.
const flushBytes = 64 << 10

func (w *itemWriter) flush() error {
	if w.err == nil {
		_, w.err = w.to.Write(w.json.buf)
	}
	w.json.buf = w.json.buf[:0]
	return w.err
}

// item writes an item; line is how a new line begins where it stands.
func (w *itemWriter) item(i Item, line string) {
	if i.Len() == 0 {
		w.json.value(i.Value())
		return
	}
	array := i.Kind() == Array
	brackets := "{}"
	if array {
		brackets = "[]"
	}
	separator, inner := brackets[:1], line+"  "
	for key, child := range i.Children() {
		w.json.buf = append(append(w.json.buf, separator...), inner...)
		if !array {
			w.json.buf = append(appendQuoted(w.json.buf, key), ": "...)
		}
		w.item(child, inner)
		if separator = ","; len(w.json.buf) >= flushBytes && w.flush() != nil {
			return
		}
	}
	w.json.buf = append(append(w.json.buf, line...), brackets[1])
}
