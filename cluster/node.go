package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/logfile"
	"example.com/gstate/cluster/internal/raftlog"
	"example.com/gstate/cluster/internal/raftstate"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/watch"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// Node is a running member of a cluster, created by [Open]. All methods are safe
// for concurrent use, including during and after [Node.Close].
type Node struct {
	cfg      Config
	identity *datadir.IdentityStore
	log      hclog.Logger
	// knownLevel is the highest feature level that this node supports.
	knownLevel fsm.Level
	// opened is when Open was called.
	opened time.Time
	// levelTried is closed once this node has tried to raise the feature level.
	levelTried chan struct{}
	// Logger is Raft's logger.
	raftLogger *raftlog.Logger

	machine         *fsm.Machine
	applier         *raftFSM
	applied         *applied.Publisher
	watches         *watch.Registry
	stores          *storage.Stores
	transport       *transport.Transport
	raftTransport   *raftTransport
	raft            *raft.Raft
	leadership      *leadership
	proposer        *proposer
	outbox          *outbox
	readIndex       readIndexes
	notices         *noticeReceiver
	contention      contention
	disk            *datadir.Space
	raftState       *raftstate.Ref
	budgets         budgets
	growth          growthLimiter
	commitNotifiers atomic.Pointer[[]*commitNotifier]

	members *membership
	// changing is a semaphore that limits the leader to one membership change at a time.
	changing chan struct{}
	// joinResponse is the cluster's response if this node joined or rejoined during Open, else nil.
	joinResponse *joinResponse
	// instance is a random token that distinguishes this node from others with the same ID.
	instance string
	// ownsLog reports that the log is in the data directory, not supplied by Tune.
	ownsLog bool

	tasks *lifecycle.Group
}

// Open starts a node and returns once it is running. It does not wait for a quorum,
// because the other members may be waiting for this one; use [Node.WaitReady] for
// that. The same call bootstraps a new cluster from [Config].Peers, joins an
// existing one through Config.Join, and restarts a member. Until the node has
// caught up, local reads wait or fail with [ErrNotReady]; see [Node.ReadLocal].
//
// A node that is joining, or rejoining after [Rejoin], blocks until the cluster
// admits it. ctx bounds that wait and binding the listen address, but not reading
// the data directory. Once Open has returned, ctx has no effect: stop the node with
// [Node.Shutdown] or [Node.Close].
//
// An initial member that has lost its data directory can be opened with an empty
// one, and takes part again once a quorum of the other voters responds. A voter
// that joined later must be removed and join again. Never put back an old copy of a
// data directory: the member would vote as if it had not acknowledged newer writes.
//
// After an error nothing is left running. The error matches [ErrInvalid],
// [ErrInUse], [ErrAddressInUse], [ErrWrongIdentity], [ErrCorrupt], [ErrVersion],
// [ErrRemoved], [ErrDiverged], [ErrPeersMismatch] or the cause of ctx, or comes from
// the operating system. Joining can also fail with [ErrJoinDenied], [ErrExists] or
// [ErrLevel].
func Open(ctx context.Context, cfg Config) (*Node, error) { return openAt(ctx, cfg, fsm.KnownLevel) }

// openAt is like Open for a node that supports feature levels up to known.
func openAt(ctx context.Context, cfg Config, known fsm.Level) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("opening member %q: %w", cfg.ID, context.Cause(ctx))
	}
	n := &Node{cfg: cfg.withDefaults(), knownLevel: known, instance: rand.Text(), contention: make(contention, 1)}
	n.changing = make(chan struct{}, 1)
	n.raftState = new(raftstate.Ref)
	n.opened = time.Now()
	n.growth.turn = make(chan struct{}, 1)
	n.members = &membership{peers: n.cfg.Peers, raft: n.raftState}
	n.log = n.cfg.Logger.Named("gstate")
	n.raftLogger = raftlog.New(n.log.Named("raft"))
	n.tasks = lifecycle.NewGroup(n.log.With("id", n.cfg.ID), n.teardown)
	n.levelTried = make(chan struct{})
	n.machine = fsm.NewAt(known, n.published)
	n.applied = applied.NewPublisher(n.machine.State(), n.cfg.memoryShare(32, 4<<20, applied.HistoryBytes))
	n.watches = watch.NewRegistry(n.applied)
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("opening member %q: %w", cfg.ID, err), n.tasks.Stop())
	}
	n.startAll()
	n.awaitSoleVoter(ctx)
	return n, nil
}

