package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/audit"
	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/presence"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/membership/zones"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/recovery/autobackup"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/recovery/revert"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/shared/opening"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/cluster/internal/writes/turns"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/logqueue"
)

// Node is a running member or mirror of a cluster, created by [Open]. All methods are
// safe for concurrent use, including during and after [Node.Close].
type Node struct {
	cfg Config
	log hclog.Logger
	// logs is Config.Logger behind its queue. All of the node's loggers derive from it.
	logs *logqueue.Logger
	// opened is when Open was called.
	opened time.Time
	tasks  *lifecycle.Group
	part   part
	// steps reports the work that takes long. starting keeps it busy from Open until the node is first ready.
	steps    *progress.Tracker
	starting *progress.Step
	// startIndex is component.Env.StartIndex.
	startIndex uint64
	// stopRequest is nil until Shutdown or Close is called.
	stopRequest atomic.Pointer[stopRequest]

	peers   *peer.Client
	network peerNetwork
	members *membership.View
	leaders *leadership.Tracker
	bootID  *bootid.Store
	zones   zones.Table
	// leaderLoss ends the watches with RequireLeader.
	leaderLoss leadership.LossMonitor
	// leaderWork counts the running functions of WhileLeading and the running automatic backups.
	leaderWork atomic.Int32
	scheduling scheduling.Monitor
	shortage   cpuShortage

	// Writes, in the order in which they pass.
	contended turns.Contended
	turns     *turns.Queues
	levels    *leadertask.Raiser
	outbox    *outbox.Outbox
	router    *outbox.Forwarder
	memory    *memory.Monitor
	keepalive *outbox.Keepalive

	droppedLeaves droppedLeaves

	// Reads and watches.
	applied *applied.Publisher
	account *account.Account
	reads   *readindex.Reader
	watches *watch.Registry
	history *history.Reader
	shared  *nodehook.Shared

	settingChecks settingChecks
	uniqueIndexes uniqueIndexes

	queues  queuelayout.Host[Op]
	workers *presence.Directory

	// The use of the node by path and caller.
	load     *load.Meter
	refusals [len(refusalStatuses)]load.Refusals

	// Backups, restores and reverts.
	backups      *autobackup.Taker
	firstRestore *autobackup.FirstRestore
	restorer     *restore.Restorer
	reverter     *revert.Reverter

	audit *audit.Recorder
	// audited signals that the audit trail may have new records. It has capacity 1.
	audited chan struct{}

	// hasStoredState is set before Open returns, if Config.ServeWithoutQuorum has found a state to serve.
	hasStoredState atomic.Bool
}

// part is all that differs between a member (memberPart) and a mirror (mirrorPart).
type part interface {
	// memberID returns the node's ID in the Raft configuration. It returns "" for a mirror, whose
	// ID may equal that of a member.
	memberID() string
	// initialMembers returns the members with which the cluster was bootstrapped.
	initialMembers() []string
	// addStatus sets Role, NotReady and the other fields that Node.Status cannot know.
	addStatus(*Status)
	// addProgress sets the fields of another member that only the leader knows.
	addProgress(*Member)
	stats() partStats
	// caughtUp is called after the node has applied all entries that were committed before its start.
	caughtUp() error
	// checkWrite returns the reason that the node may not send a command, or nil.
	checkWrite(protocol.Transaction) error
	changeMember(context.Context, reconfig.Change) error
	// leave removes the node from the cluster for good. Its error is an *Error.
	leave(context.Context) error
	// stepDown transfers leadership if the node has it.
	stepDown()
	// close closes whatever the part has opened, and waits for the node's goroutines.
	close() error
}

// Open starts a node and returns once it is running. It does not wait for a quorum,
// because the other members may be waiting for this one; use [Node.WaitReady] for
// that. The same call bootstraps a new cluster from [Config].Peers, joins an
// existing one through Config.Join, and restarts a member. Until the node has
// caught up, local reads wait or fail with [ErrNotReady]; see [Node.ReadLocal].
//
// A member with stored state waits for up to 5 s to catch up, so that [Node.Tree] has its earlier writes. It does not
// wait once it finds that no quorum is running, so one goroutine can open several members. If the wait ends without a
// leader, Open loads the stored state for Tree. With Config.ServeWithoutQuorum, it does so whenever the member has not
// caught up, and the other local reads serve that state too.
//
// With [Config].Dev, Open needs no other setting and blocks until the node is ready:
//
//	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
//
// If an attempt to restore from [BackupConfig].RestoreFrom fails, Open returns the dev node while it
// is not ready. The node keeps trying, and [Node.Status] gives the reason.
//
// With [Config].Mirror, Open blocks until the mirror has loaded the state from a member
// and is ready, or ctx is done. It fails with [ErrJoinDenied] if the members reject its
// credentials, and with [ErrVersion] if the releases do not match.
//
// A node that is joining, or rejoining after [Rejoin], blocks until the cluster
// admits it. So does a node without data that is the only entry of [Config].Peers and has a
// JoinToken or TLS: it waits for the members that have joined it, and bootstraps a cluster only
// after [Init]. ctx bounds those waits and binding the listen address, but not reading
// the data directory. Once Open has returned, ctx has no effect: stop the node with
// [Node.Shutdown] or [Node.Close].
//
// A member that has lost its data directory can be opened with an empty one and its usual
// Config, and takes part again once a quorum of the other voters responds. A voter that
// joined must keep its address for that. Never put back an old copy of a
// data directory: the member would vote as if it had not acknowledged newer writes.
//
// After an error nothing is left running. The error matches [ErrInvalid],
// [ErrInUse], [ErrAddressInUse], [ErrWrongIdentity], [ErrCorrupt], [ErrVersion],
// [ErrRemoved], [ErrDiverged], [ErrPeersMismatch] or the cause of ctx, or comes from
// the operating system. Joining can also fail with [ErrJoinDenied], [ErrExists] or
// [ErrLevel].
func Open(ctx context.Context, cfg Config) (*Node, error) {
	return openAt(ctx, cfg, protocol.KnownLevel)
}

