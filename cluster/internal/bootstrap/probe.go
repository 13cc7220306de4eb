package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/join"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// A member without a log cannot tell whether it is starting for the first time or
// has lost its disk. If a quorum of the initial members has no log either, nothing
// was ever acknowledged. Until the member has confirmed that, it neither votes nor
// accepts entries. If it finds a member with a log, it must first be readmitted;
// see readmission.go. docs/architecture.md describes the failures that this prevents.

// probe holds what a member without a log has learned from its peers.
type probe struct {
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
		// foreign holds the peers that have the log of another cluster; see peerlist.go. A
		// peer stays in it while it is unreachable.
		foreign map[string]bool
	}
}

// recordPeer records whether another member has a log.
func (p *probe) recordPeer(id string, hasLog bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.foreign, id)
	if hasLog {
		p.mu.logExists = true
	} else if !p.mu.empty[id] {
		p.mu.empty[id] = true
		select {
		case p.peerFound <- struct{}{}:
		default:
		}
	}
}

// status reports whether any member has a log, and whether a quorum of the initial members has none.
func (p *probe) status() (bootstrapped, quorumEmpty bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.logExists, len(p.mu.empty)+1 > p.initialMembers/2
}

// recordForeignPeer records whether a peer with another cluster ID has a log.
func (p *probe) recordForeignPeer(id string, hasLog bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.mu.foreign, id); hasLog {
		p.mu.foreign[id] = true
	}
}

// mismatch returns why this member must not bootstrap, or nil.
func (p *probe) mismatch() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.foreign) == 0 || p.mu.logExists {
		return nil
	}
	return fmt.Errorf("%w: peers %q already belong to a cluster with other initial members; %s",
		errs.ErrPeersMismatch, slices.Sorted(maps.Keys(p.mu.foreign)), growthAdvice)
}

// Probe asks the other members whether they have a log, until this member
// may participate. Each round waits for all of them, up to the election timeout, so
// that a member with a log is seen before a quorum without one is acted on.
func (s *Starter) Probe(ctx context.Context, injectCommit func(ctx context.Context, leader string, index, term uint64)) {
	if !s.Voting.Probing() {
		return
	}
	for blocked := false; ctx.Err() == nil; {
		_, _ = peer.All(ctx, s.Peers, s.Members.Others(s.Self), s.askHasLog)
		bootstrapped, quorumEmpty := s.probe.status()
		mismatch := s.probe.mismatch()
		if blocked != (mismatch != nil) {
			blocked = !blocked
			if err := s.recordPeersMismatch(mismatch); err != nil {
				s.Tasks.Fail(err)
				return
			}
		}
		switch {
		case bootstrapped:
			s.readmitAfterLogLoss(ctx, injectCommit)
			return
		case quorumEmpty && !blocked && !s.NoBootstrap:
			s.Voting.Admit()
			return
		}
		select {
		case <-s.probe.peerFound: // retry now, or the others bootstrap without this member
		case <-time.After(join.RetryInterval):
		case <-ctx.Done():
		}
	}
}

// recordPeersMismatch records that a mismatch has begun or, if it is nil, ended. During one
// the data directory counts as empty, so that the node can be restarted with
// Config.Join or other peers. That is safe because it has not voted or stored an entry.
func (s *Starter) recordPeersMismatch(mismatch error) error {
	if mismatch != nil {
		s.Log.Error("refusing to bootstrap a second cluster", "error", mismatch)
	}
	if !s.OwnsLog {
		return nil
	}
	return s.Identity.Update(func(i *datadir.Identity) { i.Bootstrapped = mismatch == nil })
}

// askHasLog asks another member whether it has a log.
func (s *Starter) askHasLog(ctx context.Context, id string) error {
	var hasLog uint64
	err := s.Peers.CallNumbers(ctx, id, peer.KindHasLog, nil, &hasLog)
	if errors.Is(err, transport.ErrWrongCluster) {
		s.probe.recordForeignPeer(id, s.hasOtherLog(ctx, id))
	} else if err == nil {
		s.probe.recordPeer(id, hasLog == 1)
	}
	return err
}

// ServeHasLog reports whether this member knows the cluster to be bootstrapped. The request implies
// that the sender has no log.
func (s *Starter) ServeHasLog(_ context.Context, from string, _ []byte) ([]byte, error) {
	bootstrapped := s.Raft.LastIndex() > storage.BootstrapIndex
	if s.Voting.Probing() {
		s.probe.recordPeer(from, false)
		bootstrapped, _ = s.probe.status()
	}
	return peer.EncodeNumbers(peer.Flag(bootstrapped)), nil
}

// readmitAfterLogLoss readmits a member without a log to an existing cluster.
func (s *Starter) readmitAfterLogLoss(ctx context.Context, injectCommit func(ctx context.Context, leader string, index, term uint64)) {
	s.Log.Warn("this member has no Raft log, but the cluster exists; waiting for a quorum of the other voters to readmit it")
	readmitted, err := s.AwaitReadmission(ctx, s.Members.Others(s.Self))
	if err == nil {
		err = s.BootID.Adopt(readmitted.Identity)
	}
	if err == nil {
		err = s.Voting.RecordAdmission(readmitted.Leader, readmitted.Term, readmitted.Index)
	}
	if err != nil {
		if ctx.Err() == nil {
			s.Tasks.Fail(err)
		}
		return
	}
	// Raft is already running, so it learns the new term from an injected leader heartbeat.
	injectCommit(ctx, readmitted.Leader, 0, readmitted.Term)
	if ctx.Err() != nil {
		return
	}
	s.Voting.Admit()
	s.Log.Info("readmitted to the cluster; catching up from the leader", "leader", readmitted.Leader)
}
