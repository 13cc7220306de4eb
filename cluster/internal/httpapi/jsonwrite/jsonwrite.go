package jsonwrite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"runtime"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// EscapedBytes is the longest JSON form of one byte.
const EscapedBytes = 6

// MediaType is that of JSON.
const MediaType = "application/json"

// BufferBytes is the most that a streamed response or event holds in memory.
const BufferBytes = 32 << 10

// smallResponseBytes fits the response for a small item, whose buffer then need not grow.
const smallResponseBytes = 256

// Encode appends body as one line of JSON. It does not escape HTML, because no response is HTML.
func Encode(text *bytes.Buffer, body any) error {
	encoder := json.NewEncoder(text)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(body)
}

// Raw returns the JSON form of a value from the tree, which always has one.
func Raw(v tree.Value) json.RawMessage {
	text, _ := v.MarshalJSON()
	return text
}

// Content writes a response body or a watch event, which may be too large to hold in
// memory. It can be called repeatedly, and writes the same bytes each time.
type Content func(*Writer)

// Stream writes c to w, and returns the first error.
func (c Content) Stream(w io.Writer) error {
	out := Writer{w: &yieldingWriter{w: w}}
	c(&out)
	return out.err
}

// Measure returns the length of c, and all its bytes if they fit into BufferBytes. It fails with ErrTooLong beyond limit.
func (c Content) Measure(ctx context.Context, limit int) (kept []byte, length int, err error) {
	size := measure{ctx: ctx, limit: limit, keep: BufferBytes, kept: make([]byte, 0, smallResponseBytes)}
	err = c.Stream(&size)
	return size.kept, size.length, err
}

// Length returns the length of c, and keeps none of it.
func (c Content) Length() (int, error) {
	size := measure{ctx: context.Background(), limit: math.MaxInt}
	err := c.Stream(&size)
	return size.length, err
}

// yieldingWriter lets other goroutines run after every BufferBytes. Otherwise each large
// response would use its whole 10 ms time slice, and a write would wait for all of them
// at each of its handoffs between goroutines.
type yieldingWriter struct {
	w       io.Writer
	written int
}

// Write implements io.Writer.
func (y *yieldingWriter) Write(p []byte) (int, error) {
	y.written += len(p)
	if y.written >= BufferBytes {
		y.written = 0
		runtime.Gosched()
	}
	return y.w.Write(p)
}

// Writer writes JSON in pieces. After an error its methods do nothing.
type Writer struct {
	w       io.Writer
	err     error
	scratch bytes.Buffer
}

// Err returns the first error, after which j writes nothing more.
func (j *Writer) Err() error { return j.err }

// Text writes s as it is.
func (j *Writer) Text(s string) *Writer { return j.write(append(j.buffer(len(s)), s...)) }

// Number writes n in decimal.
func (j *Writer) Number(n uint64) *Writer {
	return j.write(strconv.AppendUint(j.buffer(len("18446744073709551615")), n, 10))
}

// Quoted writes s as Small does, but without allocating if s needs no escapes.
func (j *Writer) Quoted(s string) *Writer {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return j.Small(s)
	}
	return j.Text(`"`).Text(s).Text(`"`)
}

// buffer returns an empty slice with capacity for n bytes, which is valid until the next call.
func (j *Writer) buffer(n int) []byte {
	j.scratch.Reset()
	j.scratch.Grow(n)
	return j.scratch.AvailableBuffer()
}

func (j *Writer) write(piece []byte) *Writer {
	if j.err == nil {
		_, j.err = j.w.Write(piece)
	}
	return j
}

// Boolean writes true or false.
func (j *Writer) Boolean(b bool) *Writer { return j.Text(strconv.FormatBool(b)) }

// Value writes a tree's value, item or query result.
func (j *Writer) Value(v io.WriterTo) *Writer {
	if j.err == nil {
		_, j.err = v.WriteTo(j.w)
	}
	return j
}

// Small writes v with encoding/json, which holds all of it in memory.
func (j *Writer) Small(v any) *Writer {
	if j.err == nil {
		j.scratch.Reset()
		j.err = Encode(&j.scratch, v)
	}
	return j.write(bytes.TrimSuffix(j.scratch.Bytes(), []byte("\n")))
}

// List writes an array, and calls write for each element. It stops at the first error.
func List[T any](j *Writer, elements []T, write func(T)) {
	j.Text("[")
	for i, element := range elements {
		if i > 0 {
			j.Text(",")
		}
		write(element)
		if j.err != nil {
			return
		}
	}
	j.Text("]")
}

// ErrTooLong means that content exceeds the limit that the caller has set.
var ErrTooLong = errors.New("the content is too long")

// measure is a writer that counts bytes. It fails beyond limit, or when ctx is done.
type measure struct {
	ctx           context.Context
	length, limit int
	// kept holds the bytes written. It is complete only if length <= keep.
	kept []byte
	keep int
}

func (m *measure) Write(piece []byte) (int, error) {
	m.length += len(piece)
	if m.length <= m.keep {
		m.kept = append(m.kept, piece...)
	} else if m.ctx.Err() != nil {
		return 0, context.Cause(m.ctx)
	}
	if m.length > m.limit {
		return 0, ErrTooLong
	}
	return len(piece), nil
}

// Fits reports whether the JSON of v has at most n bytes. It reads little more of v than
// that.
func Fits(v io.WriterTo, n int) bool {
	_, err := v.WriteTo(&measure{ctx: context.Background(), limit: n})
	return err == nil
}

// Within returns the JSON form of v, unless it is longer than n bytes or v has none.
func Within(v io.WriterTo, n int) (text []byte, ok bool) {
	size := measure{ctx: context.Background(), limit: n, keep: n}
	_, err := v.WriteTo(&size)
	if err != nil {
		return nil, false
	}
	return size.kept, true
}
