// Package applied publishes the state machine's state to readers and writers, and retains
// its most recent changes.
package applied

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Publisher publishes each new state from the apply goroutine to its readers,
// without ever waiting for them. It is the only source of the node's state, so all
// read paths agree.
type Publisher struct {
	// state is stored under mu, before changed fires, and read without it.
	state atomic.Pointer[fsm.State]
	// behind is set from Open until the state includes every write acknowledged
	// before Open. Raft does not persist its commit index, so until then the state
	// can be any prefix of the log, and must not be served as the cluster's.
	behind atomic.Bool
	// floor and barrier are stored under mu, before state, and read without it.
	floor, barrier atomic.Uint64
	// withhold is set between Withhold and Release.
	withhold atomic.Bool
	// unconfirmed is stored under mu, and read without it.
	unconfirmed atomic.Bool

	mu struct {
		sync.Mutex
		changed lifecycle.Signal
		// err, once set, is the reason that no more states will be published.
		err error
		// history holds the most recent changes.
		history history
		// expired is the highest argument of Expire.
		expired uint64
		// holds may include some that have ended. wanted is when a reader last needed more than the young changes.
		holds  []*Hold
		wanted time.Time
	}
}

// NewPublisher returns a publisher whose state is initial, and whose history retains about
// historyBytes of changes. The node is behind until AwaitIndex has succeeded.
func NewPublisher(initial fsm.State, historyBytes int) *Publisher {
	p := new(Publisher)
	p.mu.history.maxBytes = historyBytes
	p.behind.Store(true)
	p.Publish(initial)
	return p
}

// Tree returns the tree of the current state without blocking.
func (p *Publisher) Tree() *tree.Tree { return p.state.Load().Tree }

// IsBehind reports whether the state may still lack writes that were acknowledged before Open.
func (p *Publisher) IsBehind() bool { return p.behind.Load() || p.Unconfirmed() || p.Withheld() }

// Unconfirmed reports whether the state has replayed entries that Raft has not delivered yet. The cluster may have
// lost them, so the state's index and revisions must not be compared with the cluster's. Once Open has
// returned, the result can only change to false.
func (p *Publisher) Unconfirmed() bool { return p.unconfirmed.Load() }

// SetUnconfirmed sets the result of Unconfirmed, and wakes the readers that wait for it.
func (p *Publisher) SetUnconfirmed(unconfirmed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unconfirmed.Store(unconfirmed)
	p.mu.changed.Fire()
}

// Reached reports whether the state includes the cluster's entry with this index. It does not block.
func (p *Publisher) Reached(index uint64) bool {
	return p.state.Load().Index >= index && !p.Unconfirmed()
}

// Withhold makes a state at revision 0 count as behind, because a backup may have to replace it.
func (p *Publisher) Withhold() { p.withhold.Store(true) }

// Withheld reports whether Withhold applies to the current state. Once false, it stays so.
func (p *Publisher) Withheld() bool { return p.withhold.Load() && p.Tree().Revision() == 0 }

// Release undoes Withhold, and wakes the readers that wait for that.
func (p *Publisher) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.withhold.Store(false)
	p.mu.changed.Fire()
}

// State returns the current state without blocking.
func (p *Publisher) State() fsm.State { return *p.state.Load() }

// Publish is called by the state machine after each batch of entries.
func (p *Publisher) Publish(state fsm.State) {
	var before *tree.Tree
	if previous := p.state.Load(); previous != nil {
		before = previous.Tree
	}
	bytes := memoryOf(before, state)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.history.add(state, bytes)
	p.floor.Store(max(p.mu.history.lost, p.mu.expired, state.Compacted()))
	p.barrier.Store(max(p.mu.history.barrier, state.Restored()))
	state.Undo = nil
	p.state.Store(&state)
	p.mu.changed.Fire()
}

// markCaughtUp clears behind and wakes the readers that wait for that.
func (p *Publisher) markCaughtUp() {
	if !p.behind.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behind.Store(false)
	p.mu.changed.Fire()
}

// Since returns the current state, and segments with all changes from revision up
// to it. known is false if the changes in memory do not reach back that far. A call for an old
// revision suspends [Publisher.ReleaseChanges], because more such calls are likely to follow.
func (p *Publisher) Since(revision uint64) (state fsm.State, segments []Segment, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	segments, known = p.mu.history.since(revision)
	if !known || isOld(segments) {
		p.mu.wanted = time.Now()
	}
	return p.State(), segments, known
}

// OldestRevision returns the revision after which the recent changes begin, including the released ones.
func (p *Publisher) OldestRevision() uint64 { return p.Window().Oldest }

// OldestTree returns the tree of the oldest revision that Since accepts.
func (p *Publisher) OldestTree() *tree.Tree {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.history.oldest()
}

// Expire raises the Floor to revision, because the changes up to it are too old.
func (p *Publisher) Expire(revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.expired = max(p.mu.expired, revision)
	p.floor.Store(max(p.floor.Load(), revision))
}

// Floor returns the revision before which no node serves the history, because it was compacted, it has expired, or
// the changes were not recorded.
func (p *Publisher) Floor() uint64 { return p.floor.Load() }

// Barrier returns the revision before which no watch continues without a reset, because a backup was
// restored or the changes of an entry were not recorded.
func (p *Publisher) Barrier() uint64 { return p.barrier.Load() }

// Level returns the feature level of the current state without blocking.
func (p *Publisher) Level() protocol.Level { return p.state.Load().Level }

// Close makes all current and future waits fail with err.
func (p *Publisher) Close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.err == nil {
		p.mu.err = err
		p.mu.changed.Fire()
	}
}

// Observe returns the current state, a channel that is closed when it changes, and the
// error given to Close, if any.
func (p *Publisher) Observe() (fsm.State, <-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.State(), p.mu.changed.Wait(), p.mu.err
}

// Await returns the first state for which done is true. It fails with the cause of ctx, or with the
// error given to Close.
func (p *Publisher) Await(ctx context.Context, done func(fsm.State) bool) (fsm.State, error) {
	for {
		state, changed, err := p.Observe()
		if done(state) {
			return state, nil
		}
		if err != nil {
			return state, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return state, context.Cause(ctx)
		}
	}
}

// AwaitIndex waits until the entry with this index is applied here and confirmed. The index must
// be a read index or that of a write, obtained since Open. Both cover all earlier
// acknowledged writes, so reaching either means that this node has caught up.
func (p *Publisher) AwaitIndex(ctx context.Context, index uint64) (err error) {
	// The first check avoids the lock, at which all readers of a round would queue.
	if !p.Reached(index) {
		_, err = p.Await(ctx, func(fsm.State) bool { return p.Reached(index) })
	}
	if err == nil {
		p.markCaughtUp()
	}
	return err
}
