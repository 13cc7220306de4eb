package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// A linearizable read asks: up to which entry must I have applied? (Raft
// thesis, 6.4.) The answer takes these steps, in this order, on the leader:
//
//  1. The leader has applied a barrier of its own term T (leadership.prepare).
//  2. It notes its commit index.
//  3. It asks the voters for their present term, and needs a majority, itself
//     included, whose term is not above T. A voter stores a new term before it
//     votes in it, so no other leader was elected before these answers were
//     given, and none has acknowledged a write that the noted index lacks.
//     An answer counts only if it was asked for after step 2. The engine's
//     VerifyLeader has no such rule: a reply to an older heartbeat can confirm
//     a leader that has been replaced.
//  4. It waits until it has applied the noted index.
//
// The reader, on any node, then waits until it has applied the same entry.
//
// What step 3 needs is that the terms were looked at after the read began. So a voter sends
// its own along with the question, and where it and the leader are a majority, nobody else is
// asked: one round trip in the place of two.

// errNotLeading is the answer of a node that does not lead, or not yet.
var errNotLeading = errors.New("this node is not the leader, or has not applied the first entry of its term")

// readIndexes answers that question for all readers that wait on this node
// with one round. A reader takes part only in a round that begins after it
// came, since an older round proves nothing about what was acknowledged since.
type readIndexes struct {
	// ask makes one round. It waits until it has an answer, or ctx ends.
	ask func(ctx context.Context) (uint64, error)
	// start runs a function on a goroutine of the node, whose context it gets.
	start func(func(ctx context.Context)) bool
	// confirmed is the newest confirmation, nil before the first.
	confirmed atomic.Pointer[confirmation]

	mu struct {
		sync.Mutex
		// next is the round that has not begun, nil while nobody waits for one.
		next *round
		// asking says that a round is under way.
		asking bool
	}
}

// confirmation says that whoever has applied the index has everything that was
// acknowledged before a time, by this process's monotonic clock.
type confirmation struct {
	at    time.Time
	index uint64
}

// round is one answer for any number of readers, of whom it keeps nothing.
type round struct {
	// done is closed when index and err are set.
	done  chan struct{}
	index uint64
	err   error
	// readers are those who have joined it and still wait, or have not run since it is done.
	readers sync.WaitGroup
}

// await returns the index of a round that began after the call.
func (r *readIndexes) await(ctx context.Context) (uint64, error) {
	next := r.join()
	if next == nil {
		return 0, ErrClosed
	}
	defer next.readers.Done()
	select {
	case <-next.done:
		return next.index, next.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// join returns the next round, and starts it if none is under way. It returns nil
// when the node has ended.
func (r *readIndexes) join() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.asking = r.mu.asking || r.start(r.rounds); !r.mu.asking {
		return nil
	}
	if r.mu.next == nil {
		r.mu.next = &round{done: make(chan struct{})}
	}
	r.mu.next.readers.Add(1)
	return r.mu.next
}

// rounds makes rounds as long as there are readers. Those of one round are woken
// together: letting each of them run has them share the next one, too.
func (r *readIndexes) rounds(ctx context.Context) {
	for present := r.take(); present != nil; present = r.take() {
		began := time.Now()
		present.index, present.err = r.ask(ctx)
		if present.err == nil {
			r.confirmed.Store(&confirmation{at: began, index: present.index})
		}
		close(present.done)
		present.readers.Wait()
	}
}

// take begins the next round, or returns nil if nobody waits.
func (r *readIndexes) take() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.mu.next
	r.mu.next, r.mu.asking = nil, next != nil
	return next
}

// askReadIndex makes attempts until one gives an answer or ctx ends.
func (n *Node) askReadIndex(ctx context.Context) (uint64, error) {
	for attempt := 0; ; attempt++ {
		leader, err := n.leadership.await(ctx)
		if err != nil {
			return 0, err
		}
		index, err := n.readIndexFrom(ctx, leader)
		if err == nil {
			return index, nil
		}
		n.pause(ctx, attempt)
	}
}

// readIndexFrom makes one attempt with the node that seems to lead.
func (n *Node) readIndexFrom(ctx context.Context, leader string) (uint64, error) {
	if leader == n.cfg.ID {
		return n.confirm(ctx)
	}
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	response, err := n.callReadIndex(ctx, leader)
	if err != nil {
		return 0, err
	}
	var index uint64
	err = decodeNumbers(response, &index)
	return index, err
}

