package history

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/shares"
)

const (
	// segmentBytes is the size at which a segment is written. A reader loads a whole segment.
	segmentBytes = 1 << 20
	// segmentsPerLimit makes the segments of a small history smaller, because it is trimmed by
	// whole segments.
	segmentsPerLimit = 16
	// MaxChangeBytes is the highest Options.ChangeBytes, and maxSegmentBytes follows from it.
	MaxChangeBytes  = shares.MaxChange
	maxSegmentBytes = MaxChangeBytes + 64<<20
	// wakeBytes is the memory of queued changes at which Run records them. At queueBytes the apply
	// goroutine does that itself, because it has outrun Run and a gap would lose all older history.
	wakeBytes  = 256 << 10
	queueBytes = 8 << 20
	// tickInterval is how often Run records fewer changes, and applies the limits.
	tickInterval = time.Second
)

// queue holds the published changes that are not encoded yet.
type queue struct {
	// wake has capacity 1.
	wake chan struct{}
	// gap is the revision of the last jump, and cut is that of the last change that ended the history of all paths.
	gap, cut atomic.Uint64
	// outlined is the revision of the last outline. It is stored under mu.
	outlined atomic.Uint64

	mu      sync.Mutex
	batches []batch
	// bytes is the memory of all batches, and largest that of the largest.
	bytes, largest int
	// revision is that of the last published tree.
	revision uint64
}

// batch is the changes of one published state. Without changes, it is a jump to revision.
type batch struct {
	changes  []fsm.Change
	revision uint64
	// cut marks the jump over a change that is too large.
	cut bool
	// skipped has the published changes, if some of them are cut or replaced by outlines.
	skipped []fsm.Change
}

