package web

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
)

// keepAliveFrame is a comment, which clients skip.
const keepAliveFrame = ": keep-alive\n\n"

// stream is an answer of server-sent events. Two goroutines write to it: that
// of the request, and one that keeps the stream alive.
type stream struct {
	w       http.ResponseWriter
	cfg     Config
	control *http.ResponseController
	// keeper is the goroutine that keeps the stream alive.
	keeper sync.WaitGroup
	// opened says that the header is sent. It belongs to the goroutine of the
	// request.
	opened bool
	// turn holds a token while a frame is written: whoever has put it there
	// may use w and control. That takes cfg.EventTimeout at most.
	turn chan struct{}
	// framing is shared with the other streams of the handler.
	framing tokens
}

func newStream(w http.ResponseWriter, cfg Config, framing tokens) *stream {
	return &stream{w: w, cfg: cfg, framing: framing, control: http.NewResponseController(w), turn: make(chan struct{}, 1)}
}

// open sends the header at its first call, and starts to keep the stream alive
// until ctx ends; cancel is called when that cannot be done any more.
func (s *stream) open(ctx context.Context, cancel context.CancelFunc) error {
	if s.opened {
		return nil
	}
	s.w.Header().Set("Content-Type", "text/event-stream")
	// Proxies of the nginx kind would gather events otherwise.
	s.w.Header().Set("X-Accel-Buffering", "no")
	err := s.control.Flush()
	// A flush to a client that is gone has used up the header too.
	s.opened = !errors.Is(err, http.ErrNotSupported)
	if err != nil {
		return fmt.Errorf("opening a stream: %w", err)
	}
	s.keeper.Go(func() {
		defer cancel()
		s.keepAlive(ctx)
	})
	return nil
}

// lasting are the errors for which a watch must not simply be opened again.
var lasting = []error{cluster.ErrSlow, cluster.ErrNoLeader, cluster.ErrTooLarge, ErrUnauthenticated, errForbidden}

// end returns err while the client can still be told of it by an answer, else
// nil. The end of an open stream says all, but when the client must not simply
// open it again.
func (s *stream) end(err error) error {
	if !s.opened {
		return err
	}
	if slices.ContainsFunc(lasting, func(known error) bool { return errors.Is(err, known) }) {
		_ = s.send(context.Background(), frameOf(eventField(errorEvent), problemOf(err))) // the stream ends anyway
	}
	return nil
}

// wait returns when nothing writes to the stream any more. The context given
// to open must have ended.
func (s *stream) wait() { s.keeper.Wait() }

// keepAlive writes comments until ctx ends or the client takes none.
func (s *stream) keepAlive(ctx context.Context) {
	ticker := time.NewTicker(s.cfg.KeepAlive)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if s.comment() != nil {
				return
			}
		}
	}
}

// comment writes one comment, or nothing while an event is being written: the
// stream is not silent then.
func (s *stream) comment() error {
	select {
	case s.turn <- struct{}{}:
		defer s.endTurn()
		return s.write([]byte(keepAliveFrame), s.cfg.EventTimeout)
	default:
		return nil
	}
}

// send writes a frame.
func (s *stream) send(ctx context.Context, frame content) error {
	small := measure{ctx: ctx, limit: bufferBytes, keep: bufferBytes}
	err := frame.writeTo(&small)
	s.turn <- struct{}{}
	defer s.endTurn()
	switch {
	case err == nil:
		return s.write(small.kept, s.cfg.EventTimeout)
	case !errors.Is(err, errTooLong):
		return err
	}
	pieces := &largeFrame{stream: s, ctx: ctx, timeLeft: s.cfg.EventTimeout}
	if err := pieces.resume(); err != nil {
		return err
	}
	defer pieces.pause()
	out := bufio.NewWriterSize(pieces, bufferBytes)
	if err := frame.writeTo(out); err != nil {
		return err
	}
	return out.Flush()
}

// tokens is a semaphore that limits how many large events are encoded at a time. A
// thousand watches of one large result must not starve the node's own goroutines.
type tokens chan struct{}

func (t tokens) acquire(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t tokens) release() { <-t }

// largeFrame writes one frame in pieces. It holds a token while a piece is encoded, but
// not while the client reads it.
type largeFrame struct {
	stream   *stream
	ctx      context.Context
	timeLeft time.Duration // of EventTimeout, which only the client's reading uses up
	holding  bool
}

// Write implements io.Writer.
func (f *largeFrame) Write(piece []byte) (int, error) {
	f.pause()
	start := time.Now()
	if err := f.stream.write(piece, f.timeLeft); err != nil {
		return 0, err
	}
	f.timeLeft -= time.Since(start)
	return len(piece), f.resume()
}

func (f *largeFrame) resume() error {
	err := f.stream.framing.acquire(f.ctx)
	f.holding = err == nil
	return err
}

func (f *largeFrame) pause() {
	if f.holding {
		f.stream.framing.release()
		f.holding = false
	}
}

func (s *stream) endTurn() { <-s.turn }

// write sends a frame, or a piece of one, in the caller's turn, and waits until it is on its way.
// After an error the stream is broken.
func (s *stream) write(frame []byte, timeout time.Duration) error {
	if err := s.setDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := s.w.Write(frame); err != nil {
		return err
	}
	if err := s.control.Flush(); err != nil {
		return err
	}
	// Between frames there is no deadline, neither this one nor that of the
	// server: HTTP/2 would end the stream when it passes, even though nothing
	// is being written.
	return s.setDeadline(time.Time{})
}

// setDeadline bounds the writes that follow. A ResponseWriter that knows no
// deadlines leaves the bound to its server.
func (s *stream) setDeadline(at time.Time) error {
	if err := s.control.SetWriteDeadline(at); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}
