package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/author"
	"example.com/gstate/cluster/internal/bootid"
	"example.com/gstate/cluster/internal/checkpoint"
	"example.com/gstate/cluster/internal/clock"
	"example.com/gstate/cluster/internal/commitnotice"
	"example.com/gstate/cluster/internal/diskquorum"
	"example.com/gstate/cluster/internal/failover"
	"example.com/gstate/cluster/internal/featurelevel"
	"example.com/gstate/cluster/internal/forward"
	"example.com/gstate/cluster/internal/history"
	"example.com/gstate/cluster/internal/join"
	"example.com/gstate/cluster/internal/keepalive"
	"example.com/gstate/cluster/internal/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/memory"
	"example.com/gstate/cluster/internal/outbox"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/cluster/internal/raftfsm"
	"example.com/gstate/cluster/internal/readindex"
	"example.com/gstate/cluster/internal/reconfig"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// assemble builds the components that need a running Raft, registers their RPCs and starts them.
func (o *opener) assemble() {
	cfg := o.cfg
	keeper := &bootid.Keeper{Store: o.bootID, Raft: o.raft, Applied: o.applied, Members: o.members, Peers: o.peers, Tasks: o.tasks}
	o.leaders = leadership.NewTracker(leadership.Options{
		Self: cfg.ID, Raft: o.raft, Elected: o.elected, NewerTerms: o.raftTransport.NewerTerms(), Members: o.members, Prepare: keeper.Establish,
		LastContact: o.raftTransport.LastContact, ElectionTimeout: cfg.ElectionTimeout, LeaderWait: cfg.LeaderWait, Tasks: o.tasks, Log: o.log,
	})
	keeper.Leaders = o.leaders
	o.reads = readindex.New(readindex.Options{
		Self: cfg.ID, Raft: o.raft, Applied: o.applied, Members: o.members, Voting: o.voting, Leaders: o.leaders, Peers: o.peers,
		ElectionTimeout: cfg.ElectionTimeout, Tasks: o.tasks,
	})
	o.commits = readindex.NewFreshness(cfg.ElectionTimeout)
	notices := commitnotice.NewReceiver(o.stores, o.raftTransport.InjectCommit)
	o.assembleWritePath(notices)
	o.assembleMembership()
	o.assembleHistory()
	o.serveMirrors()
	detector := &failover.Detector{
		Self: cfg.ID, Raft: o.raftTransport, Members: o.members, Leaders: o.leaders, Peers: o.peers, CheckDisk: o.disk.Err, HeartbeatTimeout: cfg.HeartbeatTimeout,
	}
	checker := &checkpoint.Checker{Applied: o.applied, Members: o.members, Leaders: o.leaders, Peers: o.peers, Propose: o.proposer.Propose, Log: o.log}
	o.handleRPCs(notices, detector, checker)

	n, notifier := o.memberPart, o.notifier
	n.tasks.GoOnRaft(func(context.Context) { n.proposer.Collect() })
	n.tasks.GoOnRaft(keeper.Acquire)
	n.tasks.GoOnRaft(raftfsm.NewSnapshotter(raftfsm.SnapshotterOptions{
		SnapshotEntries: cfg.SnapshotEntries, SnapshotBytes: cfg.SnapshotBytes, SnapshotAge: cfg.SnapshotAge, TrailingBytes: cfg.TrailingBytes,
		Raft: n.raft, Applied: n.applied, Stores: n.stores, CheckDisk: n.disk.Err, DiskFull: n.disk.Full, Log: n.log,
	}).Run)
	for _, run := range []func(context.Context){
		n.raftTransport.Run, n.leaders.Run, n.proposer.Run, notices.Run, n.watches.Run, n.reads.Run, n.probeCommits,
		n.levels.Run, n.memory.Run, n.runAccount, n.keepalive.Run, checker.Run, detector.Run, keeper.StopIfForeign,
		n.joins.WatchRemoval, n.joins.RunAdvertiser, n.starter.WatchRival, n.reconfig.RunAutopilot, n.watchQuotas, n.watchDisk,
		n.yieldOnSlowDisk, (&clock.Ticker{Applied: n.applied, Leaders: n.leaders, Propose: n.proposer.Propose}).Run,
		func(ctx context.Context) { n.outbox.Run(ctx, n.tasks.Go) },
		func(ctx context.Context) { notifier.Run(ctx, n.leaders) },
		func(ctx context.Context) { n.starter.Probe(ctx, n.raftTransport.InjectCommit) },
		func(ctx context.Context) { n.starter.WatchEmpty(ctx, n.leaders.HasLeader) },
		// The node catches up even if the user never calls WaitReady, which fails only if it stops.
		func(ctx context.Context) { _ = n.WaitReady(ctx) },
	} {
		n.tasks.Go(run)
	}
	n.backups.start()
	if n.applied.Withheld() {
		n.tasks.GoOnRaft(n.firstRestore.run) // its store can block like a hung disk
	}
}

