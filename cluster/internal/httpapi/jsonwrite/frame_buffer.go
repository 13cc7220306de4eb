package jsonwrite

import (
	"context"
	"sync"
)

// FrameBuffer encodes a frame of at most BufferBytes. Streams share the buffers, so that an event
// allocates none and an idle stream holds none.
type FrameBuffer struct {
	text     measure
	yielding yieldingWriter
	out      Writer
}

var frameBuffers = sync.Pool{New: func() any { return new(FrameBuffer) }}

// pooledFrameBytes is the largest buffer that is used again. The node's account does not cover the pool.
const pooledFrameBytes = 4 << 10

// NewFrameBuffer takes a buffer from the pool. The caller must release it.
func NewFrameBuffer() *FrameBuffer { return frameBuffers.Get().(*FrameBuffer) }

// Bytes returns the frame that b holds. It is valid until b is filled again or released.
func (b *FrameBuffer) Bytes() []byte { return b.text.kept }

// Fill encodes frame into b. It returns ErrTooLong if the frame does not fit.
func (b *FrameBuffer) Fill(ctx context.Context, frame Content) error {
	b.text = measure{ctx: ctx, limit: BufferBytes, keep: BufferBytes, kept: b.text.kept[:0]}
	b.yielding = yieldingWriter{w: &b.text}
	b.out.w, b.out.err = &b.yielding, nil
	frame(&b.out)
	return b.out.err
}

// Release returns b to the pool.
func (b *FrameBuffer) Release() {
	b.text.ctx, b.out.err = nil, nil
	if max(cap(b.text.kept), b.out.scratch.Cap()) <= pooledFrameBytes {
		frameBuffers.Put(b)
	}
}