// awaitSoleVoter gives the only voter of a cluster one election timeout to catch up.
// It depends on no other node, so its local reads normally work when Open returns.
func (n *Node) awaitSoleVoter(ctx context.Context) {
	if !n.isSoleVoter() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	_ = n.awaitServing(ctx) // after a timeout, reads report ErrNotReady as on any node
}

func (n *Node) isSoleVoter() bool {
	voters := n.members.voters()
	return len(voters) == 1 && voters[0] == n.cfg.ID
}

// open opens the node's components from the bottom up. After an error, teardown closes those that
// were opened.
func (n *Node) open(ctx context.Context) error {
	notify := make(chan bool, 1)
	engine := &Engine{Config: n.raftConfig(notify)}
	if n.cfg.Tune != nil {
		n.cfg.Tune(engine)
		engine.Config = cmp.Or(engine.Config, n.raftConfig(notify))
		engine.Config.LocalID, engine.Config.NotifyCh = raft.ServerID(n.cfg.ID), notify
		engine.Config.BatchApplyCh = false             // a buffered entry's future would hang at shutdown
		engine.Config.NoSnapshotRestoreOnStart = false // the state is held only in memory
	}
	identity, err := n.openStorage(engine)
	if err != nil {
		return err
	}
	_ = n.disk.Refresh() // a full disk does not prevent the start
	if n.cfg.joins() && !identity.Bootstrapped && !identity.Rejoins {
		if err := n.join(ctx); err != nil {
			return err
		}
		identity = identity.WithMembers(n.joinResponse.InitialMembers)
	}
	n.identity = datadir.NewIdentityStore(identity, n.cfg.Dir, n.stores.Stable())
	n.members.clusterID = n.identity.Initial().ClusterID
	t, err := transport.Open(ctx, transport.Config{
		Network: n.cfg.Network,
		Listen:  n.cfg.Listen,
		Cluster: n.identity.Initial().ClusterID,
		ID:      n.cfg.ID,
		// Non-members may connect, and are authorized per RPC; see authorize.go.
		Known:        func(string) bool { return true },
		Heeded:       n.members.authorized,
		Resolve:      n.members.address,
		Alternatives: n.members.addresses,
		Logger:       n.log.Named("transport"),
	})
	if err != nil {
		return err
	}
	n.transport = t
	t.HandleGuests(kindInstance, n.serveInstance)
	t.HandleGuests(kindOrigin, n.serveOrigin)
	if n.identity.Initial().Rejoins {
		if err := n.rejoin(ctx); err != nil {
			return err
		}
	}
	if err := n.checkPeers(ctx); err != nil {
		return err
	}
	n.raftTransport = newRaftTransport(t, n.raftState, n.stores, n.members, n.disk, n.raftLogger,
		&peerTracker{log: n.log, warnAfter: n.cfg.HeartbeatTimeout})
	if err := n.openRaft(engine); err != nil {
		return err
	}
	n.assemble(notify)
	return nil
}

// openStorage claims the data directory, opens the stores and returns the stored identity. A node
// needs no directory if Tune supplies all its stores.
func (n *Node) openStorage(engine *Engine) (identity datadir.Identity, err error) {
	dir, backend := n.cfg.Dir, n.cfg.Storage.backend()
	identity = n.cfg.identity()
	if dir != "" {
		identity, err = datadir.Claim(dir, backend.Path(""), identity)
		err = cmp.Or(err, datadir.CheckNotDiverged(dir))
	} else if !engine.hasAllStores() {
		err = fmt.Errorf("%w configuration: Dir is empty, and Tune did not supply all three stores", ErrInvalid)
	}
	if err != nil {
		return identity, err
	}
	space := datadir.SpaceOptions{Dir: dir, Low: n.cfg.DiskLow, Full: n.cfg.DiskFull, Measure: n.cfg.freeBytes, Log: n.log}
	if engine.Logs == nil || engine.Stable == nil {
		space.LogPath = backend.Path(dir)
	}
	n.disk = datadir.NewSpace(space)
	n.stores, err = storage.Open(storage.Options{
		Dir: dir, Backend: backend, Logs: engine.Logs, Stable: engine.Stable, Snapshots: engine.Snapshots,
		Identity: identity, CachedEntries: n.cfg.memoryShare(8*fsm.MaxCommandBytes, 8, cachedEntries),
		IsLeader: n.raftState.IsLeader, OnFailure: n.tasks.Fail, CheckSpace: n.disk.CheckSnapshot,
		Log: n.log, RaftLogger: n.raftLogger,
	})
	switch {
	case err != nil || !n.cfg.joins():
		return identity, err
	case dir == "":
		return datadir.LoadIdentity(n.stores.Stable(), identity)
	case identity.Bootstrapped && engine.Logs == nil && n.stores.OnlyBootstrapped():
		// The node was started with a peer list, but never took part in that cluster. Its
		// directory counts as empty, so that it can join instead.
		reset := datadir.NewIdentityStore(identity, dir, nil)
		err = errors.Join(n.stores.Close(), reset.Update(func(i *datadir.Identity) { i.Bootstrapped = false }))
		if n.stores = nil; err == nil {
			return n.openStorage(engine)
		}
	}
	return identity, err
}

