package cluster

import (
	"context"
	"sync"
	"sync/atomic"

	"example.com/gstate/fsm"
)

// appliedState publishes each new state from the apply goroutine to its readers,
// without ever waiting for them. It is the only source of the node's state, so all
// read paths agree.
type appliedState struct {
	// state is stored under mu, before changed fires, and read without it.
	state atomic.Pointer[fsm.State]
	// behind is set from Open until the state includes every write acknowledged
	// before Open. Raft does not persist its commit index, so until then the state
	// can be any prefix of the log, and must not be served as the cluster's.
	behind atomic.Bool

	mu struct {
		sync.Mutex
		changed signal
		// err, once set, is the reason that no more states will be published.
		err error
		// history holds the most recent changes.
		history history
	}
}

// now returns the current state without blocking.
func (p *appliedState) now() fsm.State { return *p.state.Load() }

// publish is called by the state machine after each batch of entries.
func (p *appliedState) publish(state fsm.State) {
	bytes := memoryOf(state.Changes)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Store(&state)
	p.mu.history.add(state, bytes)
	p.mu.changed.fire()
}

// markCaughtUp clears behind and wakes the readers that wait for that.
func (p *appliedState) markCaughtUp() {
	if !p.behind.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behind.Store(false)
	p.mu.changed.fire()
}

// since returns the current state, and segments with all changes from revision up
// to it. known is false if the history does not reach back that far.
func (p *appliedState) since(revision uint64) (state fsm.State, segments []segment, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	segments, known = p.mu.history.since(revision)
	return p.now(), segments, known
}

// oldestRevision returns the oldest revision that since accepts.
func (p *appliedState) oldestRevision() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.history.oldestRevision()
}

// close makes all current and future waits fail with err.
func (p *appliedState) close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.err == nil {
		p.mu.err = err
		p.mu.changed.fire()
	}
}

// next returns the current state, a channel that is closed when it changes, and the
// error given to close, if any.
func (p *appliedState) next() (fsm.State, <-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now(), p.mu.changed.wait(), p.mu.err
}

// await returns the first state for which done is true. It fails with the cause of ctx, or with the
// error given to close.
func (p *appliedState) await(ctx context.Context, done func(fsm.State) bool) (fsm.State, error) {
	for {
		state, changed, err := p.next()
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

// awaitIndex waits until the entry with this index is applied here. The index must
// be a read index or that of a write, obtained since Open. Both cover all earlier
// acknowledged writes, so reaching either means that this node has caught up.
func (p *appliedState) awaitIndex(ctx context.Context, index uint64) (state fsm.State, err error) {
	// The first check avoids the lock, at which all readers of a round would queue.
	if state = p.now(); state.Index < index {
		state, err = p.await(ctx, func(s fsm.State) bool { return s.Index >= index })
	}
	if err == nil {
		p.markCaughtUp()
	}
	return state, err
}
