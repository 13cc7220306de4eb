package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/transport"
)

// A member without a log cannot tell whether it is starting for the first time or has lost its
// disk. Until it knows, it neither votes nor accepts entries. It asks the other initial members,
// and it listens for the members that have joined since, whose addresses it does not know (see
// announce.go). If any of them has a log, it must be readmitted (see readmission.go). Otherwise it
// bootstraps once all initial members respond or, after cluster.Init on one of them, a majority.

// InjectCommit passes Raft an empty AppendEntries request; see raftnet.Transport.InjectCommit.
type InjectCommit func(ctx context.Context, leader string, index, term uint64)

// Probe runs until this member has taken part in a bootstrap or has been readmitted, or ctx is done.
// It stops the node if it cannot record its decision.
func (s *Starter) Probe(ctx context.Context, inject InjectCommit) {
	var err error
	if s.Voting.Probing() {
		err = s.decide(ctx)
	}
	if err == nil && !s.Voting.Probing() {
		err = s.awaitIdentity(ctx, inject)
	}
	if err == nil && ctx.Err() == nil && s.Voting.Probing() {
		err = s.readmitAfterLogLoss(ctx, inject)
	}
	if err == nil && s.Identity.Initial().Initialized && !s.Voting.Probing() && s.BootID.Founders() == nil {
		err = s.Identity.Update(func(i *datadir.Identity) { i.Initialized = false })
	}
	if err != nil && ctx.Err() == nil {
		s.Tasks.Fail(err)
	}
}

// decide returns when the cluster is known to exist, or when this member has agreed to bootstrap and
// may therefore vote. Each round waits for all members, up to the election timeout, so that a member
// with a log is seen before a quorum without one is acted on.
func (s *Starter) decide(ctx context.Context) error {
	if err := s.loadExists(); err != nil {
		return err
	}
	var warned []string
	for blocked := false; ctx.Err() == nil; s.probe.pause(ctx, retryInterval) {
		missing := s.askAll(ctx)
		if mismatch := s.probe.mismatch(); blocked != (mismatch != nil) {
			blocked = !blocked
			if err := s.recordPeersMismatch(mismatch); err != nil {
				return err
			}
		}
		waiting := s.probe.awaited()
		if waiting != nil && !blocked && !s.NoBootstrap && s.listenLeft() <= 0 && !slices.Equal(missing, warned) && ctx.Err() == nil {
			warned = missing
			s.Log.Warn("not bootstrapping yet", "reason", waiting)
		}
		agrees := waiting == nil && !blocked && !s.NoBootstrap && s.finishListening(ctx)
		switch {
		case s.probe.state().exists:
			return nil
		case agrees:
			err := s.BootID.AddFounders(s.probe.seenEmpty(s.Self))
			if err == nil {
				s.Voting.Admit()
			}
			return err
		}
	}
	return nil
}

// askAll asks the other members whether they have a log. It records and returns those that do not respond.
func (s *Starter) askAll(ctx context.Context) (missing []string) {
	others := s.Members.Others(s.Self)
	failures, err := peer.All(ctx, s.Peers, others, s.askHasLog)
	for i, id := range others {
		if err != nil || failures[i] != nil {
			missing = append(missing, id)
		}
	}
	s.probe.recordMissing(missing)
	return missing
}

// listenTime is how long a member without a log listens for an existing cluster before it
// bootstraps. An announcement takes at most one and a half intervals and a handshake to arrive. With
// the first election, a longer time would exceed the default of Config.LeaderWait.
func (s *Starter) listenTime() time.Duration { return s.announceInterval() * 5 / 2 }

// listenLeft returns how much longer this member must listen. It need not listen at all if every
// initial member is empty and no other node can have joined.
func (s *Starter) listenLeft() time.Duration {
	if found := s.probe.state(); found.exists || found.allEmpty && !s.AcceptsJoins {
		return 0
	}
	return s.listenTime() - time.Since(s.started)
}

// finishListening waits for the end of the listening time, and reports whether that has come. If
// there is time for another round of questions first, it returns false at once.
func (s *Starter) finishListening(ctx context.Context) bool {
	for left := s.listenLeft(); left > 0; left = s.listenLeft() {
		if left > retryInterval+s.ElectionTimeout || ctx.Err() != nil {
			return false
		}
		s.probe.pause(ctx, left)
	}
	return true
}

// FindsCluster listens for an existing cluster on behalf of a sole initial member without a log, and
// reports whether there is one. It must be called before Raft starts, because that member is a
// quorum of its bootstrap configuration and would elect itself.
func (s *Starter) FindsCluster(ctx context.Context) (bool, error) {
	for left := s.listenLeft(); left > 0; left = s.listenLeft() {
		s.probe.pause(ctx, left)
		if ctx.Err() != nil {
			return false, fmt.Errorf("listening for an existing cluster: %w", context.Cause(ctx))
		}
	}
	return s.probe.state().exists, nil
}

// SoleMemberWaits is why a sole initial member is in AwaitCluster.
const SoleMemberWaits = "this node has no data and is its only peer, so it waits for the other members of its cluster; " +
	"to create a new cluster instead, stop it and run 'gstate init' with the same settings (cluster.Init), once"

// AwaitCluster is like FindsCluster for a member that must not bootstrap. It listens until the
// cluster makes contact, or ctx is done.
func (s *Starter) AwaitCluster(ctx context.Context) error {
	for !s.probe.state().exists {
		s.probe.pause(ctx, time.Second)
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %s", context.Cause(ctx), SoleMemberWaits)
		}
	}
	return nil
}

