package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

const (
	// groupBytes is the size at which a group is full: a larger one would
	// delay the answers to its first commands. One command may exceed it.
	groupBytes = 1 << 20
	// groupCommands bounds the work of applying one group.
	groupCommands = 8192
	// groupsInFlight is how many groups may wait for their commit at once.
	// While they do, new writes gather for the next: more in flight
	// would mean smaller groups and more flushes to disk.
	groupsInFlight = 4
	// entryBytes is how much of a group goes into one entry; one command may exceed it. With
	// each flush bbolt writes the last three or four entries of its log again, however large.
	entryBytes = 128 << 10
	// proposalsQueued is how many batches may wait to be packed. Beyond it
	// the senders wait, which in turn fills the queue of their instances.
	proposalsQueued = 256
)

// proposer packs the commands that wait on the leader into entries. A lone
// command goes out at once; under load, what gathers while others are in
// flight makes the next group, which is one entry unless it is large.
type proposer struct {
	raft *raft.Raft
	// proposals is where batches wait.
	proposals chan *proposal
	// slots has room for groupsInFlight; groups carries them in log order
	// from run to collect.
	slots  chan struct{}
	groups chan group
	// holds is how many want that nothing is proposed.
	holds   atomic.Int32
	company company

	// commits is how long groups took from the proposal to the answer, once for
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

// group is what was proposed together, and is answered together.
type group struct {
	// futures are those of its entries: none if the proposer was held.
	futures   []raft.ApplyFuture
	proposals []*proposal
	began     time.Time
}

func newProposer(engine *raft.Raft) *proposer {
	return &proposer{
		raft:      engine,
		proposals: make(chan *proposal, proposalsQueued),
		slots:     make(chan struct{}, groupsInFlight),
		groups:    make(chan group, groupsInFlight),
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

// run packs groups until ctx ends. What is then in the queue was not
// proposed; its senders watch the same context.
func (p *proposer) run(ctx context.Context) {
	defer close(p.groups)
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
		next := group{proposals: batch, began: time.Now()}
		if p.holds.Load() == 0 {
			for _, commands := range entriesOf(batch) {
				next.futures = append(next.futures, p.raft.Apply(fsm.EncodeEntry(commands), 0))
			}
		}
		p.company.proposed()
		p.groups <- next
	}
}

var errHeld = certainError{errors.New("the leader is transferring leadership or cannot store entries")}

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
		if commands > groupCommands || bytes > groupBytes {
			return batch, next
		}
		batch = append(batch, next)
	}
	return batch, nil
}

// more returns another proposal for a group of this size, or nil when that is to go as it is.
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

// entriesOf cuts the commands of a group into those of its entries, of which it has at least one.
func entriesOf(batch []*proposal) (entries [][][]byte) {
	var commands [][]byte
	bytes := 0
	for _, proposal := range batch {
		for _, command := range proposal.commands {
			if bytes += len(command); bytes > entryBytes && len(commands) > 0 {
				entries, commands, bytes = append(entries, commands), nil, len(command)
			}
			commands = append(commands, command)
		}
	}
	return append(entries, commands)
}

// collect waits for the groups in log order and hands out the answers, until
// run has ended. The engine answers every future, at the latest when it stops.
func (p *proposer) collect() {
	for group := range p.groups {
		applied, err := group.await()
		p.company.answered(group.commands(), time.Since(group.began))
		<-p.slots
		if err != nil {
			group.fail(err)
			continue
		}
		p.commits.took(time.Since(group.began), len(applied.Answers))
		p.sizes.observe(uint64(len(applied.Answers)), 1)
		group.answer(applied)
	}
}

// await waits until the entries are applied, and returns the last with the answers of all, or
// says why one may not be. That the engine has no error does not prove the commit: see
// parallelLog.
func (g group) await() (all fsm.Applied, err error) {
	if len(g.futures) == 0 {
		return all, errHeld
	}
	refused := 0
	for _, future := range g.futures {
		failure := future.Error()
		if failure == nil {
			applied := future.Response().(fsm.Applied)
			if all.Answers != nil {
				applied.Answers = append(slices.Clip(all.Answers), applied.Answers...)
			}
			all, failure = applied, applied.Err
		}
		if refusedByEngine(failure) {
			refused++
		}
		err = cmp.Or(err, failure)
	}
	if refused == len(g.futures) {
		return all, certainError{err}
	}
	return all, err
}

func (g group) commands() (n int) {
	for _, proposal := range g.proposals {
		n += len(proposal.commands)
	}
	return n
}

func (g group) fail(err error) {
	for _, proposal := range g.proposals {
		proposal.result <- proposed{err: err}
	}
}

// answer gives each proposal its share of the answers.
func (g group) answer(applied fsm.Applied) {
	answers := applied.Answers
	for _, proposal := range g.proposals {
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

// refusedByEngine tells the engine's refusal, which comes before the entry is
// appended, from its other errors, which leave the outcome open: in
// particular ErrLeadershipLost does not say whether the entry is committed.
func refusedByEngine(err error) bool { return errors.Is(err, raft.ErrNotLeader) }
