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

// A linearizable read needs a read index: the log index that the reader must have
// applied (Ongaro's dissertation, 6.4). The leader finds it in these steps:
//
//  1. It has applied a barrier of its own term T (leadership.establish).
//  2. It records its commit index.
//  3. It asks the voters for their current terms, and needs a quorum, itself
//     included, whose terms are at most T. A voter stores a new term before voting
//     in it, so no other leader was elected before these responses, and none has
//     acknowledged a write beyond the recorded index. Only requests sent after step
//     2 count. raft.VerifyLeader lacks this rule, so a reply to an earlier
//     heartbeat can confirm a deposed leader.
//  4. It waits until it has applied the recorded index.
//
// The reader, on any node, then waits until it has applied the same index.
//
// Step 3 only requires that the terms were read after the read began. A voter
// therefore sends its own term with the request. If it and the leader form a
// quorum, no other voter is asked, which saves one of two round trips.

// errNotLeading is returned by a node that is not an established leader.
var errNotLeading = errors.New("this node is not the leader, or has not applied the first entry of its term")

// readIndexes finds the read index for all waiting readers on this node in one
// round. A reader joins only a round that starts after its arrival, because an
// earlier round could miss writes acknowledged since.
type readIndexes struct {
	// ask runs one round. It blocks until it has a read index or ctx is done.
	ask func(ctx context.Context) (uint64, error)
	// start runs a function on a goroutine that the node owns, with the node's context.
	start func(func(ctx context.Context)) bool
	// confirmed is the newest confirmation, nil before the first.
	confirmed atomic.Pointer[confirmation]

	mu struct {
		sync.Mutex
		// next is the round that has not started yet, or nil if no reader waits.
		next *round
		// asking reports that a round is in progress.
		asking bool
	}
}

// confirmation records that index covers every write acknowledged before at, on
// this process's monotonic clock.
type confirmation struct {
	at    time.Time
	index uint64
}

// round is one read index request, shared by any number of readers.
type round struct {
	// done is closed when index and err are set.
	done  chan struct{}
	index uint64
	err   error
	// readers counts the readers that have joined and not yet returned.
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

// join returns the next round, and starts it if none is in progress. It returns nil if the node has
// stopped.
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

// rounds runs rounds while there are readers. It lets all readers of a round run
// before it starts the next, so that they can share that one too.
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

// take starts the next round, or returns nil if no reader is waiting.
func (r *readIndexes) take() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.mu.next
	r.mu.next, r.mu.asking = nil, next != nil
	return next
}

// askReadIndex retries until it has a read index or ctx is done.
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

// readIndexFrom makes one attempt to get a read index from the presumed leader.
func (n *Node) readIndexFrom(ctx context.Context, leader string) (uint64, error) {
	if leader == n.cfg.ID {
		return n.confirmLeadership(ctx)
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

// callReadIndex asks the leader for a read index. It includes this node's term if
// the term is trustworthy and the leader's release supports it.
func (n *Node) callReadIndex(ctx context.Context, leader string) ([]byte, error) {
	if n.members.mayVote.Load() {
		response, err := n.transport.Call(ctx, leader, kindReadInTerm, encodeNumbers(n.raft.CurrentTerm()))
		if !errors.Is(err, transport.ErrNoHandler) {
			return response, err
		}
	}
	return n.transport.Call(ctx, leader, kindReadIndex, nil)
}

// serveReadInTerm is serveReadIndex for a request that includes the sender's term.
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

// serveReadIndex adds another node's request to this node's next round.
func (n *Node) serveReadIndex(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	if _, own, _ := n.leadership.current(); own.term == 0 {
		return nil, errNotLeading
	}
	index, err := n.readIndex.await(ctx)
	return encodeNumbers(index), err
}

// confirmLeadership runs steps 1 to 4 on the leader.
func (n *Node) confirmLeadership(ctx context.Context) (uint64, error) {
	_, own, _ := n.leadership.current()
	if own.term == 0 {
		return 0, errNotLeading
	}
	commit := n.raft.CommitIndex()
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.ElectionTimeout, errNoQuorum)
	defer cancel()
	if err := n.askTerms(ctx, n.members.voters(), own.term); err != nil {
		return 0, err
	}
	return n.awaitCommitted(ctx, own, commit)
}

// awaitCommitted is step 4.
func (n *Node) awaitCommitted(ctx context.Context, own establishedTerm, commit uint64) (uint64, error) {
	// The state machine sees every entry except Raft's internal ones, of which the
	// barrier is the last in this term.
	state, err := n.applied.Await(ctx, func(s fsm.State) bool { return max(s.Index, own.barrier) >= commit })
	return state.Index, err
}

var errNoQuorum = errors.New("timed out waiting for a quorum to confirm the leader")

// askTerms returns nil as soon as a quorum of the voters, possibly including this
// node, reports a term of at most term.
func (n *Node) askTerms(ctx context.Context, voters []string, term uint64) error {
	return n.askQuorum(ctx, voters, func(ctx context.Context, voter string) error { return n.askTerm(ctx, voter, term) })
}

// askQuorum calls ask for all voters concurrently, and returns nil as soon as it
// has succeeded for a quorum.
func (n *Node) askQuorum(ctx context.Context, voters []string, ask func(ctx context.Context, voter string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, len(voters))
	for _, voter := range voters {
		asked := n.tasks.Go(func(context.Context) { answers <- ask(ctx, voter) })
		if !asked {
			return ErrClosed
		}
	}
	return majority(answers, len(voters))
}

// majority returns nil once more than half of n results are nil, or the last error
// once that is impossible.
func majority(answers <-chan error, n int) error {
	for agreed, rejected := 0, 0; ; {
		err := <-answers
		if err == nil {
			agreed++
		} else {
			rejected++
		}
		switch {
		case agreed > n/2:
			return nil
		case rejected >= n-n/2:
			return err
		}
	}
}

// askTerm returns nil if the voter's current term is at most term.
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

// serveTerm returns this node's current term, which Raft stores before exposing it.
func (n *Node) serveTerm(context.Context, string, []byte) ([]byte, error) {
	if n.members.bootstrapProbe.Load() != nil {
		return nil, errNotCaughtUpToVote // it may have lost a later term with its log
	}
	return encodeNumbers(n.raft.CurrentTerm()), nil
}
