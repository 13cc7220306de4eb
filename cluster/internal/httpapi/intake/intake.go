// Package intake charges HTTP requests to the node's memory account, and reads their bodies.
package intake

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/internal/shares"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// Node is the subset of [cluster.Node] that a Gate uses.
type Node interface {
	BeginRequest(context.Context) (_ context.Context, end func())
	Memory() cluster.Memory
	Tree() *tree.Tree
	RecordRead(context.Context, tree.Path)
	RecordRefusal(context.Context, cluster.Refusal)
}

// Gate admits the requests of one handler.
type Gate struct {
	node Node
	// maxValues returns the most JSON values that a body may have, which is more than the state can hold.
	maxValues func() int64
}

// NewGate returns a gate for the memory account of node. It does not call node: a handler may be created
// before it is used, with a node that is still nil.
func NewGate(node Node) *Gate {
	return &Gate{node, sync.OnceValue(func() int64 { return shares.Divide(node.Memory().Budget).BodyValues })}
}

// Revision returns the node's local revision without waiting.
func (g *Gate) Revision() uint64 { return g.node.Tree().Revision() }

// Request is the memory of one request. It is not safe for concurrent use.
//
// The account may shed a request while its body arrives, and from a call of Repeatable on. That
// cancels its context with a cause that matches [cluster.ErrBusy], and interrupts its connection.
// A write whose body has arrived is never shed, because its outcome would be unknown.
type Request struct {
	*account.Job
	gate   *Gate
	w      http.ResponseWriter
	cancel context.CancelCauseFunc
	end    func()
	// body is the memory reserved for the body, and buffer that for the response.
	body, buffer int64
	repeatable   bool
	// reading is the tree that the request is assumed to read.
	reading *tree.Tree
}

// Begin returns a request's memory, and r with a context that is charged to it. The caller must call End.
func (g *Gate) Begin(w http.ResponseWriter, r *http.Request) (*Request, *http.Request) {
	q, ctx := &Request{gate: g, w: w}, r.Context()
	ctx, q.end = g.node.BeginRequest(ctx)
	q.Job = account.JobOf(ctx)
	ctx, q.cancel = context.WithCancelCause(ctx)
	return q, r.WithContext(ctx)
}

// AdmitHeader charges the header of r, which is parsed already and lasts as long as the request. It
// does not block, and fails with [cluster.ErrBusy] if the header is long and the node has no room.
func (q *Request) AdmitHeader(r *http.Request) error {
	const fieldBytes = 128
	bytes := 3 * len(r.RequestURI) // also decoded and parsed
	for name, values := range r.Header {
		for _, value := range values {
			bytes += fieldBytes + len(name) + len(value)
		}
	}
	if bytes > account.SmallJob && q.Retain(int64(bytes)) != nil {
		return fmt.Errorf("%w: this node has no memory free for a URL and header this long; retry later", cluster.ErrBusy)
	}
	return nil
}

// End releases all memory of the request.
func (q *Request) End() {
	if q.repeatable {
		q.OnShed(nil) // the job may be that of a middleware, and outlast the ResponseWriter
	}
	q.end()
	q.cancel(nil)
}

// Repeatable declares that the client can repeat or resume the request, and that it reads the current tree.
func (q *Request) Repeatable() {
	q.repeatable = true
	q.OnShed(func(cause error) {
		q.cancel(cause)
		_ = http.NewResponseController(q.w).SetWriteDeadline(time.Now()) // without deadlines, the write just lasts
	})
	q.Busy()
}

// Busy declares that the request reads the current tree until Idle is called, unless its job keeps one already.
func (q *Request) Busy() {
	if q.reading == nil {
		q.reading = q.KeepCurrent()
	}
}

// Idle declares that a stream waits for its next event, and releases what it needed for the last one.
func (q *Request) Idle() {
	q.Drop(q.reading)
	q.Release(account.Queries, q.buffer)
	q.reading, q.buffer = nil, 0
}

// streamBytes is the memory of an open stream: its goroutines and the buffers of its connection.
const streamBytes = account.SmallJob

// Stream records the fixed cost of a stream. It cannot fail, because locks wait on streams.
func (q *Request) Stream() { q.Record(account.Watches, max(q.Held(account.Watches), streamBytes)) }

// Buffer makes sure that the request has bytes for building one part of its response, such as one
// document or event. The parts reuse that memory, until Idle is called. It fails as
// [account.Job.Reserve] does.
func (q *Request) Buffer(ctx context.Context, bytes int64) error {
	err := q.Reserve(ctx, account.Queries, bytes-q.buffer)
	if err == nil {
		q.buffer = max(q.buffer, bytes)
	}
	return err
}

// Receive calls read, which reads the request's body, and lets the account shed the request meanwhile.
func (q *Request) Receive(ctx context.Context, read func() error) error {
	q.OnShed(func(cause error) {
		q.cancel(cause)
		_ = http.NewResponseController(q.w).SetReadDeadline(time.Now())
	})
	err := read()
	if q.OnShed(nil); q.repeatable {
		q.Repeatable()
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, cluster.ErrBusy) {
		return cause
	}
	return err
}

