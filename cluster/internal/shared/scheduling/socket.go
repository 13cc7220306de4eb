package scheduling

import (
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// socket is the poller's record of a connection or a listener. Waiting for it allocates nothing, and
// the poller takes none of its locks, because either can mean waiting behind the service's goroutines.
type socket struct {
	poller *poller
	raw    syscall.RawConn
	// fd may belong to another file once closed is set, which at worst causes a needless wake.
	fd     uintptr
	closed atomic.Bool
	added  time.Time

	// reading lets one goroutine wait at a time, so that each wake reaches the only waiter. It guards alone.
	reading sync.Mutex
	alone   pollSet
	// waiting is set while that goroutine needs the poller. wake has capacity 1.
	waiting atomic.Bool
	wake    chan struct{}

	// applyDeadline sets the read deadline of the connection or listener.
	applyDeadline func(time.Time) error
	// mu guards deadline, which is the owner's. After interrupt, the socket itself has an earlier one.
	mu       sync.Mutex
	deadline time.Time
	// lifetime is the time from added to deadline, for the poller. It is 0 if there is no deadline.
	lifetime atomic.Int64
}

// awaitReadable blocks while the poller is active and a read would have to wait.
func (s *socket) awaitReadable() {
	if !s.poller.active.Load() {
		return
	}
	s.reading.Lock()
	defer s.reading.Unlock()
	s.waiting.Store(true)
	defer s.waiting.Store(false)
	for s.poller.active.Load() && s.wouldBlock() {
		<-s.wake
	}
}

// wouldBlock reports whether the socket is open, within its deadline, and has nothing to read. s.reading must be held.
func (s *socket) wouldBlock() bool {
	if s.closed.Load() || s.expired() {
		return false
	}
	s.alone.poll([]*socket{s})
	return !s.alone.ready(0)
}

// expired reports whether the owner's deadline has passed.
func (s *socket) expired() bool {
	lifetime := time.Duration(s.lifetime.Load())
	return lifetime != 0 && time.Since(s.added) >= lifetime
}

func (s *socket) setDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lifetime time.Duration
	if !t.IsZero() {
		lifetime = max(t.Sub(s.added), 1)
	}
	s.deadline = t
	s.lifetime.Store(int64(lifetime))
	return s.applyDeadline(t)
}

// interrupt ends a read that waits in Go's network poller. The reader then calls resume.
func (s *socket) interrupt() {
	_ = s.applyDeadline(time.Unix(1, 0)) // fails only if the socket is closed, which ends the read too
}

// resume undoes interrupt, and reports whether the owner's deadline allows another read.
func (s *socket) resume() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.deadline.IsZero() && time.Until(s.deadline) <= 0 {
		return false
	}
	_ = s.applyDeadline(s.deadline) // if the socket is closed, the next read says so
	return true
}

// close must be called after the connection or listener was closed.
func (s *socket) close() {
	s.closed.Store(true)
	lifecycle.Wake(s.wake)
	s.poller.remove(s)
}
