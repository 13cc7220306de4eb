// Package outbox is the writer's side of a write: it numbers, batches and retries this
// node's commands, so that each is applied exactly once. It also forwards them to the leader, and
// keeps their session alive.
package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// batchBytes and batchCommands limit one batch sent to the leader. A single
	// command may exceed batchBytes.
	batchBytes    = 1 << 20
	batchCommands = 1024
	// batchesInFlight and bytesInFlight limit the batches that await a response. One more batch
	// may exceed bytesInFlight.
	batchesInFlight = propose.SlotsInFlight
	bytesInFlight   = 5 << 20
	// maxIndeterminateWrites is how many writes with an unknown outcome the node retains for
	// Outcome. An older one is resolved through the leader, as another node would
	// do.
	maxIndeterminateWrites = 1 << 12
)

// Outbox carries this node's writes to the leader. It numbers them in a replicated
// session, sends them in batches, and retries a batch with the same sequence
// numbers until it gets a response. The state machine applies each number once.
// This file has the callers' side, lanes.go orders the queued writes, and delivery.go sends the batches.
type Outbox struct {
	opt Options
	// queued wakes Run. Its capacity is 1.
	queued chan struct{}
	// used is closed when the first session is open.
	used     chan struct{}
	markUsed func()
	// spare has writes whose callers have received the result; see write.finish.
	spare *sync.Pool
	// Waits, Forwards, Applies and All record write latency: in the queue, until the
	// leader's response, until applied locally, and in total. Every write in a batch
	// is recorded with the latency of the oldest.
	Waits, Forwards, Applies, All histogram.Histogram
	failures                      failures

	mu struct {
		sync.Mutex
		// queue holds the writes that await a sequence number.
		queue lanes
		// callers is how many writes have not returned yet.
		callers int
		// idle fires when callers drops to 0.
		idle lifecycle.Signal
		// err, once set, rejects all further writes.
		err error
		// session is the state of the current session.
		session sessionState
		// indeterminate holds the writes whose callers stopped waiting before the response.
		// order lists their IDs, oldest first.
		indeterminate map[ID]*write
		order         []ID
	}
}

// Options configures an Outbox.
type Options struct {
	// Scheduling may be nil.
	Scheduling *scheduling.Monitor
	Leaders    Leaders
	Router     Router
	// Author is the author of a write whose context names none.
	Author string
	// AwaitWritable, if not nil, waits until the cluster's feature level allows writes. Nothing is sent before.
	AwaitWritable func(context.Context) error
	// Unconfirmed, if not nil, is applied.Publisher.Unconfirmed. No write is sent while it returns true.
	Unconfirmed func() bool
	// AppliesEarly, if not nil, reports whether this node may apply a batch before that leader responds; see Settle.
	AppliesEarly func(leader string) bool
	// LeaderWait is how long an unsent write may wait for a leader.
	LeaderWait time.Duration
	// Account is charged with the queued writes.
	Account *account.Account
	// CheckApply returns the reason that this node could not apply its own writes, such as a full
	// disk, or nil. The outbox rejects writes for that reason.
	CheckApply func() error
	// UnknownOutcome returns the error of a write that may have been applied. It must match
	// ErrOutcomeUnknown.
	UnknownOutcome func(id ID, cause error) error
	// Trace, if not nil, is called when a write completes.
	Trace func(ctx context.Context, write Trace)
}

// Leaders is the part of *leadership.Tracker that an Outbox uses.
type Leaders interface {
	Await(ctx context.Context) (leader string, err error)
	HasLeader() bool
	Retry(ctx context.Context, try func(leader string) (done bool)) error
	ExplainWait(cause error) error
}

// Router is the part of *Forwarder that an Outbox uses.
type Router interface {
	// Route may go on reading commands after it has returned an error, but not after a result.
	Route(ctx context.Context, leader string, commands [][]byte) (propose.Result, error)
	AwaitApplied(ctx context.Context, result propose.Result) error
}

