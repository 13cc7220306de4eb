package transport

import (
	"fmt"
	"slices"
	"sync"
)

// sendQueue queues frames from many senders for a connection's single writer goroutine. Adding a frame
// never blocks. The flow-control window bounds the queue, so only a peer that violates the protocol
// can make it reach its limit.
type sendQueue struct {
	// limit is the maximum number of queued frames.
	limit int
	// wake has capacity 1, and signals the writer when a frame is queued or the queue closes.
	wake chan struct{}

	mu struct {
		sync.Mutex
		frames []frame
		closed bool
	}
}

// sendQueueSpare is the extra capacity for pings and pongs. With a well-behaved peer, at most one or
// two are queued.
const sendQueueSpare = 16

// newSendQueue returns a queue for the given number of concurrent requests. Each can have two frames
// queued on the client (request and cancel), or one on the server.
func newSendQueue(requests int) *sendQueue {
	return &sendQueue{limit: 2*requests + sendQueueSpare, wake: make(chan struct{}, 1)}
}

// put queues a frame. An error means that the frame will never be written.
func (o *sendQueue) put(f frame) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.mu.closed:
		return ErrConnLost
	case len(o.mu.frames) >= o.limit:
		return fmt.Errorf("%w: more than %d frames are queued because the peer is not reading", ErrMalformed, o.limit)
	}
	o.mu.frames = append(o.mu.frames, f)
	o.signal()
	return nil
}

// withdraw removes the request with the given ID from the queue. It reports whether the request was
// still queued, and therefore never sent.
func (o *sendQueue) withdraw(id uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.mu.frames, func(f frame) bool { return f.typ == frameRequest && f.id == id })
	if i < 0 {
		return false
	}
	o.mu.frames = slices.Delete(o.mu.frames, i, i+1)
	return true
}

// take dequeues all frames, which count as sent from now on, and reports whether the queue is still
// open. It reuses the memory of the previous batch, which the caller passes in.
func (o *sendQueue) take(previous []frame) (batch []frame, open bool) {
	clear(previous)
	o.mu.Lock()
	defer o.mu.Unlock()
	batch = o.mu.frames
	o.mu.frames = previous[:0]
	return batch, !o.mu.closed
}

// close closes the queue and returns the frames that were never sent.
func (o *sendQueue) close() []frame {
	o.mu.Lock()
	defer o.mu.Unlock()
	left := o.mu.frames
	o.mu.frames = nil
	o.mu.closed = true
	o.signal()
	return left
}

// signal wakes the writer without blocking.
func (o *sendQueue) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}