// assembleWritePath builds the components that a write passes, from the last to the first.
func (o *opener) assembleWritePath(notices *commitnotice.Receiver) {
	cfg := o.cfg
	o.proposer = propose.New(o.raft, o.raftTransport.QuorumRoundTrip)
	o.proposer.Level = o.applied.Level
	o.assembleLimits()
	limiter := memory.NewLimiter(o.memory.Usage, o.applied, o.leaders, o.proposer.Propose)
	limiter.RestoreLimit = o.memory.RestoreLimit
	o.diskQuorum = &diskquorum.Tracker{
		Self: cfg.ID, Full: o.disk.Full, Members: o.members, Leaders: o.leaders, Peers: o.peers, LastContact: o.raftTransport.LastContact, ElectionTimeout: cfg.ElectionTimeout,
	}
	limiter.DiskFull = o.diskQuorum.Lost
	o.router = forward.NewRouter(forward.Options{
		Self: cfg.ID, Applied: o.applied, Leaders: o.leaders, Peers: o.peers, OnCommit: notices.Offer,
		Propose: func(ctx context.Context, commands [][]byte) (propose.Result, error) {
			if err := o.firstRestore.checkProposal(commands); err != nil {
				return propose.Result{}, err
			}
			if !o.levels.AwaitFirstRaise(ctx) {
				return propose.Result{}, propose.NotProposed(raft.ErrNotLeader)
			}
			return limiter.Propose(ctx, commands)
		},
	})
	o.assembleOutbox(o.disk.Err)
}

// assembleLimits builds the components that know the memory limit and the feature level.
func (o *opener) assembleLimits() {
	cfg := o.cfg
	o.memory = memory.NewMonitor(memory.Options{
		Self: cfg.ID, Budget: cfg.MemoryBudget, Applied: o.applied, Members: o.members, Leaders: o.leaders, Peers: o.peers, Log: o.log,
	})
	o.levels = featurelevel.New(featurelevel.Options{
		Self: cfg.ID, Known: o.known, Applied: o.applied, Members: o.members, Leaders: o.leaders, Peers: o.peers,
		Mirrors: func() fsm.Level { return o.mirrors.KnownLevel() }, // the server needs the router, which needs the raiser
		Check:   o.memory.CheckUpgrade, Propose: o.proposer.Propose, LeaderWait: cfg.LeaderWait, Tasks: o.tasks, Log: o.log,
	})
}

// assembleOutbox builds the components that send this node's own commands through the router.
// checkApply returns the reason that the node could not apply them, or nil.
func (n *Node) assembleOutbox(checkApply func() error) {
	cfg := n.cfg
	n.outbox = outbox.New(outbox.Options{
		Author: author.Clean(cfg.ID), Level: n.applied.Level,
		Leaders: n.leaders, Router: n.router, LeaderWait: cfg.LeaderWait, CheckApply: checkApply, Trace: cfg.tracer(),
		UnknownOutcome: func(id outbox.ID, cause error) error { return &UnknownOutcome{ID: WriteID(id), Err: cause} },
		MaxBytes:       cfg.memoryShare(32, 2*fsm.MaxCommandBytes, outbox.QueuedBytes),
	})
	n.keepalive = keepalive.New(keepalive.Options{
		Session: n.outbox.Session, Applied: n.applied, Leaders: n.leaders, Router: n.router, ElectionTimeout: cfg.ElectionTimeout, Tasks: n.tasks, Log: n.log,
	})
}