// write is one pending write.
type write struct {
	kind   protocol.Kind
	body   []byte
	author string
	since  time.Time
	// lane and rejectable are the results of classify.
	lane       lane
	rejectable bool
	// id is set when the write is numbered, and again if it is renumbered in a new
	// session.
	id ID
	// times holds the timestamps of the write's batch.
	times *writeTimes
	state atomic.Int32
	// done has capacity 1, and gets a value when answer and err are set.
	done   chan struct{}
	answer protocol.Answer
	err    error
}

// The states of a write. The caller may abandon it at any time. A write abandoned
// while waiting is never applied; one that was already sent is resolved through the
// log.
const (
	writeWaiting int32 = iota
	writeSent
	writeAbandoned
)

// New returns an outbox that sends nothing until Run is called.
func New(opt Options) *Outbox {
	o := &Outbox{opt: opt, queued: make(chan struct{}, 1), used: make(chan struct{})}
	o.spare = &sync.Pool{New: func() any { return &write{done: make(chan struct{}, 1)} }}
	o.mu.queue.account = opt.Account
	o.markUsed = sync.OnceFunc(func() { close(o.used) })
	return o
}

// Submit sends one exactly-once command, and waits for its result until ctx is done. The error matches
// ErrOutcomeUnknown if the command may have been applied. The caller may reuse body only if the error is nil.
func (o *Outbox) Submit(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error) {
	w := o.spare.Get().(*write)
	w.kind, w.body, w.author, w.since = kind, body, cmp.Or(author.Of(ctx), o.opt.Author), time.Now()
	w.lane, w.rejectable = classify(kind, body)
	if err := o.enqueue(ctx, w); err != nil {
		o.report(ctx, Trace{Queued: w.since, Err: err})
		return protocol.Answer{}, err
	}
	defer o.leave()
	trace := Trace{Queued: w.since}
	answer, err := o.await(ctx, w, &trace)
	trace.Err = cmp.Or(err, RejectionOf(answer))
	o.report(ctx, trace)
	return answer, err
}

// report counts a failed write, and passes every write to Options.Trace.
func (o *Outbox) report(ctx context.Context, trace Trace) {
	if trace.Err != nil {
		o.failures.count(trace.Err)
	}
	if o.opt.Trace != nil {
		o.opt.Trace(ctx, trace)
	}
}

// await waits for the result of a write, and fills in the trace. The caller must not use w afterwards.
func (o *Outbox) await(ctx context.Context, w *write, trace *Trace) (protocol.Answer, error) {
	select {
	case <-w.done:
		if w.times != nil {
			trace.ID, trace.Sent, trace.Committed, trace.Applied = w.id, w.times.sent, w.times.committed, w.times.applied
		}
		answer, err := w.answer, w.err
		*w = write{done: w.done}
		o.spare.Put(w)
		return answer, err
	case <-ctx.Done(): // the queue or a batch still has w, so it is never reused
	}
	if w.state.Swap(writeAbandoned) == writeWaiting {
		o.noteAbandoned()
		return protocol.Answer{}, o.opt.Leaders.ExplainWait(context.Cause(ctx))
	}
	o.retainIndeterminate(w)
	trace.ID, trace.Sent = w.id, w.times.sent // the other timestamps may be written concurrently
	return protocol.Answer{}, o.opt.UnknownOutcome(w.id, context.Cause(ctx))
}

func (o *Outbox) enqueue(ctx context.Context, w *write) error {
	others, _ := ctx.Value(groupKey{}).(holder)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.err != nil {
		return o.mu.err
	}
	if err := o.opt.CheckApply(); err != nil {
		return fmt.Errorf("%w: %w", errs.ErrBusy, err)
	}
	if others != nil && others.hold(o, w) {
		o.mu.callers++
		return nil
	}
	if err := o.mu.queue.push(w); err != nil {
		return err
	}
	o.mu.callers++
	lifecycle.Wake(o.queued)
	return nil
}

func (o *Outbox) noteAbandoned() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.queue.noteAbandoned()
}

func (o *Outbox) leave() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.callers--; o.mu.callers == 0 {
		o.mu.idle.Fire()
	}
}

// Session returns the number of the open session, 0 when there is none.
func (o *Outbox) Session() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.session.session
}

