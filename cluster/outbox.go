package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/histogram"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/fsm"
)

const (
	// batchBytes and batchCommands limit one batch sent to the leader. A single
	// command may exceed batchBytes.
	batchBytes    = 1 << 20
	batchCommands = 1024
	// batchesInFlight is how many batches may await a response at once: as many as
	// the leader has groups in flight, plus two on the network.
	batchesInFlight = groupsInFlight + 2
	// queuedWrites and queuedBytes limit this node's write queue. Beyond them a
	// write fails with ErrBusy.
	queuedWrites = 1 << 16
	queuedBytes  = 64 << 20
	// maxIndeterminateWrites is how many writes with an unknown outcome the node retains for
	// Outcome. An older one is resolved through the leader, as another node would
	// do.
	maxIndeterminateWrites = 1 << 12
)

// outbox carries this node's writes to the leader. It numbers them in a replicated
// session, sends them in batches, and retries a batch with the same sequence
// numbers until it gets a response. The state machine applies each number once.
// This file has the queue; delivery.go sends the batches.
type outbox struct {
	cluster router
	// leaderWait is how long a write may wait for a leader: Config.LeaderWait.
	leaderWait time.Duration
	// maxBytes is queuedBytes, or less on a node with little memory.
	maxBytes int
	// slots is a semaphore with capacity batchesInFlight.
	slots chan struct{}
	// queued wakes run. Its capacity is 1.
	queued chan struct{}
	// disk is the node's disk state. With a full disk the node could not apply its
	// own writes, so it rejects them.
	disk *datadir.Space
	// trace is Config.Trace.
	trace func(ctx context.Context, write WriteTrace)

	// waits, forwards, applies and all record write latency: in the queue, until the
	// leader's response, until applied locally, and in total. Every write in a batch
	// is recorded with the latency of the oldest.
	waits, forwards, applies, all histogram.Histogram
	failures                      failures

	mu struct {
		sync.Mutex
		queue []*write
		bytes int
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
		indeterminate map[WriteID]*write
		order         []WriteID
	}
}

// router is the part of Node that the outbox uses.
type router interface {
	// awaitLeader waits until a leader is known or ctx ends.
	awaitLeader(ctx context.Context) (leader string, err error)
	// hasLeader reports whether a leader is known.
	hasLeader() bool
	// route makes one attempt to have the leader propose the commands.
	route(ctx context.Context, leader string, commands [][]byte) (proposed, error)
	// awaitApplied waits until this node has applied the entry.
	awaitApplied(ctx context.Context, result proposed) error
	// pause waits before a retry.
	pause(ctx context.Context, attempt int)
	// explainWait adds ErrNoLeader to cause if no leader is known.
	explainWait(cause error) error
}

// write is one pending write.
type write struct {
	kind  fsm.Kind
	body  []byte
	since time.Time
	// id is set when the write is numbered, and again if it is renumbered in a new
	// session.
	id WriteID
	// times holds the timestamps of the write's batch.
	times *writeTimes
	state atomic.Int32
	// done is closed when answer and err are set.
	done   chan struct{}
	answer fsm.Answer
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

func newOutbox(cluster router, disk *datadir.Space, leaderWait time.Duration) *outbox {
	return &outbox{
		cluster:    cluster,
		disk:       disk,
		leaderWait: leaderWait,
		maxBytes:   queuedBytes,
		slots:      make(chan struct{}, batchesInFlight),
		queued:     make(chan struct{}, 1),
	}
}

// write sends one transaction, encoded by fsm.EncodeBody, and waits for its result
// until ctx is done. The error matches ErrOutcomeUnknown if the write may have been
// applied.
func (o *outbox) write(ctx context.Context, body []byte) (fsm.Answer, error) {
	return o.command(ctx, fsm.KindApply, body)
}

// command is like write for any kind of exactly-once command.
func (o *outbox) command(ctx context.Context, kind fsm.Kind, body []byte) (fsm.Answer, error) {
	w := &write{kind: kind, body: body, since: time.Now(), done: make(chan struct{})}
	if err := o.enqueue(w); err != nil {
		o.report(ctx, WriteTrace{Queued: w.since, Err: err})
		return fsm.Answer{}, err
	}
	defer o.leave()
	trace := WriteTrace{Queued: w.since}
	answer, err := o.await(ctx, w, &trace)
	trace.Err = cmp.Or(err, answer.Code.Err())
	o.report(ctx, trace)
	return answer, err
}

// report counts a failed write, and passes every write to Config.Trace.
func (o *outbox) report(ctx context.Context, trace WriteTrace) {
	if trace.Err != nil {
		o.failures.count(trace.Err)
	}
	if o.trace != nil {
		o.trace(ctx, trace)
	}
}

// await waits for the result of a write, and fills in the trace.
func (o *outbox) await(ctx context.Context, w *write, trace *WriteTrace) (fsm.Answer, error) {
	select {
	case <-w.done:
		if w.times != nil {
			trace.ID, trace.Sent, trace.Committed, trace.Applied = w.id, w.times.sent, w.times.committed, w.times.applied
		}
		return w.answer, w.err
	case <-ctx.Done():
	}
	if w.state.Swap(writeAbandoned) == writeWaiting {
		return fsm.Answer{}, o.cluster.explainWait(context.Cause(ctx))
	}
	o.retainIndeterminate(w)
	trace.ID, trace.Sent = w.id, w.times.sent // the other timestamps may be written concurrently
	return fsm.Answer{}, &UnknownOutcome{ID: w.id, Err: context.Cause(ctx)}
}

func (o *outbox) enqueue(w *write) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.err != nil {
		return o.mu.err
	}
	if err := o.disk.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	if len(o.mu.queue) >= queuedWrites || o.mu.bytes+len(w.body) > o.maxBytes {
		return fmt.Errorf("%w: write queue is full: %d writes and %d bytes are queued, the limits are %d and %d; retry later", ErrBusy, len(o.mu.queue), o.mu.bytes, queuedWrites, o.maxBytes)
	}
	o.mu.queue = append(o.mu.queue, w)
	o.mu.bytes += len(w.body)
	o.mu.callers++
	o.wake()
	return nil
}

