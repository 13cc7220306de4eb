// Package intake bounds the memory that an HTTP handler spends on request bodies.
package intake

import (
	"context"
	"fmt"
	"io"
	"math"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/textfile"
	"example.com/gstate/tree"
)

const (
	// budgetShare is the node's memory budget divided by a pool's capacity.
	budgetShare = 16
	// maxCapacity is enough to keep the write path busy with the largest bodies.
	maxCapacity = 256 << 20
	// freeBytes is what a request may use without a reservation, so that small writes
	// never wait for large ones. It is about what its connection costs anyway.
	freeBytes = 32 << 10
	// textCopies is how often a body's text is in memory while it is handled: as read,
	// as parsed, and encoded in a command, a batch and a log entry.
	textCopies = 5
	// valueBytes is the memory for parsing one JSON value, including growing slices.
	valueBytes = 96
)

// Pool limits the total memory of the bodies that are being handled. Requests reserve
// memory as their bytes arrive, so a stalled client holds little. One request at a
// time may exceed the capacity; otherwise half-read bodies could block each other.
type Pool struct {
	// size sets capacity and maxValues, once, when the first body is read.
	size     func()
	capacity int64
	// maxValues is the maximum number of JSON values in one body.
	maxValues int64

	mu   sync.Mutex
	used int64
	// overdrawn is the body that may exceed the capacity, or nil.
	overdrawn *Body
	// released is closed and replaced when a body releases memory.
	released chan struct{}
}

// NewPool returns a pool sized for node, if that has the method Memory of
// [cluster.Node], and otherwise a pool of the largest size. It does not call node:
// a handler may be created before it is used, with a node that is still nil.
func NewPool(node any) *Pool {
	p := &Pool{capacity: maxCapacity, maxValues: math.MaxInt64, released: make(chan struct{})}
	p.size = sync.OnceFunc(func() {
		if sized, ok := node.(interface{ Memory() cluster.Memory }); ok {
			budget := sized.Memory().Budget
			p.capacity = min(budget/budgetShare, maxCapacity)
			p.maxValues = budget / 4 / tree.EstimateMemory(1, 0) // more items than the state can hold
		}
	})
	return p
}

// Body is the reservation of one request. It is not safe for concurrent use.
type Body struct {
	// Pool is where the memory is reserved. Nil means no limit.
	Pool *Pool
	held int64
}

// Read reads JSON text from r to its end, and reserves the memory for parsing and
// writing it until Release is called. length is the expected size, or -1. Read waits
// for memory until ctx is done, and then fails with [cluster.ErrBusy]. It fails with
// [cluster.ErrTooLarge] if the text has too many values for this node. Other errors
// are a [*textfile.Error] for an unsupported encoding, and those of r, which must limit
// the size. The result is UTF-8.
func (b *Body) Read(ctx context.Context, r io.Reader, length int64) ([]byte, error) {
	if b.Pool == nil {
		text, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		return textfile.Decode(text)
	}
	b.Pool.size()
	text, counter := make([]byte, 0, 512), valueCounter{values: 1}
	for {
		if len(text) == cap(text) {
			size := 4 * int64(len(text))
			if length >= int64(len(text)) {
				size = min(size, length+1) // one more byte, to see the end
			}
			if err := b.reserve(ctx, size); err != nil {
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
		case counter.values > b.Pool.maxValues:
			b.Release()
			// A client that is still sending would see a connection reset instead of the error.
			_, _ = io.Copy(io.Discard, r)
			return nil, b.Pool.tooManyValues()
		case err == io.EOF:
			return b.decode(ctx, text, counter)
		case err != nil:
			return nil, err
		}
	}
}

// decode converts a complete body to UTF-8, and reserves the memory for parsing it.
func (b *Body) decode(ctx context.Context, data []byte, counter valueCounter) ([]byte, error) {
	if err := b.reserve(ctx, textCopies*int64(len(data))); err != nil {
		return nil, err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	// Half of a UTF-16 character can look like a quote, so the values are counted only now.
	if textfile.IsUTF16(data) {
		counter = valueCounter{values: 1}
		if counter.add(text); counter.values > b.Pool.maxValues {
			return nil, b.Pool.tooManyValues()
		}
	}
	return text, b.reserve(ctx, textCopies*int64(len(text))+valueBytes*counter.values)
}

func (p *Pool) tooManyValues() error {
	return fmt.Errorf("%w: body has more than the %d JSON values that this node's memory budget allows; split it into several requests", cluster.ErrTooLarge, p.maxValues)
}

// reserve raises the reservation to total bytes.
func (b *Body) reserve(ctx context.Context, total int64) error {
	for total > max(b.held, freeBytes) {
		released := b.tryReserve(total)
		if released == nil {
			break
		}
		select {
		case <-released:
		case <-ctx.Done():
			return fmt.Errorf("%w: this node is handling too many large requests; nothing was applied; retry later", cluster.ErrBusy)
		}
	}
	return nil
}

// tryReserve returns nil on success, and otherwise a channel that is closed when
// another attempt may succeed.
func (b *Body) tryReserve(total int64) <-chan struct{} {
	p := b.Pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.used+total-b.held > p.capacity {
		if p.overdrawn != nil && p.overdrawn != b {
			return p.released
		}
		p.overdrawn = b
	}
	p.used, b.held = p.used+total-b.held, total
	return nil
}

// Release returns the body's memory to the pool.
func (b *Body) Release() {
	if b.held == 0 {
		return
	}
	p := b.Pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overdrawn == b {
		p.overdrawn = nil
	}
	p.used, b.held = p.used-b.held, 0
	close(p.released)
	p.released = make(chan struct{})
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
