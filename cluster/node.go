package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/cluster/internal/bootstrap"
	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/diskquorum"
	"example.com/gstate/cluster/internal/featurelevel"
	"example.com/gstate/cluster/internal/forward"
	"example.com/gstate/cluster/internal/history"
	"example.com/gstate/cluster/internal/join"
	"example.com/gstate/cluster/internal/keepalive"
	"example.com/gstate/cluster/internal/leadership"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/memory"
	"example.com/gstate/cluster/internal/mirror"
	"example.com/gstate/cluster/internal/outbox"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/cluster/internal/raftfsm"
	"example.com/gstate/cluster/internal/raftlog"
	"example.com/gstate/cluster/internal/raftnet"
	"example.com/gstate/cluster/internal/readindex"
	"example.com/gstate/cluster/internal/reconfig"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/watch"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// Node is a running member or mirror of a cluster, created by [Open]. All methods are
// safe for concurrent use, including during and after [Node.Close].
type Node struct {
	cfg Config
	log hclog.Logger
	// opened is when Open was called.
	opened time.Time
	tasks  *lifecycle.Group

	// A mirror has these instead of the transport, the stores, Raft, and the components
	// that change the membership. See mirror.go.
	link     *transport.Mirror
	follower *mirror.Follower

	// Storage and Raft. See open.go.
	identity      *datadir.IdentityStore
	disk          *datadir.Space
	stores        *storage.Stores
	transport     *transport.Transport
	peers         *peer.Client
	raftTransport *raftnet.Transport
	raftLogger    *raftlog.Logger
	raft          *raft.Raft
	applier       *raftfsm.FSM

	// Membership.
	members  *membership.View
	voting   *membership.Eligibility
	leaders  *leadership.Tracker
	starter  *bootstrap.Starter
	reconfig *reconfig.Manager
	joins    *join.Service
	mirrors  *mirror.Server

	// Writes, in the order in which they pass.
	contention contention
	levels     *featurelevel.Raiser
	outbox     *outbox.Outbox
	router     *forward.Router
	memory     *memory.Monitor
	diskQuorum *diskquorum.Tracker
	proposer   *propose.Proposer
	keepalive  *keepalive.Keeper

	// Reads and watches.
	applied *applied.Publisher
	account *account.Account
	reads   *readindex.Reader
	watches *watch.Registry
	history *history.Reader
	// recorded is nil if the node stores no history.
	recorded *history.Store
}

// Open starts a node and returns once it is running. It does not wait for a quorum,
// because the other members may be waiting for this one; use [Node.WaitReady] for
// that. The same call bootstraps a new cluster from [Config].Peers, joins an
// existing one through Config.Join, and restarts a member. Until the node has
// caught up, local reads wait or fail with [ErrNotReady]; see [Node.ReadLocal].
//
// With [Config].Dev, Open needs no other setting and blocks until the node is ready:
//
//	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
//
// With [Config].Mirror, Open blocks until the mirror has loaded the state from a member
// and is ready, or ctx is done. It fails with [ErrJoinDenied] if the members reject its
// credentials, and with [ErrVersion] if the releases do not match.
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
	cfg = cfg.withDefaults()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("opening member %q: %w", cfg.ID, context.Cause(ctx))
	}
	o := newOpener(cfg, known)
	if cfg.Mirror {
		return o.startMirror(ctx)
	}
	if err := o.open(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("opening member %q: %w", cfg.ID, err), o.tasks.Stop())
	}
	o.tasks.MarkStarted()
	o.log.Info("member started", "id", cfg.ID, "cluster", o.identity.Initial().ClusterID, "address", o.transport.Addr())
	if !cfg.Dev {
		o.awaitSoleVoter(ctx)
	} else if err := o.WaitReady(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("opening member %q: %w", cfg.ID, err), o.Close())
	}
	return o.Node, nil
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
	voters := n.members.Voters()
	return len(voters) == 1 && voters[0] == n.cfg.ID
}

// WaitReady blocks until a leader is known and this node has applied everything
// that was committed before the call. Without a quorum it blocks until ctx is done.
// It fails as [Node.Read] does.
func (n *Node) WaitReady(ctx context.Context) error {
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	if err := n.voting.CaughtUp(n.recordLog); err != nil {
		n.tasks.Fail(err)
		return &Error{Operation: "wait until ready", Err: err}
	}
	return nil
}

// recordLog records that this member has a log, and must not start without it.
func (n *Node) recordLog() error {
	return n.identity.Update(func(i *datadir.Identity) { i.Bootstrapped, i.Rejoins = true, false })
}
