// Package propose is the leader's side of a write: it packs commands into log entries with
// group commit, and hands each caller its results.
package propose

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

const (
	// groupBytes is the size of a full group; a larger one would delay the results
	// of its first commands. A single command may exceed it.
	groupBytes = 1 << 20
	// groupCommands bounds the work of applying one group.
	groupCommands = 8192
	// SlotsInFlight limits what may await its commit at once. A group takes one slot, and one more
	// for each EntryBytes.
	SlotsInFlight = 32
	// EntryBytes limits one log entry of a group; a single command may exceed it. With
	// each batch that it stores, bbolt rewrites its first and last few entries, whatever
	// their size. raft-boltdb encodes an entry in a buffer that doubles, so the limit is just
	// below a power of two.
	EntryBytes = 128<<10 - 256
	// lengthBytes is at least what the length of a command takes in such an entry.
	lengthBytes = 3
	// proposalsQueued is how many batches may wait to be grouped. Beyond that
	// senders block, and their nodes' queues fill up.
	proposalsQueued = 256
)

// Raft is the part of *raft.Raft that a Proposer uses.
type Raft interface {
	Apply(entry []byte, timeout time.Duration) raft.ApplyFuture
}

// Func has the signature and the errors of Proposer.Propose.
type Func func(ctx context.Context, commands [][]byte) (Result, error)

// Proposer packs the commands waiting on the leader into log entries. A single
// command is proposed immediately. Under load, the commands that arrive while other
// groups are in flight form the next group, which is one entry unless it is large.
type Proposer struct {
	raft Raft
	// proposals is the queue of batches.
	proposals chan *proposal
	// slots is a semaphore with capacity SlotsInFlight. groups carries the proposed
	// groups from Run to Collect, in log order.
	slots  chan struct{}
	groups chan group
	// holds counts the active calls of Hold. Nothing is proposed unless it is 0.
	holds      atomic.Int32
	window     batchWindow
	unanswered unanswered

	// Level, if not nil, returns the applied feature level, which determines the version of the entries.
	Level func() protocol.Level

	// Commits records each command's latency from proposal to result, and Sizes the
	// number of commands per group.
	Commits, Sizes histogram.Histogram
}

// proposal is a batch of encoded commands from one node.
type proposal struct {
	commands [][]byte
	bytes    int
	// header is that of the last command. returned counts the commands that its node has sent after
	// answering this proposal's writers; unanswered.mu guards it.
	header   protocol.Header
	returned int
	// result receives exactly one value, and is buffered for it.
	result chan Result
}

// Result is the outcome of a proposal.
type Result struct {
	Index, Term uint64
	Answers     []protocol.Answer
	err         error
}

// group is a set of proposals that are proposed and answered together.
type group struct {
	// futures has one future per log entry. It is empty if the proposer was on hold.
	futures   []raft.ApplyFuture
	proposals []*proposal
	began     time.Time
	// extraSlots is how many slots the group has taken beyond the first.
	extraSlots int
}

// New returns a proposer. Run and Collect must both be called. roundTrip returns the network's share
// of a commit's latency.
func New(r Raft, roundTrip func() time.Duration) *Proposer {
	return &Proposer{
		raft:      r,
		window:    batchWindow{roundTrip: roundTrip},
		proposals: make(chan *proposal, proposalsQueued),
		slots:     make(chan struct{}, SlotsInFlight),
		groups:    make(chan group, SlotsInFlight),
	}
}

// Propose submits commands and waits for their results until ctx is done. If
// WasNotProposed(err) is true, none of them is in the log. The caller may reuse commands only if err is nil.
func (p *Proposer) Propose(ctx context.Context, commands [][]byte) (Result, error) {
	batch := &proposal{commands: commands, result: make(chan Result, 1)}
	for _, command := range commands {
		if err := protocol.CheckKind(command, protocol.KnownLevel); err != nil {
			return Result{}, notProposedError{err}
		}
		batch.bytes += len(command)
	}
	if len(commands) > 0 {
		batch.header = protocol.HeaderOf(commands[len(commands)-1])
	}
	select {
	case p.proposals <- batch:
	case <-ctx.Done():
		return Result{}, notProposedError{context.Cause(ctx)}
	}
	select {
	case result := <-batch.result:
		return result, result.err
	case <-ctx.Done():
		return Result{}, context.Cause(ctx)
	}
}

// Run proposes groups until ctx is done. Batches still queued then are never
// proposed; their senders wait on the same context.
func (p *Proposer) Run(ctx context.Context) {
	defer close(p.groups)
	var left *proposal
	for {
		if !p.takeSlots(ctx, 1) {
			return
		}
		var batch []*proposal
		if batch, left = p.gather(ctx, left); batch == nil {
			return
		}
		next := group{proposals: batch}
		if next.extraSlots = min(next.bytes()/EntryBytes, SlotsInFlight-1); !p.takeSlots(ctx, next.extraSlots) {
			return
		}
		next.began = time.Now()
		if p.holds.Load() == 0 {
			for _, commands := range entriesOf(batch) {
				next.futures = append(next.futures, p.raft.Apply(p.encode(next.began, commands), 0))
			}
		}
		p.window.proposed()
		p.groups <- next
	}
}

func (p *Proposer) encode(now time.Time, commands [][]byte) []byte {
	if p.Level != nil && p.Level() >= protocol.MinLevel {
		return protocol.EncodeEntryAt(now.UnixMicro(), commands)
	}
	return protocol.EncodeEntry(commands)
}

