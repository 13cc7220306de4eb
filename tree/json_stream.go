package tree

import (
	"cmp"
	"io"
	"sync"
)

// WriteTo writes the JSON of [Value.MarshalJSON] to w in pieces, so memory use does not
// depend on the size of v. It stops at the first error from w.
func (v Value) WriteTo(w io.Writer) (int64, error) {
	return stream(w, func(out *jsonWriter) { out.value(v) })
}

// WriteTo writes the same JSON as i.Value().WriteTo(w) without building the value.
func (i Item) WriteTo(w io.Writer) (int64, error) {
	return stream(w, func(out *jsonWriter) { out.item(i) })
}

// flushBytes is the buffer length at which a jsonWriter flushes.
const flushBytes = 16 << 10

var streamWriters = sync.Pool{New: func() any { return &jsonWriter{buf: make([]byte, 0, flushBytes+2*MaxKeyBytes)} }}

// stream calls write with a jsonWriter that flushes to w.
func stream(w io.Writer, write func(*jsonWriter)) (int64, error) {
	out := streamWriters.Get().(*jsonWriter)
	out.to = w
	write(out)
	out.flush()
	written, err := out.written, cmp.Or(out.failed, out.err)
	if cap(out.buf) <= 4*flushBytes {
		*out = jsonWriter{buf: out.buf}
		streamWriters.Put(out)
	}
	return written, err
}

// spill flushes the buffer if it is full. It returns false after a write error.
func (w *jsonWriter) spill() bool {
	if w.to != nil && len(w.buf) >= flushBytes {
		w.flush()
	}
	return w.failed == nil
}

func (w *jsonWriter) flush() {
	if w.failed == nil {
		var n int
		n, w.failed = w.to.Write(w.buf)
		w.written += int64(n)
	}
	w.buf = w.buf[:0]
}

// item writes the content of i.
func (w *jsonWriter) item(i Item) {
	if i.Len() == 0 {
		w.value(i.Value())
		return
	}
	list := w.open(i.Kind())
	for key, child := range i.Children() {
		if !list.next(key) {
			break
		}
		w.item(child)
	}
	list.close()
}

// jsonList is an array or object that is being written.
type jsonList struct {
	w      *jsonWriter
	object bool
	begun  bool
}

// open begins an array or object.
func (w *jsonWriter) open(kind Kind) jsonList {
	l := jsonList{w: w, object: kind == Object}
	l.bracket('[', '{')
	return l
}

// next begins an element, or the member with the given key. It returns false after a write error.
func (l *jsonList) next(key string) bool {
	if l.begun {
		l.w.buf = append(l.w.buf, ',')
	}
	if l.begun = true; l.object {
		l.w.buf = append(appendQuoted(l.w.buf, key), ':')
	}
	return l.w.spill()
}

func (l *jsonList) close() { l.bracket(']', '}') }

func (l *jsonList) bracket(array, object byte) {
	if l.object {
		l.w.buf = append(l.w.buf, object)
	} else {
		l.w.buf = append(l.w.buf, array)
	}
}