// Used returns a channel that is closed once the outbox has opened a session.
func (o *Outbox) Used() <-chan struct{} { return o.used }

// Waiting returns how many writes are in the queue, and their size.
func (o *Outbox) Waiting() (writes, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.queue.len(), o.mu.queue.bytes
}

// take removes up to one batch of the oldest writes from the queue, dropping
// abandoned ones.
func (o *Outbox) take() []*write {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.queue.take()
}

// putBack returns writes to the head of the queue to be renumbered. Writes
// abandoned in the meantime are canceled instead.
func (o *Outbox) putBack(writes []*write) {
	o.mu.Lock()
	defer o.mu.Unlock()
	writes = slices.DeleteFunc(writes, func(w *write) bool {
		if w.state.CompareAndSwap(writeSent, writeWaiting) {
			return false
		}
		w.finish(protocol.Answer{Code: protocol.CodeGivenUp}, nil)
		return true
	})
	o.mu.queue.putBack(writes)
	lifecycle.Wake(o.queued)
}

// Drain waits until all writes have returned, or until ctx ends.
func (o *Outbox) Drain(ctx context.Context) {
	o.mu.Lock()
	callers, idle := o.mu.callers, o.mu.idle.Wait()
	o.mu.Unlock()
	if callers == 0 {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
	}
}

// oldest returns when the first write in the queue was submitted.
func (o *Outbox) oldest() (since time.Time, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.queue.oldest()
}

// reject fails the queued writes for which match is true. None of them has been sent.
func (o *Outbox) reject(match func(*write) bool, err error) {
	o.mu.Lock()
	rejected := o.mu.queue.remove(match)
	o.mu.Unlock()
	for _, w := range rejected {
		w.finish(protocol.Answer{}, err)
	}
}

// Close makes all further writes fail with err.
func (o *Outbox) Close(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.err == nil {
		o.mu.err = err
	}
}

// finish delivers the result to the caller. It drops the body, because the write
// may be retained for Outcome. It must be the outbox's last use of w, which may become another write at once.
func (w *write) finish(answer protocol.Answer, err error) {
	w.answer, w.err, w.body = answer, err, nil
	w.done <- struct{}{}
}

// RejectQueued fails all writes that were not sent. Call it once Run has returned.
func (o *Outbox) RejectQueued(err error) { o.reject(func(*write) bool { return true }, err) }

// failures counts failed writes by reason.
type failures [len(failureReasons) + 1]atomic.Uint64

// failureReasons maps errors to metric labels; the first match wins. ErrOutcomeUnknown comes first
// because it may wrap any of the others.
var failureReasons = [...]struct {
	err    error
	reason string
}{
	{errs.ErrOutcomeUnknown, "outcome_unknown"},
	{tree.ErrNotFound, "not_found"},
	{tree.ErrExists, "exists"},
	{protocol.ErrWrongKind, "wrong_kind"},
	{protocol.ErrConflict, "conflict"},
	{tree.ErrTooLarge, "too_large"},
	{protocol.ErrQuota, "quota"},
	{errs.ErrLevel, "level"},
	{tree.ErrInvalid, "invalid"},
	{errs.ErrBusy, "busy"},
	{errs.ErrNoLeader, "no_leader"},
	{errs.ErrClosed, "closed"},
}

// defaultFailureReason labels errors that match none of failureReasons, which come from the caller's context.
const defaultFailureReason = "canceled"

// FailureReason returns the metric label for the error of a write, and its index in failures.
func FailureReason(err error) (reason string, index int) {
	for i, known := range failureReasons {
		if errors.Is(err, known.err) {
			return known.reason, i
		}
	}
	return defaultFailureReason, len(failureReasons)
}

func (f *failures) count(err error) {
	_, i := FailureReason(err)
	f[i].Add(1)
}

// Failures returns an iterator over all reasons, with the number of writes that failed for each.
func (o *Outbox) Failures() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for i, known := range failureReasons {
			if !yield(known.reason, o.failures[i].Load()) {
				return
			}
		}
		yield(defaultFailureReason, o.failures[len(failureReasons)].Load())
	}
}
