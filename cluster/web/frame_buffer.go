package web

import (
	"context"
	"sync"
)

// frameBuffer encodes a frame of at most bufferBytes. Streams share the buffers, so that an event
// allocates none and an idle stream holds none.
type frameBuffer struct {
	text     measure
	yielding yieldingWriter
	out      jsonWriter
}

var frameBuffers = sync.Pool{New: func() any { return new(frameBuffer) }}

// pooledFrameBytes is the largest buffer that is used again. The node's account does not cover the pool.
const pooledFrameBytes = 4 << 10

// fill encodes frame into b.text.kept. It returns errTooLong if the frame does not fit.
func (b *frameBuffer) fill(ctx context.Context, frame content) error {
	b.text = measure{ctx: ctx, limit: bufferBytes, keep: bufferBytes, kept: b.text.kept[:0]}
	b.yielding = yieldingWriter{w: &b.text}
	b.out.w, b.out.err = &b.yielding, nil
	frame(&b.out)
	return b.out.err
}

// release returns b to the pool.
func (b *frameBuffer) release() {
	b.text.ctx, b.out.err = nil, nil
	if max(cap(b.text.kept), b.out.scratch.Cap()) <= pooledFrameBytes {
		frameBuffers.Put(b)
	}
}
