package intake

import (
	"context"
	"fmt"
	"io"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/textfile"
)

const (
	// textCopies is how often a body's text is in memory while it is handled: as read,
	// as parsed, and encoded in a command, a batch and a log entry.
	textCopies = 5
	// valueBytes is the memory for parsing one JSON value, including growing slices.
	valueBytes = 96
)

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
