package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// A member without a log cannot tell whether it is starting for the first time or
// has lost its disk. If a quorum of the initial members has no log either, nothing
// was ever acknowledged. Until the member has confirmed that, it neither votes nor
// accepts entries. If it finds a member with a log, it must first be readmitted;
// see readmission.go. docs/architecture.md describes the failures that this prevents.

// bootstrapProbe holds what a member without a log has learned from its peers.
type bootstrapProbe struct {
	initialMembers int
	// peerFound signals contact with another member without a log. Its capacity is 1.
	peerFound chan struct{}
	mu        struct {
		sync.Mutex
		// empty holds the members that have no log either.
		empty map[string]bool
		// logExists is set once any member reports a log. It is never cleared, because
		// that member may be down by the time the rest could bootstrap without it.
		logExists bool
		// foreign holds the peers that have the log of another cluster; see peers.go. A
		// peer stays in it while it is unreachable.
		foreign map[string]bool
	}
}

// initParticipation decides whether this member may participate immediately. A member that
// has just joined follows other rules; see settle.
func (n *Node) initParticipation() error {
	if n.joinResponse != nil {
		return nil
	}
	tookPart, err := n.stores.TookPart()
	if err != nil {
		return err
	}
	if tookPart || len(n.identity.Initial().Members) == 1 {
		n.members.mayVote.Store(true)
		return nil
	}
	c := &bootstrapProbe{initialMembers: len(n.identity.Initial().Members), peerFound: make(chan struct{}, 1)}
	c.mu.empty, c.mu.foreign = make(map[string]bool), make(map[string]bool)
	n.members.bootstrapProbe.Store(c)
	return nil
}

// recordPeer records whether another member has a log.
func (c *bootstrapProbe) recordPeer(id string, log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.foreign, id)
	if log {
		c.mu.logExists = true
	} else if !c.mu.empty[id] {
		c.mu.empty[id] = true
		select {
		case c.peerFound <- struct{}{}:
		default:
		}
	}
}

// status reports whether any member has a log, and whether a quorum of the initial members has none.
func (c *bootstrapProbe) status() (bootstrapped, forms bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.logExists, len(c.mu.empty)+1 > c.initialMembers/2
}

// recordForeignPeer records whether a peer with another cluster ID has a log.
func (c *bootstrapProbe) recordForeignPeer(id string, log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.mu.foreign, id); log {
		c.mu.foreign[id] = true
	}
}

// mismatch returns why this member must not bootstrap, or nil. c may be nil.
func (c *bootstrapProbe) mismatch() error {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.foreign) == 0 || c.mu.logExists {
		return nil
	}
	return fmt.Errorf("%w: peers %q already belong to a cluster with other initial members; %s",
		ErrPeersMismatch, slices.Sorted(maps.Keys(c.mu.foreign)), growthAdvice)
}

// allowParticipation allows a member that started without a log to vote and accept entries.
func (m *membership) allowParticipation() {
	m.mayVote.Store(true)
	m.bootstrapProbe.Store(nil)
}

// probePeerLogs asks the other members whether they have a log, until this member
// may participate. Each round waits for all of them, up to the election timeout, so
// that a member with a log is seen before a quorum without one is acted on.
func (n *Node) probePeerLogs(ctx context.Context) {
	c := n.members.bootstrapProbe.Load()
	if c == nil {
		return
	}
	for blocked := false; ctx.Err() == nil; {
		_, _ = askEach(ctx, n, n.others(), func(ctx context.Context, id string) error { return n.askHasLog(ctx, c, id) })
		bootstrapped, forms := c.status()
		mismatch := c.mismatch()
		if blocked != (mismatch != nil) {
			blocked = !blocked
			if err := n.recordPeersMismatch(mismatch); err != nil {
				n.tasks.Fail(err)
				return
			}
		}
		switch {
		case bootstrapped:
			n.readmitAfterLogLoss(ctx)
			return
		case forms && !blocked:
			n.members.allowParticipation()
			return
		}
		select {
		case <-c.peerFound: // retry now, or the others bootstrap without this member
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
		}
	}
}

// recordPeersMismatch records that a mismatch has begun or, if it is nil, ended. During one
// the data directory counts as empty, so that the node can be restarted with
// Config.Join or other peers. That is safe because it has not voted or stored an entry.
func (n *Node) recordPeersMismatch(mismatch error) error {
	if mismatch != nil {
		n.log.Error("refusing to bootstrap a second cluster", "error", mismatch)
	}
	if !n.ownsLog {
		return nil
	}
	return n.identity.Update(func(i *datadir.Identity) { i.Bootstrapped = mismatch == nil })
}

// askHasLog asks another member whether it has a log.
func (n *Node) askHasLog(ctx context.Context, c *bootstrapProbe, id string) error {
	answer, err := n.transport.Call(ctx, id, kindHasLog, nil)
	if errors.Is(err, transport.ErrWrongCluster) {
		c.recordForeignPeer(id, n.hasOtherLog(ctx, id))
	}
	if err != nil {
		return err
	}
	var log uint64
	if err := decodeNumbers(answer, &log); err != nil {
		return err
	}
	c.recordPeer(id, log == 1)
	return nil
}

// serveHasLog reports whether this member knows the cluster to be bootstrapped. The request implies
// that the sender has no log.
func (n *Node) serveHasLog(_ context.Context, from string, _ []byte) ([]byte, error) {
	bootstrapped := n.raft.LastIndex() > storage.BootstrapIndex
	if c := n.members.bootstrapProbe.Load(); c != nil {
		c.recordPeer(from, false)
		bootstrapped, _ = c.status()
	}
	return encodeNumbers(boolToUint(bootstrapped)), nil
}

// readmitAfterLogLoss readmits a member without a log to an existing cluster.
func (n *Node) readmitAfterLogLoss(ctx context.Context) {
	n.log.Warn("this member has no Raft log, but the cluster exists; waiting for a quorum of the other voters to readmit it")
	readmitted, err := n.awaitReadmission(ctx, n.others())
	if err == nil {
		err = readmitted.storeAdmission(n.stores.Stable())
	}
	if err != nil {
		if ctx.Err() == nil {
			n.tasks.Fail(err)
		}
		return
	}
	// Raft is already running, so it learns the new term from an injected leader heartbeat.
	n.raftTransport.inject(ctx, commitNotice{leader: readmitted.Leader, term: readmitted.Term}.request())
	if ctx.Err() != nil {
		return
	}
	n.members.allowParticipation()
	n.log.Info("readmitted to the cluster; catching up from the leader", "leader", readmitted.Leader)
}
