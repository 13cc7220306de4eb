// Package logqueue keeps a slow or blocked log from delaying the code that logs.
//
// A [Queue] writes lines in order on a goroutine that exists only while there are lines to write. A
// caller waits until its line is written, so a healthy log behaves as if there were no queue: no
// line is lost in a burst, and a program can read the log, or exit, as soon as the call returns.
//
// That wait is paid from a credit of at most maxWait. Slow writes use the credit up, and only fast
// writes earn it back. Without credit, callers leave their lines in the queue, which drops the oldest
// when it is full. The newest lines stay because they say why a node has stopped.
//
// Callers wait on channels and timers, and no lock is held during a write, so that virtual time
// (testing/synctest) advances while a log is blocked. For the same reason, a caller should hold no
// mutex that other goroutines need.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// maxLines and maxBytes bound the lines whose callers have returned.
	maxLines = 8192
	maxBytes = 4 << 20
	// maxWait is the longest wait of a caller. It is well below the default leader lease.
	maxWait = 100 * time.Millisecond
	// fastWrite is the longest write that earns credit, and what it earns.
	fastWrite = 2 * time.Millisecond
	// reportPause keeps the reports of dropped lines from taking much of a slow writer's time.
	reportPause = 10 * time.Second
)

// DroppedMessage is the message of the line that reports dropped lines.
const DroppedMessage = "dropped log lines because the log was blocked, too slow or closed"

// Queue is a bounded queue of log lines. It needs no closing, and is safe for concurrent use.
type Queue struct {
	report func(dropped uint64)

	// mu guards the other fields. It is never held during a write.
	mu    sync.Mutex
	lines []*line
	bytes int
	// newest is the last line that was added, or nil if the queue's goroutine is not running.
	newest *line
	// since is when the current write began, or when the last one ended.
	since time.Time
	// credit is how long callers wait for the current write.
	credit              time.Duration
	written             int
	dropped, unreported uint64
	reported            time.Time
	// failing is set if the last write failed, so that a report would be lost too.
	failing bool
	// abandoned is set from a Flush that timed out until the queue is empty.
	abandoned bool
}

type line struct {
	// write reports whether it has succeeded. late is set if the caller has already returned.
	write func(late bool) bool
	size  int
	late  bool
	// done is closed when the line has been written or dropped.
	done chan struct{}
}

// New returns an empty queue. The queue calls report between two lines to say how many it has dropped
// since the last call. report must write to the log directly.
func New(report func(dropped uint64)) *Queue { return &Queue{report: report, credit: maxWait} }

// Dropped returns the number of lines that were dropped or whose write failed.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// add queues a line of about size bytes, and waits for it as long as the credit allows.
func (q *Queue) add(size int, write func(late bool) bool) {
	l := &line{write: write, size: size, done: make(chan struct{})}
	q.mu.Lock()
	if q.newest == nil {
		idle := time.Since(q.since)
		q.since = time.Now()
		go q.drain(idle)
	}
	q.lines, q.bytes, q.newest = append(q.lines, l), q.bytes+size, l
	if wait := q.credit - time.Since(q.since); wait > 0 {
		q.mu.Unlock()
		if await(l.done, wait) {
			return
		}
		q.mu.Lock()
	}
	l.late = true
	q.trimLocked(maxLines)
	q.mu.Unlock()
}

// trimLocked drops the oldest lines until at most keep lines and maxBytes are left. It keeps the newest line.
func (q *Queue) trimLocked(keep int) {
	for len(q.lines) > 1 && (len(q.lines) > keep || q.bytes > maxBytes) {
		close(q.popLocked().done)
		q.dropped++
		q.unreported++
	}
}

func (q *Queue) popLocked() *line {
	l := q.lines[0]
	q.lines[0] = nil
	q.lines, q.bytes = q.lines[1:], q.bytes-l.size
	return l
}

// drain writes lines until the queue is empty. idle is how long the queue was empty before.
func (q *Queue) drain(idle time.Duration) {
	var current *line
	defer func() {
		// The logger has panicked or called runtime.Goexit. Its caller cannot be told, so the line counts as dropped.
		if _ = recover(); current != nil && q.finish(current, false, 0) {
			go q.drain(0)
		}
	}()
	for more := true; more; idle = 0 {
		var late bool
		current, late = q.next()
		more = q.finish(current, current.write(late), idle)
		current = nil
	}
}

// next takes the oldest line from the queue, which must not be empty, or returns a report that is due.
func (q *Queue) next() (l *line, late bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.since = time.Now() // the wait for a CPU is not the log's fault
	if dropped := q.unreported; dropped > 0 && !q.failing && (len(q.lines) == 1 || time.Since(q.reported) >= reportPause) {
		q.unreported, q.reported = 0, time.Now()
		return &line{write: func(bool) bool { q.report(dropped); return true }}, false
	}
	l = q.popLocked()
	return l, l.late
}

// finish accounts for a write, releases its caller, and reports whether more lines are queued.
func (q *Queue) finish(l *line, ok bool, idle time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if took := time.Since(q.since); took <= fastWrite {
		q.credit = min(q.credit+fastWrite+idle/10, maxWait)
	} else {
		q.credit = max(q.credit-took, 0)
	}
	q.since, q.failing = time.Now(), !ok
	if l.done == nil { // a report, which a line always follows
		return true
	}
	q.written++
	if !ok {
		q.dropped++
		q.unreported++
	}
	if len(q.lines) == 0 {
		q.lines, q.newest, q.abandoned = nil, nil, false
	}
	close(l.done)
	return q.newest != nil
}

// await reports whether done was closed within limit.
func await(done <-chan struct{}, limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// Writer is an io.Writer that queues each write as one line.
type Writer struct {
	*Queue
	out io.Writer
}

// Writer returns a writer that writes to out through q.
func (q *Queue) Writer(out io.Writer) *Writer { return &Writer{q, out} }

// Write queues a copy of p. It never fails.
func (w *Writer) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	w.add(len(text), func(bool) bool {
		_, err := w.out.Write(text)
		return err == nil
	})
	return len(p), nil
}