// assembleHistory builds the reader of the history, and starts the store if the node has one.
func (o *opener) assembleHistory() {
	n := o.memberPart
	n.history = history.NewReader(history.ReaderOptions{Applied: n.applied, Account: n.account, Store: n.recorded, Peers: n.peers, Others: n.historySources})
	if n.recorded != nil {
		// Like Raft, these can block on a hung disk, for which Close waits only so long.
		n.tasks.GoOnRaft(n.recorded.Run)
		n.tasks.GoOnRaft(n.history.Repair)
		n.tasks.Go(n.history.Survey)
	}
}

func (o *opener) assembleMembership() {
	cfg := o.cfg
	o.reconfig = reconfig.New(reconfig.Options{
		Self: cfg.ID, Raft: o.raft, Proposer: o.proposer, Followers: o.raftTransport, Members: o.members, Voting: o.voting, Identity: o.bootID,
		Leaders: o.leaders, Peers: o.peers, ConfirmLeadership: o.reads.ConfirmLeadership, CheckDisk: o.disk.Err,
		WantedVoters: func() int { return o.Settings().Voters }, Nonvoter: cfg.Nonvoter, ReplaceAfter: cfg.ReplaceAfter,
		HeartbeatTimeout: cfg.HeartbeatTimeout, ElectionTimeout: cfg.ElectionTimeout, Tasks: o.tasks, Log: o.log,
	})
	o.joins = &join.Service{
		Client: o.joiner, Identity: o.identity, Members: o.members, Leaders: o.leaders, Peers: o.peers, Change: o.reconfig.Request,
		Read: o.reads.Read, HeartbeatTimeout: cfg.HeartbeatTimeout, ElectionTimeout: cfg.ElectionTimeout, Tasks: o.tasks,
	}
}

// serveTerm keeps a bootstrapping member from confirming the leader of an earlier bootstrap.
func (n *memberPart) serveTerm(ctx context.Context, from string, request []byte) ([]byte, error) {
	if !n.bootID.Trusts(from) {
		return nil, membership.ErrNoLog
	}
	return n.reads.ServeTerm(ctx, from, request)
}

// handleRPCs assigns each RPC its handler. Those that only members may call are wrapped in only.
func (o *opener) handleRPCs(notices *commitnotice.Receiver, detector *failover.Detector, checker *checkpoint.Checker) {
	only := o.members.MembersOnly
	for kind, serve := range map[transport.Kind]transport.Handler{
		peer.KindForward:      only(o.router.Serve),
		peer.KindReadIndex:    only(o.reads.ServeReadIndex),
		peer.KindReadInTerm:   only(o.reads.ServeReadInTerm),
		peer.KindCommitted:    only(notices.Serve),
		peer.KindCheckpoint:   only(checker.Serve),
		peer.KindReport:       only(o.serveReport),
		peer.KindVersion:      only(o.serveVersion),
		peer.KindMemory:       only(o.memory.Serve),
		peer.KindDiskFull:     only(o.diskQuorum.Serve),
		peer.KindHistory:      only(o.history.Serve),
		peer.KindMirrors:      only(o.mirrors.ServeReports),
		peer.KindBackup:       only(o.backups.serve),
		peer.KindQuorum:       only(o.reconfig.ServeQuorum),
		peer.KindTerm:         o.serveTerm,
		peer.KindLevel:        o.levels.Serve,
		peer.KindChange:       o.reconfig.Serve,
		peer.KindProgress:     o.reconfig.ServeProgress,
		peer.KindMember:       o.joins.ServeMember,
		peer.KindLivenessPoll: detector.ServeLivenessPoll,
		peer.KindFailover:     detector.ServeFailover,
		peer.KindHasLog:       o.starter.ServeHasLog,
	} {
		o.transport.Handle(kind, serve)
	}
	o.transport.HandleGuests(peer.KindJoin, o.joins.ServeJoin)
}