// Add queues the changes of a state. The apply goroutine calls it with every state, before it
// publishes that. Add blocks only if the store has fallen far behind.
func (s *Store) Add(state fsm.State) {
	if s == nil {
		return
	}
	switch bytes := s.enqueue(state); {
	case bytes >= queueBytes:
		s.mu.Lock()
		s.flush()
		s.unlock()
	case bytes >= wakeBytes:
		signal(s.queue.wake)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// encodedBytes estimates the size of a stored change.
func encodedBytes(change fsm.Change) (bytes int64) {
	for _, write := range change.Writes {
		bytes += write.EncodedBytes()
	}
	return bytes
}

// limit returns the size of the largest change that the store keeps if there are no cursors.
func (s *Store) limit() int64 { return min(s.opt.Bytes, int64(s.opt.ChangeBytes)) }

// fits reports whether the store keeps a change of the given size.
func (s *Store) fits(size int64, state fsm.State) bool {
	return size <= s.limit() || size <= min(HoldFactor*s.opt.Bytes, int64(s.opt.ChangeBytes)) && len(state.Cursors()) > 0
}

// enqueue returns the memory of the changes that were queued before, so that one large batch does not
// make the apply goroutine wait. It decides what is too large before the state is published, so that all
// members report the same oldest revision with that state.
func (s *Store) enqueue(state fsm.State) (bytes int) {
	q, next, cut := &s.queue, batch{changes: state.Changes, revision: state.Tree.Revision()}, -1
	if state.Undo != nil {
		next.changes = state.Undo
	}
	published := next.changes
	for i, change := range published {
		size := encodedBytes(change)
		bytes += max(change.Bytes(), int(min(size, queueBytes)))
		switch {
		case s.fits(size, state) && !change.Incomplete():
		case state.Level < fsm.OutlineLevel || change.Reasons.Has(fsm.ReasonRestore):
			cut = i
		default:
			if next.skipped == nil {
				next.changes, next.skipped = slices.Clone(published), published
			}
			next.changes[i] = outlineOf(change)
			s.noteOutline(change.Revision)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case next.revision == q.revision:
		return 0
	case state.Undo == nil && q.revision+uint64(len(next.changes)) != next.revision:
		next.changes = nil
		q.gap.Store(next.revision)
	case cut >= 0:
		revision := next.changes[cut].Revision
		q.gap.Store(revision)
		q.cut.Store(revision)
		q.batches = append(q.batches, batch{revision: revision, cut: true, skipped: published})
		next.changes = append([]fsm.Change{}, next.changes[cut+1:]...) // not nil
	}
	if state.Undo != nil {
		bytes = min(bytes, queueBytes/2) // the write after a restore must not have to record that
	}
	before := q.bytes
	q.largest = max(q.largest, bytes)
	q.batches, q.revision, q.bytes = append(q.batches, next), next.revision, q.bytes+bytes
	if next.changes == nil || cut >= 0 || bytes >= wakeBytes || state.Undo != nil {
		return max(before, wakeBytes)
	}
	return before - max(q.largest-queueBytes/2, 0) // a small write must not have to record one large removal
}

func (q *queue) take() []batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.batches
	q.batches, q.bytes, q.largest = nil, 0, 0
	return taken
}

// Run records the queued changes and applies the limits, until ctx is done. It must not start
// before the node has loaded its snapshot.
func (s *Store) Run(ctx context.Context) {
	tick := time.NewTimer(lifecycle.UntilTick(tickInterval))
	defer tick.Stop()
	for periodic := true; ; {
		s.mu.Lock()
		if s.flush(); periodic || s.mu.bytes > s.opt.Bytes {
			s.trim()
		}
		s.release()
		s.unlock()
		select {
		case <-s.queue.wake:
			periodic = false
		case <-tick.C:
			tick.Reset(lifecycle.UntilTick(tickInterval))
			periodic = true
		case <-ctx.Done():
			return
		}
	}
}

// flush records the queued changes. mu must be held.
func (s *Store) flush() {
	now := time.Now()
	for _, b := range s.queue.take() {
		if b.changes == nil && !b.cut {
			s.jump(b.revision)
			continue
		}
		if s.start(); b.cut {
			s.opt.Log.Warn("a change is too large for the history, which now begins after it", "revision", b.revision, "limit_bytes", s.limit())
			s.jump(b.revision)
			s.dropUpTo(b.revision)
		}
		for _, change := range b.skipped {
			change.AllTemporary() // see fsm.Machine.DeferTemporary
		}
		for _, change := range b.changes {
			s.record(change, timeOf(change.Time, now))
		}
	}
	s.start()
}

// start removes the changes beyond the snapshot that the node has started from. The Raft log
// brings them back, and their files may not have been synced.
func (s *Store) start() {
	if s.mu.started {
		return
	}
	s.mu.started = true
	snapshot := s.mu.open.after
	for i := len(s.mu.files) - 1; i >= 0 && s.mu.files[i].last > snapshot; i-- {
		if s.mu.files[i].after >= snapshot {
			s.remove(i)
		} else {
			s.narrow(i, 0, snapshot, false)
		}
	}
}

// record adds a change that was made at the given time.
func (s *Store) record(change fsm.Change, at time.Time) {
	if skipped := (span{s.mu.open.last, change.Revision - 1, at.UnixMilli()}); skipped.after < skipped.last {
		s.recordAlone(skipped, 0, func(io.Writer) {})
	}
	if change.Opaque {
		s.mu.opaque = change.Revision
	}
	if change.Incomplete() {
		s.opt.Log.Warn("a change is too large for the history, which now begins after it for the paths that it wrote",
			"revision", change.Revision, "paths", len(change.Writes), "first_path", change.Writes[0].Path.String(), "limit_bytes", s.limit())
	}
	if bytes := encodedBytes(change); bytes > segmentBytes || change.Incomplete() {
		job := s.opt.Account.Begin()
		defer job.End()
		job.Record(account.History, bytes) // the change keeps what it removed alive
		size, body := streamChange(change)
		s.recordAlone(span{s.mu.open.last, change.Revision, at.UnixMilli()}, size, body)
		return
	}
	if len(s.mu.open.body) > 0 && at.Sub(s.mu.first) > maxSegmentSpan {
		s.seal() // the node is catching up faster than trim runs
	}
	if len(s.mu.open.body) == 0 {
		s.mu.opened, s.mu.first = time.Now(), at
	}
	s.mu.open.add(change)
	s.mu.open.at = at.UnixMilli()
	if target := int(min(s.opt.Bytes/segmentsPerLimit, segmentBytes)); len(s.mu.open.body) >= target {
		// A busy node will fill the next segment soon.
		body, size := s.mu.open.body, target+target/16
		if s.mu.shared || cap(body) != size {
			body = make([]byte, 0, size)
		}
		s.seal()
		s.mu.open.body, s.mu.shared = body[:0], false
	}
}

// recordAlone stores the next revisions in a file of their own.
func (s *Store) recordAlone(seg span, size int64, body func(io.Writer)) {
	if s.seal(); s.makeSpace(seg, size) {
		s.writeFile(seg, size, body)
	}
	s.mu.open.span = span{after: seg.last, last: seg.last}
}

// seal writes the open segment and begins the next.
func (s *Store) seal() {
	if !s.write(s.mu.open) {
		s.rescue(s.mu.open)
	}
	s.mu.open = segment{after: s.mu.open.last, last: s.mu.open.last}
}

// jump continues after a revision whose changes this node has not seen.
func (s *Store) jump(revision uint64) {
	s.seal()
	s.mu.open.span = span{after: revision, last: revision}
	signal(s.gaps)
}