// callReadIndex puts the question, with this node's term if that may be believed and the
// leader's release takes it.
func (n *Node) callReadIndex(ctx context.Context, leader string) ([]byte, error) {
	if n.members.settled.Load() {
		response, err := n.transport.Call(ctx, leader, kindReadInTerm, encodeNumbers(n.raft.CurrentTerm()))
		if !errors.Is(err, transport.ErrNoHandler) {
			return response, err
		}
	}
	return n.transport.Call(ctx, leader, kindReadIndex, nil)
}

// serveReadInTerm is serveReadIndex for a node that has told its term.
func (n *Node) serveReadInTerm(ctx context.Context, from string, body []byte) ([]byte, error) {
	var term uint64
	if err := decodeNumbers(body, &term); err != nil {
		return nil, err
	}
	_, own, _ := n.leadership.current()
	commit, voters := n.raft.CommitIndex(), n.members.voters()
	enough := len(voters) <= 3 && slices.Contains(voters, from) && slices.Contains(voters, n.cfg.ID)
	if !enough || own.term == 0 || max(term, n.raft.CurrentTerm()) > own.term {
		return n.serveReadIndex(ctx, from, nil)
	}
	index, err := n.awaitCommitted(ctx, own, commit)
	return encodeNumbers(index), err
}

// serveReadIndex lets another node's readers take part in this one's rounds.
func (n *Node) serveReadIndex(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	if _, own, _ := n.leadership.current(); own.term == 0 {
		return nil, errNotLeading
	}
	index, err := n.readIndex.await(ctx)
	return encodeNumbers(index), err
}

// confirm takes the steps above on the leader.
func (n *Node) confirm(ctx context.Context) (uint64, error) {
	_, own, _ := n.leadership.current()
	if own.term == 0 {
		return 0, errNotLeading
	}
	commit := n.raft.CommitIndex()
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.ElectionTimeout, errNoMajority)
	defer cancel()
	if err := n.askTerms(ctx, n.members.voters(), own.term); err != nil {
		return 0, err
	}
	return n.awaitCommitted(ctx, own, commit)
}

// awaitCommitted is step 4.
func (n *Node) awaitCommitted(ctx context.Context, own reign, commit uint64) (uint64, error) {
	// The state machine sees all entries but the engine's own, and of those
	// the barrier is the last of this term.
	state, err := n.progress.await(ctx, func(s fsm.State) bool { return max(s.Index, own.barrier) >= commit })
	return state.Index, err
}

var errNoMajority = errors.New("timed out waiting for a quorum to confirm the leader")

// askTerms asks voters, this node perhaps among them, for their present term, and
// returns nil as soon as a majority is at most in the given term.
func (n *Node) askTerms(ctx context.Context, voters []string, term uint64) error {
	return n.askMajority(ctx, voters, func(ctx context.Context, voter string) error { return n.askTerm(ctx, voter, term) })
}

// askMajority asks voters at once, and returns nil as soon as ask has for a majority.
func (n *Node) askMajority(ctx context.Context, voters []string, ask func(ctx context.Context, voter string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, len(voters))
	for _, voter := range voters {
		asked := n.start(func(context.Context) { answers <- ask(ctx, voter) })
		if !asked {
			return ErrClosed
		}
	}
	return majority(answers, len(voters))
}

// majority returns nil when more than half of n answers are nil, and the last
// error when that cannot be any more.
func majority(answers <-chan error, n int) error {
	for agreed, refused := 0, 0; ; {
		err := <-answers
		if err == nil {
			agreed++
		} else {
			refused++
		}
		switch {
		case agreed > n/2:
			return nil
		case refused >= n-n/2:
			return err
		}
	}
}

// askTerm returns nil when the voter's present term is at most term.
func (n *Node) askTerm(ctx context.Context, voter string, term uint64) error {
	present := n.raft.CurrentTerm()
	if voter != n.cfg.ID {
		response, err := n.transport.Call(ctx, voter, kindTerm, nil)
		if err != nil {
			return err
		}
		if err := decodeNumbers(response, &present); err != nil {
			return err
		}
	}
	if present > term {
		return fmt.Errorf("member %s is in term %d, newer than %d", voter, present, term)
	}
	return nil
}

// serveTerm tells this node's present term, which the engine has stored before
// it shows it.
func (n *Node) serveTerm(context.Context, string, []byte) ([]byte, error) {
	if n.members.newcomer.Load() != nil {
		return nil, errUnsettled // it may have known a later one
	}
	return encodeNumbers(n.raft.CurrentTerm()), nil
}
