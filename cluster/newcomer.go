package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/transport"
)

// A member without a log cannot tell whether it is starting for the first time or
// has lost its disk. If a quorum of the initial members has no log either, nothing
// was ever acknowledged. Until the member has confirmed that, it neither votes nor
// accepts entries. If it finds a member with a log, it must first be readmitted;
// see renewal.go. docs/architecture.md describes the failures that this prevents.

// newcomer holds what a member without a log has learned from its peers.
type newcomer struct {
	founders int
	// met signals contact with another member without a log. Its capacity is 1.
	met chan struct{}
	mu  struct {
		sync.Mutex
		// alike holds the members that have no log either.
		alike map[string]bool
		// formed is set once any member reports a log. It is never cleared, because
		// that member may be down by the time the rest could bootstrap without it.
		formed bool
		// foreign holds the peers that have the log of another cluster; see peers.go. A
		// peer stays in it while it is unreachable.
		foreign map[string]bool
	}
}

// classify decides whether this member may participate immediately. A member that
// has just joined follows other rules; see settle.
func (n *Node) classify() error {
	if n.admission != nil {
		return nil
	}
	last, _, err := n.stores.covered.lastEntry()
	if err != nil {
		return err
	}
	voted, err := n.stores.stable.GetUint64(keyVoteTerm)
	if err != nil {
		return err
	}
	if last > formationIndex || voted > 0 || len(n.identity.Members) == 1 {
		n.members.settled.Store(true)
		return nil
	}
	c := &newcomer{founders: len(n.identity.Members), met: make(chan struct{}, 1)}
	c.mu.alike, c.mu.foreign = make(map[string]bool), make(map[string]bool)
	n.members.newcomer.Store(c)
	return nil
}

// formationIndex is the index of the bootstrap entry, which each initial member
// writes itself.
const formationIndex = 1

// hear records whether another member has a log.
func (c *newcomer) hear(id string, log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.foreign, id)
	if log {
		c.mu.formed = true
	} else if !c.mu.alike[id] {
		c.mu.alike[id] = true
		select {
		case c.met <- struct{}{}:
		default:
		}
	}
}

// heard reports whether any member has a log, and whether a quorum of the initial members has none.
func (c *newcomer) heard() (formed, forms bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.formed, len(c.mu.alike)+1 > c.founders/2
}

// hearForeign records whether a peer with another cluster ID has a log.
func (c *newcomer) hearForeign(id string, log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.mu.foreign, id); log {
		c.mu.foreign[id] = true
	}
}

// mismatch returns why this member must not bootstrap, or nil. c may be nil.
func (c *newcomer) mismatch() error {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.foreign) == 0 || c.mu.formed {
		return nil
	}
	return fmt.Errorf("%w: peers %q already belong to a cluster with other initial members; %s",
		ErrPeersMismatch, slices.Sorted(maps.Keys(c.mu.foreign)), growthAdvice)
}

// admit allows a member that started without a log to vote and accept entries.
func (m *membership) admit() {
	m.settled.Store(true)
	m.newcomer.Store(nil)
}

// introduceSelf asks the other members whether they have a log, until this member
// may participate. Each round waits for all of them, up to the election timeout, so
// that a member with a log is seen before a quorum without one is acted on.
func (n *Node) introduceSelf(ctx context.Context) {
	c := n.members.newcomer.Load()
	if c == nil {
		return
	}
	for blocked := false; ctx.Err() == nil; {
		_, _ = askEach(ctx, n, n.others(), func(ctx context.Context, id string) error { return n.askLog(ctx, c, id) })
		formed, forms := c.heard()
		mismatch := c.mismatch()
		if blocked != (mismatch != nil) {
			blocked = !blocked
			if err := n.noteBlocked(mismatch); err != nil {
				n.fail(err)
				return
			}
		}
		switch {
		case formed:
			n.comeBack(ctx)
			return
		case forms && !blocked:
			n.members.admit()
			return
		}
		select {
		case <-c.met: // retry now, or the others bootstrap without this member
		case <-time.After(joinPause):
		case <-ctx.Done():
		}
	}
}

// noteBlocked records that a mismatch has begun or, if it is nil, ended. During one
// the data directory counts as empty, so that the node can be restarted with
// Config.Join or other peers. That is safe because it has not voted or stored an entry.
func (n *Node) noteBlocked(mismatch error) error {
	if mismatch != nil {
		n.log.Error("refusing to bootstrap a second cluster", "error", mismatch)
	}
	if !n.ownsLog {
		return nil
	}
	return n.noteIdentity(func(i *identity) { i.Formed = mismatch == nil })
}

// askLog asks another member whether it has a log.
func (n *Node) askLog(ctx context.Context, c *newcomer, id string) error {
	answer, err := n.transport.Call(ctx, id, kindLog, nil)
	if errors.Is(err, transport.ErrWrongCluster) {
		c.hearForeign(id, n.hasOtherLog(ctx, id))
	}
	if err != nil {
		return err
	}
	var log uint64
	if err := decodeNumbers(answer, &log); err != nil {
		return err
	}
	c.hear(id, log == 1)
	return nil
}

// serveLog reports whether this member knows the cluster to be bootstrapped. The request implies
// that the sender has no log.
func (n *Node) serveLog(_ context.Context, from string, _ []byte) ([]byte, error) {
	formed := n.raft.LastIndex() > formationIndex
	if c := n.members.newcomer.Load(); c != nil {
		c.hear(from, false)
		formed, _ = c.heard()
	}
	return encodeNumbers(number(formed)), nil
}

// comeBack readmits a member without a log to an existing cluster.
func (n *Node) comeBack(ctx context.Context) {
	n.log.Warn("this member has no Raft log, but the cluster exists; waiting for a quorum of the other voters to readmit it")
	renewed, err := n.renew(ctx, n.others())
	if err == nil {
		err = renewed.vote(n.stores.stable)
	}
	if err != nil {
		if ctx.Err() == nil {
			n.fail(err)
		}
		return
	}
	// Raft is already running, so it learns the new term from an injected leader heartbeat.
	n.raftTransport.inject(ctx, notice{leader: renewed.Leader, term: renewed.Term}.request())
	if ctx.Err() != nil {
		return
	}
	n.members.admit()
	n.log.Info("readmitted to the cluster; catching up from the leader", "leader", renewed.Leader)
}
