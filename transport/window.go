package transport

import (
	"context"
	"slices"
	"sync"
)

// window limits the number and total size of the requests in flight on one
// connection. Both ends keep a window with the server's limits. The client queues
// calls in order until they fit. If a client exceeds the limits, the server stops
// reading.
type window struct {
	maxRequests, maxBytes int

	mu struct {
		sync.Mutex
		// 0 <= requests <= maxRequests and 0 <= bytes <= maxBytes.
		requests, bytes int
		// waiting is the FIFO queue of blocked requests. Its first entry never fits the window.
		waiting []*waiter
		closed  bool
	}
}

// waiter is a request that waits for capacity.
type waiter struct {
	size int
	// granted is closed when the request is admitted or the window is closed.
	granted chan struct{}
}

func newWindow(maxRequests, maxBytes int) *window {
	return &window{maxRequests: maxRequests, maxBytes: maxBytes}
}

// acquire blocks until a request with a body of size bytes fits, ctx is done or the window is
// closed. A size above maxBytes would never fit, so callers must check the body limit first.
func (w *window) acquire(ctx context.Context, size int) error {
	wait, err := w.enter(size)
	if wait == nil {
		return err
	}
	select {
	case <-wait.granted:
		return w.state()
	case <-ctx.Done():
		w.cancelWait(wait)
		return ctx.Err()
	}
}

// enter reserves capacity and returns nil, or queues the request and returns its waiter.
func (w *window) enter(size int) (*waiter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.mu.closed:
		return nil, ErrConnLost
	case len(w.mu.waiting) == 0 && w.fits(size):
		w.mu.requests++
		w.mu.bytes += size
		return nil, nil
	}
	wait := &waiter{size: size, granted: make(chan struct{})}
	w.mu.waiting = append(w.mu.waiting, wait)
	return wait, nil
}

// cancelWait cancels a wait. If capacity was granted concurrently, cancelWait releases it.
func (w *window) cancelWait(wait *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch i := slices.Index(w.mu.waiting, wait); {
	case w.mu.closed:
	case i >= 0:
		w.mu.waiting = slices.Delete(w.mu.waiting, i, i+1)
		w.grant()
	default:
		w.releaseLocked(wait.size)
	}
}

// release frees the capacity of one request.
func (w *window) release(size int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseLocked(size)
}

func (w *window) releaseLocked(size int) {
	w.mu.requests--
	w.mu.bytes -= size
	w.grant()
}

// grant admits waiting requests in order while they fit. w.mu must be held.
func (w *window) grant() {
	for len(w.mu.waiting) > 0 && w.fits(w.mu.waiting[0].size) {
		first := w.mu.waiting[0]
		w.mu.waiting = w.mu.waiting[1:]
		w.mu.requests++
		w.mu.bytes += first.size
		close(first.granted)
	}
}

func (w *window) fits(size int) bool {
	return w.mu.requests < w.maxRequests && w.mu.bytes+size <= w.maxBytes
}

// state returns ErrConnLost if the window is closed.
func (w *window) state() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.closed {
		return ErrConnLost
	}
	return nil
}

// close fails all pending and future acquire calls with ErrConnLost.
func (w *window) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.closed = true
	for _, wait := range w.mu.waiting {
		close(wait.granted)
	}
	w.mu.waiting = nil
}
