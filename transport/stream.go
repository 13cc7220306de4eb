package transport

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Buffer sizes of an RPC connection. One system call can move a few hundred small frames. Larger
// bodies bypass the buffers.
const (
	readBufferBytes  = 64 << 10
	writeBufferBytes = 64 << 10
)

// pingsPerIdleTimeout is the number of pings that the client sends per idle timeout, so that a few late
// pings do not close a healthy connection.
const pingsPerIdleTimeout = 4

// stream carries frames over one connection. Its owner reads, one writer goroutine writes, and any
// goroutine may queue frames.
type stream struct {
	conn *conn
	// reader is used only by the owner.
	reader *bufio.Reader
	// out holds the frames that the writer has yet to send.
	out *sendQueue
	// idleTimeout is how long a read or write may make no progress.
	idleTimeout time.Duration
	// maxBody is the largest frame body that this end accepts, in bytes. It is at least
	// maxFailureBytes, even if Config.MaxBodyBytes is smaller.
	maxBody int
	// pings is set on the client side, which sends pings.
	pings bool
	// beforeWrite is called by the writer just before it writes each frame. It is nil on the client.
	beforeWrite func(frame)
	// writeError has capacity 1, and passes the writer's error to the reader.
	writeError chan error
}

// newStream returns the stream for a connection that has completed its handshake and allows the
// given number of concurrent requests.
func newStream(c *conn, requests int, cfg Config) *stream {
	return &stream{
		conn:        c,
		reader:      bufio.NewReaderSize(idleTimeoutConn{c, cfg.SilenceTimeout}, c.bufferSize(readBufferBytes)),
		out:         newSendQueue(requests),
		idleTimeout: cfg.SilenceTimeout,
		maxBody:     max(cfg.MaxBodyBytes, maxFailureBytes),
		writeError:  make(chan error, 1),
	}
}

// receive passes frames to handle until that or the connection fails, and returns the cause. If the
// writer failed first, receive returns the writer's error.
func (s *stream) receive(handle func(frame) error) error {
	for {
		f, err := readFrame(s.reader, s.maxBody)
		if err != nil {
			select {
			case err = <-s.writeError:
			default:
			}
			return err
		}
		if err := handle(f); err != nil {
			return err
		}
	}
}

// write sends queued frames until the queue is closed or the connection fails. It then closes the
// connection, which also stops the reader.
func (s *stream) write() {
	defer s.conn.Close()
	var ticks <-chan time.Time
	if s.pings {
		ticks = time.Tick(s.idleTimeout / pingsPerIdleTimeout)
	}
	w := bufio.NewWriterSize(idleTimeoutConn{s.conn, s.idleTimeout}, s.conn.bufferSize(writeBufferBytes))
	var batch []frame
	for open := true; open; {
		select {
		case <-s.out.wake:
		case <-ticks:
			s.out.put(frame{typ: framePing})
		}
		var err error
		if batch, open, err = s.drain(w, batch); err != nil {
			s.writeError <- err
			return
		}
	}
}

// drain writes until the queue is empty and only then flushes, so frames queued in the meantime
// share a system call. It yields once before flushing, so that callers just woken by a reply can
// queue their next request. That triples throughput with 64 callers, and costs a few percent with
// one.
func (s *stream) drain(w *bufio.Writer, batch []frame) (previous []frame, open bool, err error) {
	for yielded := false; ; {
		batch, open = s.out.take(batch)
		switch {
		case !open:
			return batch, false, nil
		case len(batch) > 0:
			yielded = false
			if err := s.writeBatch(w, batch); err != nil {
				return batch, true, err
			}
		case yielded || w.Buffered() == 0:
			return batch, true, w.Flush()
		default:
			yielded = true
			runtime.Gosched()
		}
	}
}

func (s *stream) writeBatch(w *bufio.Writer, batch []frame) error {
	for _, f := range batch {
		if s.beforeWrite != nil {
			s.beforeWrite(f)
		}
		if err := writeFrame(w, f); err != nil {
			return err
		}
	}
	return nil
}

// idleTimeoutConn sets a fresh deadline for every read and write, so that a peer that
// stalls in mid-frame or stops reading is disconnected.
type idleTimeoutConn struct {
	net.Conn
	timeout time.Duration
}

func (p idleTimeoutConn) Read(b []byte) (int, error) {
	p.SetReadDeadline(time.Now().Add(p.timeout))
	return p.Conn.Read(b)
}

// Write writes in pieces, so that the deadline limits a stall and not the transfer of a large body.
func (p idleTimeoutConn) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		p.SetWriteDeadline(time.Now().Add(p.timeout))
		n, err = p.Conn.Write(b[written:min(written+writeBufferBytes, len(b))])
	}
	return written, err
}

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
