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
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web/api"
)

// stream is a response of server-sent events (SSE). Two goroutines write to it: the request's goroutine
// and, for a moment, that of the keep-alive timer.
type stream struct {
	w       http.ResponseWriter
	cfg     Config
	control *http.ResponseController
	// timer sends the keep-alive comments. A waiting goroutine would cost each stream a stack. It is nil
	// unless the stream is open, and timerMu guards it.
	timer   *time.Timer
	timerMu sync.Mutex
	// opened reports whether the response is committed to be a stream. Only the request's goroutine accesses it.
	opened bool
	// turn is a lock that guards w and control while a frame is written. A client can prolong a write by
	// at most cfg.EventTimeout.
	turn semaphore
	// framing limits how many large events all streams of the handler encode at a time. A thousand
	// watches of one large result must not starve the node's own goroutines.
	framing semaphore
	// authorize is called on the timer's goroutine before each keep-alive comment. An error ends the stream.
	authorize func() error
}

func newStream(w http.ResponseWriter, cfg Config, framing semaphore) *stream {
	return &stream{w: w, cfg: cfg, framing: framing, control: http.NewResponseController(w), turn: make(semaphore, 1)}
}

// CheckStreaming returns an error that names the cause if w cannot flush, and so cannot carry a
// watch. That is the case if middleware wraps the server's ResponseWriter in a type with neither a
// Flush nor an Unwrap method. CheckStreaming writes nothing to w.
func CheckStreaming(w http.ResponseWriter) error {
	for {
		switch inner := w.(type) {
		case http.Flusher, interface{ FlushError() error }:
			return nil
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return fmt.Errorf("cannot stream: the server's middleware wraps the ResponseWriter in %T, which has no Flush or Unwrap method: %w",
				w, http.ErrNotSupported)
		}
	}
}

func setStreamHeader(header http.Header) {
	header.Set("Content-Type", api.EventStreamType)
	// Compressing middleware and proxies would hold the events back.
	header.Set("Cache-Control", "no-store, no-transform")
	// Disable response buffering in nginx and similar proxies.
	header.Set("X-Accel-Buffering", "no")
}

// open sets the header and starts the keep-alive comments, unless it has done so already. They continue
// until close. If one cannot be written, or authorize fails, the stream calls cancel with the error.
//
// The header is sent with the first frame. A flush before any write would bypass middleware that
// completes the header in Write, as for compression.
func (s *stream) open(authorize func() error, cancel context.CancelCauseFunc) {
	if s.opened {
		return
	}
	s.opened, s.authorize = true, authorize
	setStreamHeader(s.w.Header())
	s.timerMu.Lock()
	defer s.timerMu.Unlock()
	s.timer = time.AfterFunc(s.cfg.KeepAlive, func() {
		if !s.rearm() {
			return
		}
		if err := s.keepAlive(); err != nil {
			cancel(err)
		}
	})
}

// rearm schedules the next keep-alive comment, and reports whether the stream is still open.
func (s *stream) rearm() bool {
	s.timerMu.Lock()
	defer s.timerMu.Unlock()
	if s.timer != nil {
		s.timer.Reset(s.cfg.KeepAlive)
	}
	return s.timer != nil
}

// close waits for a keep-alive comment that is being written. Nothing uses the ResponseWriter afterwards.
func (s *stream) close() {
	s.turn <- struct{}{} // never released
	s.timerMu.Lock()
	defer s.timerMu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

// permanentErrors lists the errors after which a client must not simply reconnect.
var permanentErrors = []error{cluster.ErrSlow, cluster.ErrNoLeader, cluster.ErrTooLarge, ErrUnauthenticated, ErrForbidden}

// end returns err if the stream has not been opened, so that it becomes an error response. Otherwise it
// returns nil, after sending an error event if the client must not simply reconnect, or reconnectSoon with lastID after errAged.
func (s *stream) end(err error, lastID string) error {
	if !s.opened {
		return err
	}
	if slices.ContainsFunc(permanentErrors, func(known error) bool { return errors.Is(err, known) }) {
		_ = s.send(context.Background(), eventframe.Of(eventframe.Field(api.EventError), problemOf(err))) // the stream ends anyway
	} else if errors.Is(err, errAged) {
		_ = s.send(context.Background(), reconnectSoon(lastID))
	}
	return nil
}

var keepAliveComment = []byte(": keep-alive\n\n")

// keepAlive writes an SSE comment, which clients ignore, unless an event is being written.
func (s *stream) keepAlive() error {
	select {
	case s.turn <- struct{}{}:
		defer s.turn.release()
		if err := s.authorize(); err != nil {
			return err
		}
		return s.write(keepAliveComment, s.cfg.EventTimeout)
	default:
		return nil
	}
}

func (s *stream) send(ctx context.Context, frame jsonwrite.Content) error {
	small := jsonwrite.NewFrameBuffer()
	err := small.Fill(ctx, frame)
	if errors.Is(err, jsonwrite.ErrTooLong) {
		small.Release()
		return s.sendLarge(ctx, frame)
	}
	defer small.Release()
	if err != nil {
		return err
	}
	s.turn <- struct{}{}
	defer s.turn.release()
	return s.write(small.Bytes(), s.cfg.EventTimeout)
}

// sendLarge sends a frame of more than BufferBytes.
func (s *stream) sendLarge(ctx context.Context, frame jsonwrite.Content) error {
	job := account.JobOf(ctx)
	if err := job.Reserve(ctx, account.Queries, streamingBytes); err != nil {
		return err
	}
	defer job.Release(account.Queries, streamingBytes)
	s.turn <- struct{}{}
	defer s.turn.release()
	pieces := &largeFrame{stream: s, ctx: ctx, timeLeft: s.cfg.EventTimeout}
	if err := pieces.resume(); err != nil {
		return err
	}
	defer pieces.pause()
	out := bufio.NewWriterSize(pieces, jsonwrite.BufferBytes)
	if err := frame.Stream(out); err != nil {
		return err
	}
	return out.Flush()
}

// semaphore has one element for each token that is taken.
type semaphore chan struct{}

func (t semaphore) acquire(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t semaphore) release() { <-t }

// largeFrame writes one frame in pieces. It holds a token while a piece is encoded, but
// not while the client reads it.
type largeFrame struct {
	stream   *stream
	ctx      context.Context
	timeLeft time.Duration // remainder of EventTimeout; only time spent writing to the client counts
	holding  bool
}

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

// write writes and flushes all or part of a frame. The caller must hold s.turn. After an error the stream
// is unusable.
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
	// Clear the deadline between frames, including the server's own. HTTP/2 resets the stream when the
	// deadline passes, even if no write is in progress.
	return s.setDeadline(time.Time{})
}

// setDeadline sets the write deadline. If the ResponseWriter does not support deadlines, only the
// server's own timeouts apply.
func (s *stream) setDeadline(at time.Time) error {
	if err := s.control.SetWriteDeadline(at); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}
