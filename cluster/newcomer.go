package cluster

import (
	"context"
	"sync"
	"time"
)

// A member that has no log is here for the first time, or has lost it: nobody can tell.
// As long as a majority of those who form the cluster has none either, nothing was ever
// acknowledged. Until it has heard so, it neither votes nor takes entries; and if it hears
// of a log it first has the leader write an entry for it: see renewal.go.
// docs/architecture.md lists the cases.

// newcomer is what such a member has heard from the others.
type newcomer struct {
	founders int
	// met says that one more without a log has spoken; it has room for one.
	met chan struct{}
	mu  struct {
		sync.Mutex
		// alike are those that have no log either.
		alike map[string]bool
		// formed says that somebody has one. It stays so: who has said it may be gone
		// when the rest would begin without it.
		formed bool
	}
}

// classify finds out whether this member may take part at once. One that has joined has
// other rules: see settle.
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
	c.mu.alike = make(map[string]bool)
	n.members.newcomer.Store(c)
	return nil
}

// formationIndex is that of the entry that all who form a cluster write by themselves.
const formationIndex = 1

// hear notes whether another member has a log.
func (c *newcomer) hear(id string, log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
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

// heard reports whether somebody has a log, and whether a majority has none.
func (c *newcomer) heard() (formed, forms bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.formed, len(c.mu.alike)+1 > c.founders/2
}

// admit lets a newcomer take part.
func (m *membership) admit() {
	m.settled.Store(true)
	m.newcomer.Store(nil)
}

// introduceSelf asks the others for their logs until this member takes part. Each time it
// waits for all of them, up to the election timeout: one that has a log is heard before a
// majority without one counts, and one that is silent holds up nobody for longer.
func (n *Node) introduceSelf(ctx context.Context) {
	c := n.members.newcomer.Load()
	if c == nil {
		return
	}
	for ctx.Err() == nil {
		_, _ = askEach(ctx, n, n.others(), func(ctx context.Context, id string) error { return n.askLog(ctx, c, id) })
		switch formed, forms := c.heard(); {
		case formed:
			n.comeBack(ctx)
			return
		case forms:
			n.members.admit()
			return
		}
		select {
		case <-c.met: // they would else form the cluster without this one
		case <-time.After(joinPause):
		case <-ctx.Done():
		}
	}
}

// askLog asks another member whether it has a log.
func (n *Node) askLog(ctx context.Context, c *newcomer, id string) error {
	answer, err := n.transport.Call(ctx, id, kindLog, nil)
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

// serveLog tells a newcomer whether the cluster is formed, as far as this member knows. Who
// asks has no log itself.
func (n *Node) serveLog(_ context.Context, from string, _ []byte) ([]byte, error) {
	formed := n.raft.LastIndex() > formationIndex
	if c := n.members.newcomer.Load(); c != nil {
		c.hear(from, false)
		formed, _ = c.heard()
	}
	return encodeNumbers(number(formed)), nil
}

// comeBack lets a newcomer take part in a cluster that is formed.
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
	// The engine, which runs already, learns of the term by a heartbeat of its leader.
	n.raftTransport.inject(ctx, notice{leader: renewed.Leader, term: renewed.Term}.request())
	if ctx.Err() != nil {
		return
	}
	n.members.admit()
	n.log.Info("readmitted to the cluster; catching up from the leader", "leader", renewed.Leader)
}