// takeSlots waits for n slots. It returns false if ctx is done first.
func (p *Proposer) takeSlots(ctx context.Context, n int) bool {
	for range n {
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

var errHeld = notProposedError{errors.New("the leader is transferring leadership or cannot store entries")}

// Hold rejects all proposals until release is called. It returns once earlier
// proposals have their results, or after the timeout, or when ctx is done.
func (p *Proposer) Hold(ctx context.Context, timeout time.Duration) (release func()) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	p.holds.Add(1)
	_, _ = p.Propose(ctx, nil) // rejected after all earlier proposals have their results
	return func() { p.holds.Add(-1) }
}

// gather waits for one proposal, and adds more while they fit and the group commit window is open.
// left is a proposal that did not fit, for the next group.
func (p *Proposer) gather(ctx context.Context, first *proposal) (batch []*proposal, left *proposal) {
	if first == nil {
		select {
		case first = <-p.proposals:
			p.arrived(first)
		case <-ctx.Done():
			return nil, nil
		}
	}
	batch = append(batch, first)
	commands, bytes := len(first.commands), first.bytes
	for next := p.more(ctx, commands, bytes); next != nil; next = p.more(ctx, commands, bytes) {
		p.arrived(next)
		commands += len(next.commands)
		bytes += next.bytes
		if commands > groupCommands || bytes > groupBytes {
			return batch, next
		}
		batch = append(batch, next)
	}
	return batch, nil
}

// arrived records a proposal that was taken from the queue. Writers that return before their group has
// completed are neither late nor among those that the window expects.
func (p *Proposer) arrived(next *proposal) {
	returned := p.unanswered.add(next)
	if !returned {
		p.window.arrived(len(next.commands))
	}
}

// more returns another proposal for a group of the given size, or nil if the group
// should be proposed now.
func (p *Proposer) more(ctx context.Context, commands, bytes int) *proposal {
	for len(p.proposals) == 0 {
		completed, timeout := p.window.wait(commands, bytes)
		if timeout == nil {
			return nil
		}
		select {
		case next := <-p.proposals:
			return next
		case <-completed:
		case <-timeout:
		case <-ctx.Done():
			return nil
		}
	}
	return <-p.proposals
}

// entriesOf splits a group's commands into one or more log entries.
func entriesOf(batch []*proposal) (entries [][][]byte) {
	count, bytes := 0, 0
	for _, proposal := range batch {
		count += len(proposal.commands)
	}
	commands := make([][]byte, 0, count)
	for _, proposal := range batch {
		for _, command := range proposal.commands {
			if bytes += lengthBytes + len(command); bytes > EntryBytes && len(commands) > 0 {
				entries, commands, bytes = append(entries, commands), commands[len(commands):], lengthBytes+len(command)
			}
			commands = append(commands, command)
		}
	}
	return append(entries, commands)
}

// Collect waits for each group in log order and distributes the results, until Run
// has exited. Raft completes every future, at the latest on shutdown.
func (p *Proposer) Collect() {
	for group := range p.groups {
		applied, err := group.await()
		p.window.completed(p.unanswered.remove(len(group.proposals)), time.Since(group.began))
		for range 1 + group.extraSlots {
			<-p.slots
		}
		if err != nil {
			group.fail(err)
			continue
		}
		p.Commits.ObserveDuration(time.Since(group.began), len(applied.Answers))
		p.Sizes.Observe(uint64(len(applied.Answers)), 1)
		group.answer(applied)
	}
}

// await waits until the group's entries are applied. It returns the last entry with
// the results of all of them, or the reason that an entry may not have been
// applied. A future without an error does not prove the commit; see storage.parallelLog.
func (g group) await() (all fsm.Applied, err error) {
	if len(g.futures) == 0 {
		return all, errHeld
	}
	rejected := 0
	for _, future := range g.futures {
		failure := future.Error()
		if failure == nil {
			applied := future.Response().(fsm.Applied)
			if all.Answers != nil {
				applied.Answers = append(slices.Clip(all.Answers), applied.Answers...)
			}
			all, failure = applied, applied.Err
		}
		if rejectedByRaft(failure) {
			rejected++
		}
		err = cmp.Or(err, failure)
	}
	if rejected == len(g.futures) {
		return all, notProposedError{err}
	}
	return all, err
}

func (g group) bytes() (n int) {
	for _, proposal := range g.proposals {
		n += proposal.bytes
	}
	return n
}

func (g group) fail(err error) {
	for _, proposal := range g.proposals {
		proposal.result <- Result{err: err}
	}
}

// answer gives each proposal its share of the results.
func (g group) answer(applied fsm.Applied) {
	answers := applied.Answers
	for _, proposal := range g.proposals {
		n := len(proposal.commands)
		proposal.result <- Result{Index: applied.Index, Term: applied.Term, Answers: answers[:n]}
		answers = answers[n:]
	}
}

// notProposedError marks a failure that occurred before anything was appended: this
// attempt did not put the commands into the log.
type notProposedError struct{ error }

func (e notProposedError) Unwrap() error { return e.error }

// NotProposed marks cause as a failure for which WasNotProposed is true.
func NotProposed(cause error) error { return notProposedError{cause} }

// WasNotProposed reports whether err guarantees that nothing was proposed.
func WasNotProposed(err error) bool {
	_, ok := errors.AsType[notProposedError](err)
	return ok
}

// rejectedByRaft reports whether Raft rejected an entry before appending it. Its
// other errors leave the outcome unknown; in particular, an entry may be committed
// despite ErrLeadershipLost.
func rejectedByRaft(err error) bool { return errors.Is(err, raft.ErrNotLeader) }

// Resolve returns the command that yields the stored result of a write, or cancels it for good.
func Resolve(session, sequence uint64) []byte {
	return protocol.AppendCommand(nil, protocol.KindResolve, protocol.Header{Session: session, Sequence: sequence}, nil)
}