// cachedEntries is how many recent entries are cached in memory for replication. An entry is at
// most a few MiB, and usually a few KiB.
const cachedEntries = 128

// openRaft bootstraps the cluster if this member has no log yet, and starts Raft. All initial
// members bootstrap from the same list, so their first log entries are identical.
//
// The work runs on its own goroutine, because a store failure calls runtime.Goexit; see
// StableStore.
func (n *Node) openRaft(engine *Engine) error {
	var problem error
	finished := false
	opened := make(chan struct{})
	go func() {
		defer close(opened)
		problem = n.startRaft(engine)
		finished = true
	}()
	<-opened
	if !finished {
		return n.Err()
	}
	return problem
}

func (n *Node) startRaft(engine *Engine) error {
	cfg, stores := engine.Config, n.stores
	if err := n.bootstrap(cfg); err != nil {
		return fmt.Errorf("bootstrapping the cluster: %w", err)
	}
	if err := n.initParticipation(); err != nil {
		return err
	}
	if n.ownsLog = n.cfg.Dir != "" && engine.Logs == nil; n.ownsLog && n.joinResponse == nil && !n.identity.Initial().Bootstrapped {
		if err := n.identity.Update(func(i *datadir.Identity) { i.Bootstrapped = true }); err != nil {
			return err
		}
	}
	n.applier = &raftFSM{
		Machine: n.machine, stores: stores, members: n.members,
		committed: n.notifyIfLast,
	}
	logs := startupLog{stores.Logs(), n.members}
	err := logfile.CatchFaults(func() (err error) {
		n.raft, err = raft.NewRaft(cfg, n.applier, logs, stores.Stable(), stores.Snapshots(), n.raftTransport)
		return err
	})
	if err != nil {
		return fmt.Errorf("starting from the data directory: %w", cmp.Or(n.Err(), err))
	}
	n.raftState.Set(n.raft)
	return n.electSoleVoter()
}

// electSoleVoter makes a sole voter start an election without waiting for the heartbeat timeout. Raft
// checks for a leader immediately when its timeout is shortened, so electSoleVoter lengthens the timeout
// and then restores it.
func (n *Node) electSoleVoter() error {
	if !n.isSoleVoter() {
		return nil
	}
	own := n.raft.ReloadableConfig()
	longer := own
	longer.HeartbeatTimeout, longer.ElectionTimeout = own.HeartbeatTimeout+1, own.ElectionTimeout+1
	return errors.Join(n.raft.ReloadConfig(longer), n.raft.ReloadConfig(own))
}

// bootstrap writes the bootstrap entry or, for a member that has just joined, the initial vote.
func (n *Node) bootstrap(cfg *raft.Config) error {
	if last, _ := n.stores.LastStored(); last == 0 && n.joinResponse != nil {
		return n.joinResponse.storeAdmission(n.stores.Stable())
	}
	return n.stores.Bootstrap(cfg, n.raftTransport, n.identity.Initial())
}

func (n *Node) raftConfig(notify chan<- bool) *raft.Config {
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(n.cfg.ID)
	cfg.HeartbeatTimeout = n.cfg.HeartbeatTimeout
	cfg.ElectionTimeout = n.cfg.ElectionTimeout
	cfg.LeaderLeaseTimeout = cfg.HeartbeatTimeout / 2
	// An idle leader resends its commit index this often, in case a commit notification was lost.
	cfg.CommitTimeout = min(cfg.HeartbeatTimeout, DefaultHeartbeatTimeout) / 4
	cfg.MaxAppendEntries = n.cfg.memoryShare(32*fsm.MaxCommandBytes, 2, maxAppendEntries)
	cfg.TrailingLogs = n.cfg.TrailingLogs
	// The snapshotter triggers snapshots instead of Raft.
	cfg.SnapshotThreshold = math.MaxUint64
	cfg.SnapshotInterval = 24 * time.Hour
	cfg.NotifyCh = notify
	cfg.Logger = n.raftLogger
	cfg.NoLegacyTelemetry = true
	return cfg
}

// maxAppendEntries is the most entries in one AppendEntries RPC. Each entry is a batch of commands,
// so Raft's default of 64 is too high.
const maxAppendEntries = 16