func (o *outbox) leave() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.callers--; o.mu.callers == 0 {
		o.mu.idle.Fire()
	}
}

// retainIndeterminate retains an abandoned write for Node.Outcome.
func (o *outbox) retainIndeterminate(w *write) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.indeterminate == nil {
		o.mu.indeterminate = make(map[WriteID]*write)
	}
	if len(o.mu.order) == maxIndeterminateWrites {
		delete(o.mu.indeterminate, o.mu.order[0])
		o.mu.order = o.mu.order[1:]
	}
	o.mu.indeterminate[w.id] = w
	o.mu.order = append(o.mu.order, w.id)
}

// findIndeterminate returns a write retained by remember, or nil.
func (o *outbox) findIndeterminate(id WriteID) *write {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.indeterminate[id]
}

// session returns the number of the open session, 0 when there is none.
func (o *outbox) session() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.session.session
}

// waiting returns how many writes are in the queue, and their size.
func (o *outbox) waiting() (writes, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.mu.queue), o.mu.bytes
}

func (o *outbox) wake() {
	select {
	case o.queued <- struct{}{}:
	default:
	}
}

// take removes up to one batch of the oldest writes from the queue, dropping
// abandoned ones.
func (o *outbox) take() []*write {
	o.mu.Lock()
	defer o.mu.Unlock()
	var taken []*write
	bytes, seen := 0, 0
	for _, w := range o.mu.queue {
		if len(taken) == batchCommands || bytes+len(w.body) > batchBytes && bytes > 0 {
			break
		}
		seen++
		o.mu.bytes -= len(w.body)
		if w.state.Load() != writeAbandoned {
			taken = append(taken, w)
			bytes += len(w.body)
		}
	}
	o.mu.queue = slices.Delete(o.mu.queue, 0, seen)
	return taken
}

// putBack returns writes to the head of the queue to be renumbered. Writes
// abandoned in the meantime are canceled instead.
func (o *outbox) putBack(writes []*write) {
	o.mu.Lock()
	defer o.mu.Unlock()
	writes = slices.DeleteFunc(writes, func(w *write) bool {
		if w.state.CompareAndSwap(writeSent, writeWaiting) {
			o.mu.bytes += len(w.body)
			return false
		}
		w.finish(fsm.Answer{Code: fsm.CodeGivenUp}, nil)
		return true
	})
	o.mu.queue = slices.Insert(o.mu.queue, 0, writes...)
	o.wake()
}

// drain waits until all writes have returned, or until ctx ends.
func (o *outbox) drain(ctx context.Context) {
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
func (o *outbox) oldest() (since time.Time, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.mu.queue) == 0 {
		return time.Time{}, false
	}
	return o.mu.queue[0].since, true
}

// reject fails the queued writes that which selects. None of them has been sent.
func (o *outbox) reject(which func(*write) bool, err error) {
	o.mu.Lock()
	var rejected []*write
	o.mu.queue = slices.DeleteFunc(o.mu.queue, func(w *write) bool {
		if !which(w) {
			return false
		}
		rejected = append(rejected, w)
		o.mu.bytes -= len(w.body)
		return true
	})
	o.mu.Unlock()
	for _, w := range rejected {
		w.finish(fsm.Answer{}, err)
	}
}

// close makes all further writes fail with err.
func (o *outbox) close(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.err == nil {
		o.mu.err = err
	}
}

// finish delivers the result to the caller. It drops the body, because the write
// may be retained for Outcome.
func (w *write) finish(answer fsm.Answer, err error) {
	w.answer, w.err, w.body = answer, err, nil
	close(w.done)
}