const (
	// textCopies is how often a body's text is in memory while it is handled: as read,
	// as parsed, and encoded in a command, a batch and a log entry.
	textCopies = 5
	// valueBytes is the memory for parsing one JSON value, including growing slices.
	valueBytes = 96
)

// BodyMemory returns the memory for parsing and writing the UTF-8 text of a body.
func BodyMemory(text []byte) int64 {
	counter := valueCounter{values: 1}
	counter.add(text)
	return textCopies*int64(len(text)) + valueBytes*counter.values
}

// ReadBody reads JSON text from r to its end, and reserves the memory for parsing and writing
// it. It reserves as the bytes arrive, so a stalled client holds little. length is the expected
// size, or -1. ReadBody waits for memory until ctx is done, and then fails with [cluster.ErrBusy].
// It fails with [cluster.ErrTooLarge] if the text has too many values for this node. Other errors
// are a [*textfile.Error] for an unsupported encoding, and those of r, which must limit the size.
// The result is UTF-8.
func (q *Request) ReadBody(ctx context.Context, r io.Reader, length int64) (text []byte, err error) {
	err = q.Receive(ctx, func() error {
		text, err = q.readBody(ctx, r, length, q.gate.maxValues())
		return err
	})
	return text, err
}

func (q *Request) readBody(ctx context.Context, r io.Reader, length, maxValues int64) ([]byte, error) {
	text, counter := make([]byte, 0, 512), valueCounter{values: 1}
	for {
		if len(text) == cap(text) {
			size := 4 * int64(len(text))
			if length >= int64(len(text)) {
				size = min(size, length+1) // one more byte, to see the end
			}
			if err := q.reserveBody(ctx, size); err != nil {
				return nil, err
			}
			text = append(make([]byte, 0, size), text...)
		}
		free := text[len(text):cap(text)]
		n, err := r.Read(free)
		text = text[:len(text)+n]
		if !textfile.IsUTF16(text) {
			counter.add(free[:n])
		}
		switch {
		case counter.values > maxValues:
			q.ReleaseBody()
			// A client that is still sending would see a connection reset instead of the error.
			_, _ = io.Copy(io.Discard, r)
			return nil, tooManyValues(maxValues)
		case err == io.EOF:
			return q.decode(ctx, text, counter, maxValues)
		case err != nil:
			return nil, err
		}
	}
}

// decode converts a complete body to UTF-8, and reserves the memory for parsing it.
func (q *Request) decode(ctx context.Context, data []byte, counter valueCounter, maxValues int64) ([]byte, error) {
	if err := q.reserveBody(ctx, textCopies*int64(len(data))); err != nil {
		return nil, err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	// Half of a UTF-16 character can look like a quote, so the values are counted only now.
	if textfile.IsUTF16(data) {
		counter = valueCounter{values: 1}
		if counter.add(text); counter.values > maxValues {
			return nil, tooManyValues(maxValues)
		}
	}
	return text, q.reserveBody(ctx, textCopies*int64(len(text))+valueBytes*counter.values)
}

func tooManyValues(maxValues int64) error {
	return fmt.Errorf("%w: body has more than the %d JSON values that this node's memory budget allows; split it into several requests", cluster.ErrTooLarge, maxValues)
}

// ReserveValue reserves the memory for writing a stored value of the given size and number of items, as if that value
// were the request's body. It fails as [Request.ReadBody] does.
func (q *Request) ReserveValue(ctx context.Context, bytes, items int64) error {
	if most := q.gate.maxValues(); items > most {
		return fmt.Errorf("%w: the value has %d items, and this node's memory budget allows %d in one write", cluster.ErrTooLarge, items, most)
	}
	return q.reserveBody(ctx, textCopies*bytes+valueBytes*items)
}

// reserveBody raises the body's reservation to total bytes.
func (q *Request) reserveBody(ctx context.Context, total int64) error {
	err := q.Reserve(ctx, account.Bodies, total-q.body)
	if err == nil {
		q.body = max(q.body, total)
	}
	return err
}

// ReleaseBody releases the body's memory before the request ends.
func (q *Request) ReleaseBody() {
	q.Release(account.Bodies, q.body)
	q.body = 0
}

// valueCounter counts the values in JSON text, at all levels, as the text arrives. It
// does not see the outermost value.
type valueCounter struct {
	values int64
	// quoted is set within a string, escaped after a backslash there, and opened after
	// an opening bracket.
	quoted, escaped, opened bool
}

func (v *valueCounter) add(text []byte) {
	for _, c := range text {
		switch {
		case v.escaped:
			v.escaped = false
		case v.quoted:
			v.quoted, v.escaped = c != '"', c == '\\'
		case c > ' ':
			if c == ',' || v.opened && c != ']' && c != '}' {
				v.values++
			}
			v.quoted, v.opened = c == '"', c == '[' || c == '{'
		}
	}
}