// openAt is like Open for a node that supports feature levels up to known.
func openAt(ctx context.Context, cfg Config, known protocol.Level) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("opening member %q: %w", cfg.ID, context.Cause(ctx))
	}
	n := newNode(cfg)
	n.starting = n.steps.Hold()
	opening.SetProgress(ctx, n.steps.Report)
	start := startMember
	if cfg.Mirror {
		start = startMirror
	}
	if err := start(ctx, n, known); err != nil {
		n.starting.End()
		return nil, err
	}
	return n, nil
}

// newNode returns a node that has opened nothing yet. cfg must have its defaults.
func newNode(cfg Config) *Node {
	logs := queueLogger(cfg.Logger)
	n := &Node{cfg: cfg, logs: logs, log: logs.Named("gstate"), opened: time.Now(), shared: nodehook.NewShared()}
	n.tasks = lifecycle.NewGroup(n.log.With("id", cfg.ID), n.teardown)
	n.tasks.FlushLog = n.flushLog
	n.network = newPeerNetwork(cfg.Network, &n.scheduling, n.log.Named("transport"))
	n.audited = make(chan struct{}, 1)
	n.load = load.NewMeter(cfg.ID)
	n.hostQueues()
	n.steps = progress.NewTracker(n.log)
	return n
}

// newMachine returns the node's state machine, and builds the components that read its state.
// The machine calls publish on the apply goroutine, which must call Node.publish.
func (n *Node) newMachine(known protocol.Level, publish func(fsm.State)) *fsm.Machine {
	machine := fsm.NewAt(known, publish)
	shares := n.cfg.shares()
	machine.OnFailedCondition(func(c protocol.Condition) { n.contended.Mark(turns.KeyOf(c)) })
	machine.OnDroppedLeave(func(err error) { n.droppedLeaves.report(n.log, err) })
	machine.LimitChanges(shares.AppliedChanges)
	if !n.cfg.NoHistory && !n.cfg.Mirror {
		machine.DeferTemporary() // to the history store
	}
	n.applied = applied.NewPublisher(machine.State(), int(shares.RecentChanges))
	if n.cfg.Backups.RestoreFrom != nil && !n.cfg.Mirror {
		n.applied.Withhold()
	}
	n.account = account.New(shares.Work, n.applied)
	n.account.SetWriteBuffer(shares.Writes)
	n.watches = watch.NewRegistry(n.applied, n.account)
	return machine
}

// env returns what the components share. Its Leaders field is nil until Raft has started.
func (n *Node) env() component.Env {
	return component.Env{
		Self: n.part.memberID(), Applied: n.applied, Members: n.members, Leaders: n.leaders, Peers: n.peers, Names: n.network.names, Scheduling: &n.scheduling, Tasks: n.tasks, Log: n.log,
		HeartbeatTimeout: n.cfg.HeartbeatTimeout, ElectionTimeout: n.cfg.ElectionTimeout, LeaderWait: n.cfg.LeaderWait, StartIndex: n.startIndex, Steps: n.steps,
	}
}

// publish makes a state visible to readers.
func (n *Node) publish(state fsm.State) {
	before := n.applied.State()
	n.queues.Observe(&before, &state)
	offered := state.Preparation != nil && state.Preparation != before.Preparation
	audited := state.Settings != before.Settings && state.LastAudited() != before.LastAudited()
	if n.applied.Publish(state); offered {
		restore.StartPreparation(n.tasks, n.account, n.applied, n.steps, state)
	}
	if audited {
		select {
		case n.audited <- struct{}{}:
		default:
		}
	}
	if state.Err != nil {
		n.tasks.Fail(state.Err)
	}
}

func (n *Node) newJoinClient() *bootstrap.JoinClient {
	cfg := n.cfg
	return &bootstrap.JoinClient{
		Self: cfg.ID, Cluster: cfg.Cluster, Advertise: cfg.Advertise, Listen: cfg.Listen, JoinToken: cfg.JoinToken,
		Addresses: cfg.Join, Discover: cfg.Discover, Network: n.network.direct(), Names: n.network.names, Log: n.log,
	}
}

// WaitReady blocks until a leader is known and this node has applied everything
// that was committed before the call. Without a quorum it blocks until ctx is done.
// It fails as [Node.Read] does. It also blocks while the only member of a new cluster has a full disk, or a member
// with a release before v0.7.0 keeps the cluster from accepting writes. Its error then matches [ErrNotReady].
func (n *Node) WaitReady(ctx context.Context) error {
	if err := n.reads.Probe(ctx); err != nil {
		return &Error{Operation: "read", Err: err}
	}
	if err := n.part.caughtUp(); err != nil {
		n.tasks.Fail(err)
		return &Error{Operation: "wait until ready", Err: err}
	}
	err := n.levels.AwaitWritable(ctx)
	if err == nil {
		err = n.firstRestore.Await(ctx)
	}
	if err != nil {
		return &Error{Operation: "read", Err: err}
	}
	if _, lagging := n.reads.Freshness.Age(); lagging { // the first read has waited for long
		if err := n.reads.Probe(ctx); err != nil {
			return &Error{Operation: "read", Err: err}
		}
	}
	return nil
}
