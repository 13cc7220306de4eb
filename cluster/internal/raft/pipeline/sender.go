package pipeline

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// windowBytes is how much may be unacknowledged before the next message waits. It allows 100 MB/s
// at a round-trip time of 20 ms.
const windowBytes = 2 << 20

// Leader is the state of the node that sends.
type Leader interface {
	// LastIndex and GetLog read the log.
	LastIndex() (uint64, error)
	GetLog(index uint64, entry *raft.Log) error
	// TermEnded reports whether the node has moved past term. What was read from the log or from
	// Raft before the call may then come from a later leader.
	TermEnded(term uint64) bool
	// DurableCommitIndex limits a commit index to what followers may learn.
	DurableCommitIndex(commit uint64) uint64
}

// Options configures a Sender.
type Options struct {
	Leader Leader
	// Timeout is how long a write may block, and how long the follower may acknowledge nothing.
	Timeout time.Duration
	// OnStored is called with the last index that the follower has acknowledged. It must not block.
	OnStored func(index uint64)
}

// Sender is the leader's side of a pipeline, for one follower and one term. It implements
// raft.AppendPipeline.
type Sender struct {
	opt  Options
	conn net.Conn
	// acks has room for one result, so that the last one can outlast Close.
	acks chan raft.AppendFuture
	// broken is closed when no more acknowledgements are read, and closed when Raft takes no more.
	broken, closed chan struct{}
	close          func()
	reading        sync.WaitGroup

	// writing is a lock, which holds the state of the stream while it is free. It is held during
	// writes to the network, so a waiter must be able to give up.
	writing chan *stream

	mu struct {
		sync.Mutex
		// term is 0 until the first message.
		term uint64
		// sent is the last index of the messages that were written, or are being written.
		sent uint64
		// unacked is the size of the frames that await an acknowledgement.
		// Invariant: unacked < windowBytes + the size of the last such frame.
		// Invariant: conn has a read deadline if and only if unacked > 0.
		unacked uint64
		acked   lifecycle.Signal
	}
}

// stream is what a Sender has written.
type stream struct {
	// term is 0 until the first message.
	term uint64
	last position
	// commit is the highest commit index that the follower was sent. known may be higher, if the
	// follower has not been sent the committed entries yet.
	// Invariant: commit <= min(known, last.index), and the leader's own disk has entry known.
	commit, known uint64
	buf           []byte
	run           writeRun
}

// NewSender starts a pipeline on conn, which Close closes.
func NewSender(conn net.Conn, opt Options) *Sender {
	s := &Sender{
		opt: opt, conn: conn, acks: make(chan raft.AppendFuture, 1),
		broken: make(chan struct{}), closed: make(chan struct{}), writing: make(chan *stream, 1),
	}
	s.close = sync.OnceFunc(func() { close(s.closed) })
	s.writing <- new(stream)
	s.reading.Go(s.readAcks)
	return s
}

var errBroken = errors.New("the replication stream has failed")

// AppendEntries sends the request's entries and all later ones, and blocks while the window is full.
// Raft would send those only after the next write. It sets request.Entries to the last entries
// sent, from which Raft derives its next request. The future is nil: Raft reads only Consumer.
func (s *Sender) AppendEntries(request *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	m := message{
		term: request.Term, previous: position{request.PrevLogEntry, request.PrevLogTerm},
		commit: request.LeaderCommitIndex, wantsAck: true,
	}
	if len(request.Entries) == 0 && s.unacked() > 0 {
		return nil, nil // the acknowledgements will show that the stream is alive
	}
	end, err := s.opt.Leader.LastIndex()
	for waiting := request.Entries; err == nil; waiting = waiting[len(m.entries):] {
		if err = s.awaitWindow(); err != nil {
			break
		}
		if waiting, err = s.fill(waiting, m.previous.index, end); err != nil {
			break
		}
		m.entries = FirstEntries(waiting)
		err = s.send(m)
		if request.Entries, m.previous = m.entries, m.last(); len(waiting) == len(m.entries) && m.previous.index >= end {
			break
		}
	}
	return nil, err
}

// fill appends entries up to index end to those that follow index previous, until they fill a message.
func (s *Sender) fill(entries []*raft.Log, previous, end uint64) ([]*raft.Log, error) {
	bytes := 0
	for _, entry := range entries {
		bytes += len(entry.Data)
	}
	for next := previous + uint64(len(entries)) + 1; next <= end && bytes < MessageBytes && len(entries) < messageEntries; next++ {
		entry := new(raft.Log)
		if err := s.opt.Leader.GetLog(next, entry); err != nil {
			return nil, err
		}
		entries, bytes = append(entries, entry), bytes+len(entry.Data)
	}
	return entries, nil
}

func (s *Sender) unacked() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.unacked
}

