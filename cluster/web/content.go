package web

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime"
	"strconv"
	"strings"
)

// content writes a response body or a watch event, which may be too large to hold in
// memory. It can be called repeatedly, and writes the same bytes each time.
type content func(*jsonWriter)

// writeTo writes the content to w, and returns the first error.
func (c content) writeTo(w io.Writer) error {
	out := jsonWriter{w: &yieldingWriter{w: w}}
	c(&out)
	return out.err
}

// yieldingWriter lets other goroutines run after every bufferBytes. Otherwise each large
// response would use its whole 10 ms time slice, and a write would wait for all of them
// at each of its handoffs between goroutines.
type yieldingWriter struct {
	w       io.Writer
	written int
}

// Write implements io.Writer.
func (y *yieldingWriter) Write(p []byte) (int, error) {
	if y.written += len(p); y.written >= bufferBytes {
		y.written = 0
		runtime.Gosched()
	}
	return y.w.Write(p)
}

// jsonWriter writes JSON in pieces. After an error its methods do nothing.
type jsonWriter struct {
	w       io.Writer
	err     error
	scratch bytes.Buffer
}

// text writes s verbatim.
func (j *jsonWriter) text(s string) *jsonWriter { return j.write(append(j.buffer(len(s)), s...)) }

func (j *jsonWriter) number(n uint64) *jsonWriter {
	return j.write(strconv.AppendUint(j.buffer(len("18446744073709551615")), n, 10))
}

// quoted writes s as small does, but without allocating if s needs no escapes.
func (j *jsonWriter) quoted(s string) *jsonWriter {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return j.small(s)
	}
	return j.text(`"`).text(s).text(`"`)
}

// buffer returns an empty slice with capacity for n bytes, which is valid until the next call.
func (j *jsonWriter) buffer(n int) []byte {
	j.scratch.Reset()
	j.scratch.Grow(n)
	return j.scratch.AvailableBuffer()
}

func (j *jsonWriter) write(piece []byte) *jsonWriter {
	if j.err == nil {
		_, j.err = j.w.Write(piece)
	}
	return j
}

func (j *jsonWriter) boolean(b bool) *jsonWriter { return j.text(strconv.FormatBool(b)) }

// value writes a tree's value, item or query result.
func (j *jsonWriter) value(v io.WriterTo) *jsonWriter {
	if j.err == nil {
		_, j.err = v.WriteTo(j.w)
	}
	return j
}

// small writes v with encoding/json, which holds all of it in memory.
func (j *jsonWriter) small(v any) *jsonWriter {
	if j.err == nil {
		j.scratch.Reset()
		j.err = encode(&j.scratch, v)
	}
	return j.write(bytes.TrimSuffix(j.scratch.Bytes(), []byte("\n")))
}

// writeList writes an array with one call of write for each element.
func writeList[T any](j *jsonWriter, elements []T, write func(T)) {
	j.text("[")
	for i, element := range elements {
		if i > 0 {
			j.text(",")
		}
		if write(element); j.err != nil {
			return
		}
	}
	j.text("]")
}

// errTooLong is returned by a measure whose limit is exceeded.
var errTooLong = errors.New("the content is too long")

// measure is a writer that counts bytes. It fails beyond limit, or when ctx is done.
type measure struct {
	ctx           context.Context
	length, limit int
	// kept holds the bytes written. It is complete only if length <= keep.
	kept []byte
	keep int
}

func (m *measure) Write(piece []byte) (int, error) {
	if m.length += len(piece); m.length <= m.keep {
		m.kept = append(m.kept, piece...)
	} else if m.ctx.Err() != nil {
		return 0, context.Cause(m.ctx)
	}
	if m.length > m.limit {
		return 0, errTooLong
	}
	return len(piece), nil
}

// fits reports whether the JSON of v has at most n bytes. It reads little more of v than
// that.
func fits(v io.WriterTo, n int) bool {
	_, err := v.WriteTo(&measure{ctx: context.Background(), limit: n})
	return err == nil
}