// awaitIdentity runs while this member is restricted to the founders; see bootid.Store.Founders. It adds
// members that start late, and asks the founders for the identity, because the leader may not be one.
// If the cluster turns out to exist already, it puts the member back into the probing phase.
func (s *Starter) awaitIdentity(ctx context.Context, inject InjectCommit) error {
	for s.probe.pause(ctx, retryInterval); ctx.Err() == nil && s.BootID.Founders() != nil; s.probe.pause(ctx, retryInterval) {
		if err := s.BootID.AddFounders(s.probe.seenEmpty(s.Self)); err != nil {
			return err
		}
		reports, _ := peer.All(ctx, s.Peers, s.Members.Others(s.Self), s.askProgress)
		if withdrawn, err := s.withdraw(ctx, inject); withdrawn || err != nil {
			return err
		}
		for _, report := range reports {
			if err := s.BootID.Adopt(report.identity); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(reports, func(r progress) bool { return r.ready }) {
			s.BootID.TrustAll() // a ready founder without an identity follows a release before v0.3.0, which must be reached to be named
		}
	}
	return nil
}

// withdraw takes back this member's agreement to bootstrap if a changed cluster has appeared since,
// and reports whether it did. The members that it counted as empty may have been readmitted to that
// cluster, and would then never complete the bootstrap. A member that has voted or stored an entry
// cannot withdraw, because the others may depend on that.
func (s *Starter) withdraw(ctx context.Context, inject InjectCommit) (bool, error) {
	if tookPart, err := s.Stores.TookPart(); tookPart || err != nil || !s.probe.state().changed {
		return false, err
	}
	s.Voting.Suspend()
	inject(ctx, "", 0, 0) // waits until Raft has handled the RPCs that were let through
	tookPart, err := s.Stores.TookPart()
	if tookPart {
		s.Voting.Admit()
	}
	return !tookPart, err
}

// progress is how far a founder has got with the bootstrap.
type progress struct {
	ready    bool
	identity string
}

// askProgress returns the progress of a founder. It asks any other member whether it has a log.
func (s *Starter) askProgress(ctx context.Context, id string) (p progress) {
	empty := s.Raft.LastIndex() <= storage.BootstrapIndex
	if !slices.Contains(s.BootID.Founders(), id) {
		if empty { // the request implies an empty log
			_ = s.askHasLog(ctx, id)
		}
		return p
	}
	if request := s.hasLogRequest(); empty && request != nil {
		_, _ = s.Peers.Call(ctx, id, peer.KindHasLog, request) // the founder may have restarted, and wait for all peers again
	}
	var role, term, ready uint64
	if report, err := s.Peers.Call(ctx, id, peer.KindReport, nil); err == nil {
		_, err = peer.ConsumeNumbers(report, &role, &term, &ready)
		p.ready = err == nil && ready == 1
	}
	identity, _ := s.Peers.Call(ctx, id, peer.KindIdentity, nil) // the next round retries
	if p.identity = string(identity); p == (progress{}) {
		return p
	}
	// A founder that was readmitted may belong to an earlier bootstrap than this member's entries.
	if found, err := s.learnFrom(ctx, id); err != nil || found.Admitted && !empty {
		return progress{}
	}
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

// hasLogRequest returns the request of KindHasLog. It is empty unless cluster.Init has prepared this member.
func (s *Starter) hasLogRequest() []byte {
	if s.Identity.Initial().Initialized {
		return []byte{1}
	}
	return nil
}

// askHasLog asks another member whether it has a log.
func (s *Starter) askHasLog(ctx context.Context, id string) error {
	var hasLog uint64
	err := s.Peers.CallNumbers(ctx, id, peer.KindHasLog, s.hasLogRequest(), &hasLog)
	if errors.Is(err, transport.ErrWrongCluster) {
		s.probe.recordForeignPeer(id, s.hasOtherLog(ctx, id))
	} else if err == nil {
		s.probe.recordPeer(id, hasLog == 1)
	}
	return err
}

// ServeHasLog reports whether this member knows the cluster to be bootstrapped. The request implies
// that the sender has no log.
func (s *Starter) ServeHasLog(_ context.Context, from string, request []byte) ([]byte, error) {
	if len(request) > 0 && slices.Contains(s.initial, from) {
		s.probe.recordInitialized()
	}
	s.probe.recordPeer(from, false)
	found := s.probe.state()
	exists := found.changed || s.Raft.LastIndex() > storage.BootstrapIndex
	if s.Voting.Probing() {
		exists = found.exists
	}
	return peer.EncodeNumbers(peer.Flag(exists)), nil
}

// Connected notes that the node id has opened a connection with this cluster's ID. A node that is
// not an initial member can have got that ID only by joining, so the cluster exists. It does not block.
func (s *Starter) Connected(id string) {
	if !slices.Contains(s.initial, id) {
		s.probe.recordChanged()
	}
}

// keyExists is the stable store key that is set once a member without a log has found its cluster.
// Otherwise a restart during a partition would let it bootstrap after all.
var keyExists = []byte("ClusterExists")

func (s *Starter) loadExists() error {
	found, err := FoundCluster(s.Stores)
	if found {
		s.probe.recordExists()
	}
	return err
}

// FoundCluster reports whether a member without a log has found its cluster in an earlier run.
func FoundCluster(stores *storage.Stores) (bool, error) {
	stored, err := stores.Stable().Get(keyExists)
	return len(stored) > 0, err
}

func (s *Starter) storeExists() error { return s.Stores.Stable().Set(keyExists, []byte{1}) }