// awaitWindow waits until another message may be sent. It does not depend on Raft taking the
// acknowledgements, which Raft stops doing after a rejection.
func (s *Sender) awaitWindow() error {
	for {
		s.mu.Lock()
		if s.mu.unacked < windowBytes {
			s.mu.Unlock()
			return nil
		}
		acked := s.mu.acked.Wait()
		s.mu.Unlock()
		select {
		case <-acked:
		case <-s.broken:
			return errBroken
		}
	}
}

func (s *Sender) send(m message) error {
	state := <-s.writing
	defer func() { s.writing <- state }()
	// A later leader's commit index must not be kept either, or a notification would carry it.
	if s.opt.Leader.TermEnded(m.term) {
		return raft.ErrLeadershipLost
	}
	state.known = max(state.known, s.opt.Leader.DurableCommitIndex(m.commit))
	if len(m.entries) > 0 {
		state.run.entrySent()
	}
	return s.write(state, m)
}

// write sends m with the highest commit index that is known.
func (s *Sender) write(state *stream, m message) error {
	m.commit = min(state.known, m.last().index)
	frame := m.frame(state.buf)
	if cap(frame) <= receiveBufferBytes {
		state.buf = frame
	}
	state.term, state.last, state.commit = m.term, m.last(), m.commit
	deadline := time.Now().Add(s.opt.Timeout)
	if m.wantsAck {
		s.mu.Lock()
		if s.mu.unacked == 0 {
			s.conn.SetReadDeadline(deadline)
		}
		s.mu.term, s.mu.sent, s.mu.unacked = m.term, state.last.index, s.mu.unacked+uint64(len(frame))
		s.mu.Unlock()
	}
	s.conn.SetWriteDeadline(deadline)
	_, err := s.conn.Write(frame)
	if err != nil {
		s.conn.Close() // part of the frame may have been written
	}
	return err
}

// readAcks passes acknowledgements to Raft. The last one is always a rejection, which makes Raft
// close the pipeline.
func (s *Sender) readAcks() {
	in := bufio.NewReaderSize(s.conn, 512)
	for success := true; success; {
		a, err := readAck(in)
		term, valid := s.record(a)
		if success = err == nil && valid && a.success && a.term <= term; success {
			s.opt.OnStored(a.index)
		} else {
			s.conn.Close()
			close(s.broken)
		}
		s.report(newResult(term, a, success))
	}
}

// report passes a result to Raft. After Close it does not wait, and replaces an unread result. Raft
// may still be reading then: if an entry is unreadable, the sending goroutine exits without stopping
// the reading one, which would block Raft's shutdown unless it gets the final rejection.
func (s *Sender) report(r *result) {
	select {
	case s.acks <- r:
	case <-s.closed:
		select {
		case <-s.acks:
		default:
		}
		s.acks <- r
	}
}

// record opens the window for an acknowledgement. It returns the pipeline's term, and whether the
// acknowledgement is for messages that were sent.
func (s *Sender) record(a ack) (term uint64, valid bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.bytes == 0 || a.bytes > s.mu.unacked || a.index > s.mu.sent {
		return s.mu.term, false
	}
	var deadline time.Time
	if s.mu.unacked -= a.bytes; s.mu.unacked > 0 {
		deadline = time.Now().Add(s.opt.Timeout)
	}
	s.conn.SetReadDeadline(deadline)
	s.mu.acked.Fire()
	return s.mu.term, true
}

func (s *Sender) Consumer() <-chan raft.AppendFuture { return s.acks }

// Close closes the connection and waits for the sender's goroutine. It is idempotent.
func (s *Sender) Close() error {
	s.close()
	s.conn.Close()
	s.reading.Wait()
	return nil
}

// result is an acknowledgement as a raft.AppendFuture. Of the request, Raft reads only the term and
// the index of the last entry.
type result struct {
	request  raft.AppendEntriesRequest
	response raft.AppendEntriesResponse
	received time.Time
}

func newResult(term uint64, a ack, success bool) *result {
	return &result{
		request:  raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: a.index}}},
		response: raft.AppendEntriesResponse{Term: a.term, Success: success},
		received: time.Now(),
	}
}

func (r *result) Error() error                          { return nil }
func (r *result) Start() time.Time                      { return r.received }
func (r *result) Request() *raft.AppendEntriesRequest   { return &r.request }
func (r *result) Response() *raft.AppendEntriesResponse { return &r.response }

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
	return s.notify(ctx, index, term, true)
}

// NotifyNow is like Notify, but does not wait for the next entry of a run.
func (s *Sender) NotifyNow(ctx context.Context, index, term uint64) bool {
	return s.notify(ctx, index, term, false)
}

func (s *Sender) notify(ctx context.Context, index, term uint64, mayWait bool) bool {
	select {
	case state := <-s.writing:
		defer func() { s.writing <- state }()
		if state.term != term {
			return false
		}
		state.known = max(state.known, index)
		return !state.hasNews() || mayWait && state.run.postpone(s.notifyLate) || s.writeCommit(state) == nil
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
