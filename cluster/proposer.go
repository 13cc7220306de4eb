package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

const (
	// entryBytes is the size at which an entry is full: a longer one would
	// delay the heartbeats behind it on a slow link. One command may exceed it.
	entryBytes = 1 << 20
	// entryCommands bounds the work of applying one entry.
	entryCommands = 8192
	// entriesInFlight is how many entries may wait for their commit at once.
	// While they do, new writes gather for the next entry: more in flight
	// would mean smaller entries and more flushes to disk.
	entriesInFlight = 4
	// proposalsQueued is how many batches may wait to be packed. Beyond it
	// the senders wait, which in turn fills the queue of their instances.
	proposalsQueued = 256
)

// proposer packs the commands that wait on the leader into entries. A lone
// command goes out at once; under load, what gathers while entries are in
// flight makes the next entry.
type proposer struct {
	raft *raft.Raft
	// proposals is where batches wait.
	proposals chan *proposal
	// slots has room for entriesInFlight; entries carries them in log order
	// from run to collect.
	slots   chan struct{}
	entries chan entry
	// holds is how many want that nothing is proposed.
	holds   atomic.Int32
	company company

	// commits is how long entries took from the proposal to the answer, once for
	// each command in them, and sizes is how many these were.
	commits, sizes histogram
}

// proposal is a batch of encoded commands from one instance.
type proposal struct {
	commands [][]byte
	bytes    int
	// result receives one value; it has room for it.
	result chan proposed
}

// proposed is the outcome of a proposal.
type proposed struct {
	index, term uint64
	answers     []fsm.Answer
	err         error
}

// entry is what went into one Raft entry.
type entry struct {
	// future is nil if the proposer was held.
	future    raft.ApplyFuture
	proposals []*proposal
	began     time.Time
}

func newProposer(engine *raft.Raft) *proposer {
	return &proposer{
		raft:      engine,
		proposals: make(chan *proposal, proposalsQueued),
		slots:     make(chan struct{}, entriesInFlight),
		entries:   make(chan entry, entriesInFlight),
	}
}

// propose hands over commands and waits for their answers, until ctx ends. An
// error for which certain is true says that none of them is in the log.
func (p *proposer) propose(ctx context.Context, commands [][]byte) (proposed, error) {
	batch := &proposal{commands: commands, result: make(chan proposed, 1)}
	for _, command := range commands {
		if err := fsm.CheckKind(command, fsm.KnownLevel); err != nil {
			return proposed{}, certainError{err}
		}
		batch.bytes += len(command)
	}
	select {
	case p.proposals <- batch:
	case <-ctx.Done():
		return proposed{}, certainError{context.Cause(ctx)}
	}
	select {
	case result := <-batch.result:
		return result, result.err
	case <-ctx.Done():
		return proposed{}, context.Cause(ctx)
	}
}

// run packs entries until ctx ends. What is then in the queue was not
// proposed; its senders watch the same context.
func (p *proposer) run(ctx context.Context) {
	defer close(p.entries)
	var left *proposal
	for {
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		var batch []*proposal
		if batch, left = p.gather(ctx, left); batch == nil {
			return
		}
		next := entry{proposals: batch, began: time.Now()}
		if p.holds.Load() == 0 {
			next.future = p.raft.Apply(encodeEntry(batch), 0)
		}
		p.company.proposed()
		p.entries <- next
	}
}

var errHeld = certainError{errors.New("the leader is handing over, or can store nothing")}

// hold refuses all proposals until release is called. It returns when those before are
// answered, its patience is over, or ctx ends.
func (p *proposer) hold(ctx context.Context, patience time.Duration) (release func()) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p.holds.Add(1)
	_, _ = p.propose(ctx, nil) // is refused in its turn
	return func() { p.holds.Add(-1) }
}

// gather waits for one proposal and takes those that join it (see company), as long as
// they fit. left is the one that did not.
func (p *proposer) gather(ctx context.Context, first *proposal) (batch []*proposal, left *proposal) {
	if first == nil {
		select {
		case first = <-p.proposals:
			p.company.came(len(first.commands))
		case <-ctx.Done():
			return nil, nil
		}
	}
	batch = append(batch, first)
	commands, bytes := len(first.commands), first.bytes
	for next := p.more(ctx, commands, bytes); next != nil; next = p.more(ctx, commands, bytes) {
		p.company.came(len(next.commands))
		commands += len(next.commands)
		bytes += next.bytes
		if commands > entryCommands || bytes > entryBytes {
			return batch, next
		}
		batch = append(batch, next)
	}
	return batch, nil
}

// more returns another proposal for an entry of this size, or nil when that is to go as it is.
func (p *proposer) more(ctx context.Context, commands, bytes int) *proposal {
	for len(p.proposals) == 0 {
		landed, over := p.company.wait(commands, bytes)
		if over == nil {
			return nil
		}
		select {
		case next := <-p.proposals:
			return next
		case <-landed:
		case <-over:
		case <-ctx.Done():
			return nil
		}
	}
	return <-p.proposals
}

func encodeEntry(batch []*proposal) []byte {
	var commands [][]byte
	for _, proposal := range batch {
		commands = append(commands, proposal.commands...)
	}
	return fsm.EncodeEntry(commands)
}

// collect waits for the entries in log order and hands out the answers, until
// run has ended. The engine answers every future, at the latest when it stops.
func (p *proposer) collect() {
	for entry := range p.entries {
		applied, err := entry.await()
		p.company.answered(entry.commands(), time.Since(entry.began))
		<-p.slots
		if err != nil {
			entry.fail(err)
			continue
		}
		p.commits.took(time.Since(entry.began), len(applied.Answers))
		p.sizes.observe(uint64(len(applied.Answers)), 1)
		entry.answer(applied)
	}
}

// await waits until the entry is applied, or says why it may not be. That the engine has no
// error does not prove the commit: see parallelLog.
func (e entry) await() (fsm.Applied, error) {
	if e.future == nil {
		return fsm.Applied{}, errHeld
	}
	if err := e.future.Error(); err != nil {
		return fsm.Applied{}, engineError(err)
	}
	applied := e.future.Response().(fsm.Applied)
	return applied, applied.Err
}

func (e entry) commands() (n int) {
	for _, proposal := range e.proposals {
		n += len(proposal.commands)
	}
	return n
}

func (e entry) fail(err error) {
	for _, proposal := range e.proposals {
		proposal.result <- proposed{err: err}
	}
}

// answer gives each proposal its share of the answers.
func (e entry) answer(applied fsm.Applied) {
	answers := applied.Answers
	for _, proposal := range e.proposals {
		n := len(proposal.commands)
		proposal.result <- proposed{index: applied.Index, term: applied.Term, answers: answers[:n]}
		answers = answers[n:]
	}
}

// certainError marks a failure that came before anything was written: the
// commands are certainly not in the log because of this attempt.
type certainError struct{ error }

func (e certainError) Unwrap() error { return e.error }

// certain reports whether err says that nothing was proposed.
func certain(err error) bool {
	_, ok := errors.AsType[certainError](err)
	return ok
}

// engineError tells the engine's refusal, which comes before the entry is
// appended, from its other errors, which leave the outcome open: in
// particular ErrLeadershipLost does not say whether the entry is committed.
func engineError(err error) error {
	if errors.Is(err, raft.ErrNotLeader) {
		return certainError{err}
	}
	return err
}
