package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/reconfig"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// A member without a log cannot tell whether it is starting for the first time or
// has lost its disk. If a quorum of the initial members has no log either, nothing
// was ever acknowledged. Until the member has confirmed that, it neither votes nor
// accepts entries. If it finds a member with a log, it must first be readmitted;
// see AwaitReadmission. docs/architecture.md describes the failures that this prevents.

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
		// foreign holds the peers that have the log of another cluster; see CheckPeers. A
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
		lifecycle.Wake(p.peerFound)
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
		s.awaitIdentity(ctx)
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
			if err := s.BootID.AddFounders(s.seenEmpty()); err != nil {
				s.Tasks.Fail(err)
				return
			}
			s.Voting.Admit()
			s.awaitIdentity(ctx)
			return
		}
		s.probe.pause(ctx)
	}
}

// pause waits until the next round is due.
func (p *probe) pause(ctx context.Context) {
	select {
	case <-p.peerFound: // retry now, or the others bootstrap without this member
	case <-time.After(retryInterval):
	case <-ctx.Done():
	}
}

// seenEmpty returns this member and those that it has seen without a log.
func (s *Starter) seenEmpty() []string {
	s.probe.mu.Lock()
	defer s.probe.mu.Unlock()
	return slices.AppendSeq([]string{s.Self}, maps.Keys(s.probe.mu.empty))
}

// awaitIdentity runs while this member is restricted to the founders; see bootid.Store.Founders. It adds
// members that start late, and asks the founders for the identity, because the leader may not be one.
func (s *Starter) awaitIdentity(ctx context.Context) {
	for s.probe.pause(ctx); ctx.Err() == nil && s.BootID.Founders() != nil; s.probe.pause(ctx) {
		err := s.BootID.AddFounders(s.seenEmpty())
		reports, _ := peer.All(ctx, s.Peers, s.Members.Others(s.Self), s.askProgress)
		for _, report := range reports {
			err = cmp.Or(err, s.BootID.Adopt(string(report.identity)))
		}
		if slices.ContainsFunc(reports, func(r progress) bool { return r.ready }) {
			s.BootID.TrustAll() // a ready founder without an identity follows an earlier release
		}
		if err != nil {
			s.Tasks.Fail(err)
			return
		}
	}
}

// progress is how far a founder has got with the bootstrap.
type progress struct {
	ready    bool
	identity []byte
}

// askProgress returns the progress of a founder. It asks any other member whether it has a log.
func (s *Starter) askProgress(ctx context.Context, id string) (p progress) {
	if !slices.Contains(s.BootID.Founders(), id) {
		if s.Raft.LastIndex() <= storage.BootstrapIndex { // the request implies an empty log
			_ = s.askHasLog(ctx, id)
		}
		return p
	}
	var role, term, ready uint64
	if report, err := s.Peers.Call(ctx, id, peer.KindReport, nil); err == nil {
		_, err = peer.ConsumeNumbers(report, &role, &term, &ready)
		p.ready = err == nil && ready == 1
	}
	p.identity, _ = s.Peers.Call(ctx, id, peer.KindIdentity, nil) // earlier releases reject this RPC
	return p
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
	if s.probe.recordPeer(from, false); s.Voting.Probing() {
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

// WatchEmpty finds the voters that lack the cluster's log while there is no leader, until ctx is done.
func (s *Starter) WatchEmpty(ctx context.Context) {
	for lifecycle.Sleep(ctx, s.ElectionTimeout) {
		var empty []string
		if !s.Leaders.HasLeader() {
			empty = s.findEmpty(ctx)
		}
		if last := s.empty.Swap(&empty); len(empty) > 0 && (last == nil || !slices.Equal(*last, empty)) {
			s.Log.Warn("no leader", "error", s.EmptyVoters())
		}
	}
}

// findEmpty returns the sorted voters without a log, or nil if the cluster is not known to exist.
func (s *Starter) findEmpty(ctx context.Context) (empty []string) {
	if s.Voting.Probing() || s.BootID.Founders() != nil {
		if exists, _ := s.probe.status(); !exists {
			return nil
		}
		empty = s.seenEmpty()
	}
	voters := s.Members.Voters()
	failures, _ := peer.All(ctx, s.Peers, voters, func(ctx context.Context, id string) (err error) {
		if id != s.Self {
			_, err = s.Peers.Call(ctx, id, peer.KindTerm, nil)
		}
		return err
	})
	for i, err := range failures {
		if err != nil && strings.Contains(err.Error(), membership.ErrNoLog.Error()) { // only the text crosses the network
			empty = append(empty, voters[i])
		}
	}
	slices.Sort(empty)
	return slices.Compact(empty)
}

// EmptyVoters returns an error that names the voters which WatchEmpty has found, or nil.
func (s *Starter) EmptyVoters() error {
	empty := s.empty.Load()
	if empty == nil || len(*empty) == 0 {
		return nil
	}
	return fmt.Errorf("voters %q have no Raft log, and cannot vote until a quorum of %d readmits them; start any voter that is down, "+
		`and if too few have a log, use gstate recover: see "Recovering from quorum loss" in docs/runbooks.md`, *empty, len(s.Members.Voters())/2+1)
}

// A member that has lost its log has forgotten its acknowledgments and its votes.
// It may participate again once a quorum that excludes it has committed a new
// entry, provided it votes only for candidates that have that entry. Every later
// leader then has everything that the member forgot. So the member asks the leader
// to write such an entry.

// AwaitReadmission waits until a leader has committed a readmission entry for this member,
// which does not participate in the meantime. It retries until ctx is done or
// another process with the same ID is found.
func (s *Starter) AwaitReadmission(ctx context.Context, others []string) (reconfig.Result, error) {
	change := reconfig.Change{Action: reconfig.Readmit, Member: s.Self, Address: s.Advertise, Instance: s.instance}
	for first := true; ; first = false {
		var problems []string
		responses, _ := peer.All(ctx, s.Peers, others, func(ctx context.Context, id string) (r readmissionResponse) {
			if r.Result, r.err = reconfig.Send(ctx, s.Peers, id, change); r.err == nil {
				r.err = r.Err()
			}
			if r.err != nil {
				r.err = fmt.Errorf("%s: %w", id, r.err)
			}
			return r
		})
		for _, response := range responses { // empty if the node is closing
			if response.err == nil || errors.Is(response.err, tree.ErrExists) {
				return response.Result, response.err
			}
			problems = append(problems, response.err.Error())
		}
		if first {
			s.Log.Warn("readmission needs a quorum of the other voters; retrying", "answers", problems)
		}
		if !lifecycle.Sleep(ctx, retryInterval) {
			return reconfig.Result{}, fmt.Errorf("waiting for readmission: %w; responses: %q", context.Cause(ctx), problems)
		}
	}
}

// readmissionResponse is one member's response to a readmission request. Only the leader's can succeed.
type readmissionResponse struct {
	reconfig.Result
	err error
}

// ServeInstance returns this node's instance token, if the node has the requested ID.
func (s *Starter) ServeInstance(_ context.Context, _ string, id []byte) ([]byte, error) {
	if string(id) != s.Self {
		return nil, nil
	}
	return []byte(s.instance), nil
}