// assemble wires up the components that depend on Raft.
func (n *Node) assemble(notify <-chan bool) {
	n.leadership = newLeadership(n.raft, notify, n.log)
	n.leadership.reachableVoters, n.leadership.newerTerms = n.reachableVoters, n.raftTransport.newerTerms
	n.proposer = newProposer(n.raft)
	n.outbox = newOutbox(n, n.disk, n.cfg.LeaderWait)
	n.outbox.maxBytes = n.cfg.memoryShare(32, 2*fsm.MaxCommandBytes, queuedBytes)
	n.outbox.trace = n.cfg.Trace
	n.readIndex.ask, n.readIndex.start = n.askReadIndex, n.tasks.Go
	n.notices = newNoticeReceiver(n.stores, func(news commitNotice) {
		n.raftTransport.inject(n.tasks.Context(), news.request())
	})
	n.transport.Handle(kindForward, n.members.membersOnly(n.serveForward))
	n.transport.Handle(kindReadIndex, n.members.membersOnly(n.serveReadIndex))
	n.transport.Handle(kindReadInTerm, n.members.membersOnly(n.serveReadInTerm))
	n.transport.Handle(kindTerm, n.serveTerm)
	n.transport.Handle(kindCommitted, n.members.membersOnly(n.serveCommitted))
	n.transport.Handle(kindLevel, n.serveLevel)
	n.transport.Handle(kindCheckpoint, n.members.membersOnly(n.serveCheckpoint))
	n.transport.Handle(kindReport, n.members.membersOnly(n.serveReport))
	n.transport.Handle(kindMemory, n.members.membersOnly(n.serveMemory))
	n.transport.Handle(kindChange, n.serveChange)
	n.transport.Handle(kindProgress, n.serveProgress)
	n.transport.Handle(kindMember, n.serveMember)
	n.transport.Handle(kindLivenessPoll, n.serveLivenessPoll)
	n.transport.Handle(kindFailover, n.serveFailover)
	n.transport.Handle(kindHasLog, n.serveHasLog)
	n.transport.HandleGuests(kindJoin, n.serveJoin)
}

// startAll starts the goroutines that run for the lifetime of the node.
func (n *Node) startAll() {
	n.tasks.Go(n.raftTransport.run)
	n.tasks.Go(func(ctx context.Context) { n.leadership.run(ctx, n.tasks) })
	n.tasks.Go(n.proposer.run)
	n.tasks.GoOnRaft(func(context.Context) { n.proposer.collect() })
	n.tasks.Go(func(ctx context.Context) {
		n.outbox.run(ctx, func(deliver func()) bool { return n.tasks.Go(func(context.Context) { deliver() }) })
	})
	n.tasks.Go(n.notices.run)
	n.tasks.Go(n.watches.Run)
	n.tasks.Go(n.clockLoop)
	n.tasks.Go(n.levelLoop)
	n.tasks.Go(n.checkpointLoop)
	n.tasks.Go(n.watchQuotas)
	n.tasks.Go(n.sessionKeepaliveLoop)
	n.tasks.Go(n.commitNotifierLoop)
	n.tasks.Go(n.watchRemoval)
	n.tasks.Go(n.watchRival)
	n.tasks.Go(n.watchLeader)
	n.tasks.Go(n.probePeerLogs)
	n.tasks.Go(n.advertiseLoop)
	n.tasks.Go(n.autopilotLoop)
	n.tasks.GoOnRaft((&snapshotter{node: n}).run)
	n.tasks.Go(n.watchDisk)
	n.tasks.Go(n.watchMemory)
	n.tasks.Go(n.catchUp)
	n.tasks.MarkStarted()
	n.log.Info("member started", "id", n.cfg.ID, "cluster", n.identity.Initial().ClusterID, "address", n.transport.Addr())
}

// published is the state machine's callback. It runs on the apply goroutine.
func (n *Node) published(state fsm.State) {
	n.applied.Publish(state)
	if state.Err != nil {
		n.tasks.Fail(state.Err)
	}
}

// catchUp drives the node's first catch-up after Open, even if the user never calls WaitReady.
func (n *Node) catchUp(ctx context.Context) {
	_ = n.WaitReady(ctx) // fails only if the node stops
}

// WaitReady blocks until a leader is known and this node has applied everything
// that was committed before the call. Without a quorum it blocks until ctx is done.
// It fails as [Node.Read] does.
func (n *Node) WaitReady(ctx context.Context) error {
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	if err := n.recordFirstCatchUp(); err != nil {
		n.tasks.Fail(err)
		return &Error{Operation: "wait until ready", Err: err}
	}
	return nil
}
