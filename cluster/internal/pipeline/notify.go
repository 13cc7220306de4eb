package pipeline

import (
	"context"
	"time"
)

// A client that writes in a loop sends its next entry right after each commit, and that entry carries
// the commit index. A notification would only wake the follower twice per write.
const (
	// runGap is the longest time from a commit to the next entry within such a run, and so how long
	// a notification waits for that entry.
	runGap = time.Millisecond
	// runLength is how many entries make a run. A short burst of writes is not delayed.
	runLength = 8
)

// writeRun detects entries that directly follow the commit of their predecessors.
type writeRun struct {
	length int
	// committed is the time of the first commit since the last entry was sent, or zero.
	committed time.Time
	// timer sends the notification if the run has ended. It is nil until the first run.
	timer *time.Timer
}

func (r *writeRun) entrySent() {
	if r.committed.IsZero() {
		return
	}
	// A gap of 0 means that the clock is too coarse to tell.
	if gap := time.Since(r.committed); 0 < gap && gap <= runGap {
		r.length = min(r.length+1, runLength)
	} else {
		r.length = 0
	}
	if r.committed = (time.Time{}); r.timer != nil {
		r.timer.Stop()
	}
}

// postpone records a commit. During a run it returns true, and calls notify unless an entry follows in time.
func (r *writeRun) postpone(notify func()) bool {
	if !r.committed.IsZero() {
		return false
	}
	switch r.committed = time.Now(); {
	case r.length < runLength:
		return false
	case r.timer == nil:
		r.timer = time.AfterFunc(runGap, notify)
	default:
		r.timer.Reset(runGap)
	}
	return true
}

// Notify tells the follower that the entries up to index are committed in term: now, with the message
// that carries them, or within runGap. It returns false if this pipeline cannot, or when ctx is done.
func (s *Sender) Notify(ctx context.Context, index, term uint64) bool {
	select {
	case state := <-s.writing:
		defer func() { s.writing <- state }()
		if state.term != term {
			return false
		}
		state.known = max(state.known, index)
		return !state.hasNews() || state.run.postpone(s.notifyLate) || s.writeCommit(state) == nil
	case <-ctx.Done():
		return false
	}
}

// hasNews reports whether the follower has been sent entries that it does not know to be committed.
func (s *stream) hasNews() bool { return min(s.known, s.last.index) > s.commit }

func (s *Sender) writeCommit(state *stream) error {
	return s.write(state, message{term: state.term, previous: state.last})
}

// notifyLate sends a postponed notification. Closing the connection ends it.
func (s *Sender) notifyLate() {
	state := <-s.writing
	defer func() { s.writing <- state }()
	if state.hasNews() {
		state.run.length = 0
		_ = s.writeCommit(state) // readAcks reports a failed connection
	}
}
