package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/mirror"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/membership/zones"
	"example.com/gstate/cluster/internal/raft/raftfsm"
	"example.com/gstate/cluster/internal/raft/raftlog"
	"example.com/gstate/cluster/internal/raft/raftnet"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
)

// memberPart is the part of a node that is in the Raft configuration. open.go and assemble.go build it.
type memberPart struct {
	*Node

	// Storage and Raft.
	identity      *datadir.IdentityStore
	disk          *datadir.Space
	stores        *storage.Stores
	transport     *transport.Transport
	raftTransport *raftnet.Transport
	raftLogger    *raftlog.Logger
	raft          *raft.Raft
	applier       *raftfsm.FSM
	snapshotter   *raftfsm.Snapshotter
	diskQuorum    *leadertask.DiskQuorum
	proposer      *propose.Proposer
	// commits is fed by probeCommits.
	commits *readindex.Freshness
	// recorded is nil under Config.NoHistory.
	recorded *history.Store
	// historyOutlivesNode reports that the next start finds what recorded has stored.
	historyOutlivesNode bool

	// Membership.
	voting      *membership.Eligibility
	starter     *bootstrap.Starter
	reconfig    *reconfig.Manager
	joins       *bootstrap.JoinService
	mirrors     *mirror.Server
	zoneReports *zones.Exchanger
	// copies is nil in dev mode.
	copies *bootstrap.CopyGuard
}

// startMember makes n a running member. After an error nothing is left running.
func startMember(ctx context.Context, n *Node, known protocol.Level) error {
	o, cfg := newOpener(n, known), n.cfg
	if err := o.open(ctx); err != nil {
		return errors.Join(fmt.Errorf("opening member %q: %w", cfg.ID, err), o.tasks.Stop())
	}
	o.tasks.Go(n.refreshNames)
	o.tasks.MarkStarted()
	o.log.Info("member started", "id", cfg.ID, "cluster", o.identity.Initial().ClusterID, "address", o.transport.Addr())
	var err error
	switch {
	case cfg.Dev:
		err = o.awaitDev(ctx)
	case o.hadEntries && !cfg.ServeWithoutQuorum:
		err = o.awaitRestart(ctx)
	default:
		o.awaitSoleVoter(ctx)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("opening member %q: %w", cfg.ID, err), o.Close())
	}
	return nil
}

// awaitSoleVoter gives the only voter of a cluster one election timeout to catch up.
// It depends on no other node, so its local reads normally work when Open returns.
func (n *memberPart) awaitSoleVoter(ctx context.Context) {
	if !n.isSoleVoter() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	_ = n.awaitStart(ctx, func() bool { return n.isCaughtUp() && n.levels.Writable() }) // after a timeout, reads report ErrNotReady as on any node
}

func (n *memberPart) isSoleVoter() bool {
	voters := n.members.Voters()
	return len(voters) == 1 && voters[0] == n.cfg.ID
}

// recordLog records that this member has a log, and must not start without it.
func (n *memberPart) recordLog() error {
	return n.identity.Update(func(i *datadir.Identity) { i.Bootstrapped, i.Rejoins = true, false })
}

func (n *memberPart) memberID() string                      { return n.cfg.ID }
func (n *memberPart) initialMembers() []string              { return n.identity.Initial().Members }
func (n *memberPart) checkWrite(protocol.Transaction) error { return nil }
func (n *memberPart) stepDown()                             { n.reconfig.StepDown() }

func (n *memberPart) caughtUp() error {
	if n.copies != nil {
		n.copies.CaughtUp()
	}
	return n.voting.CaughtUp(n.recordLog)
}

func (n *memberPart) addProgress(member *Member) {
	commit := n.raft.CommitIndex()
	lastResponse, last := n.raftTransport.Progress(member.ID)
	member.LastContact, member.Behind = lastResponse, commit-min(last, commit)
}

func (n *memberPart) changeMember(ctx context.Context, c reconfig.Change) error {
	result, err := n.reconfig.Request(ctx, c)
	if err == nil && (c.Action != reconfig.Remove || c.Member != n.cfg.ID) { // a removed member never learns of the commit
		n.reconfig.AwaitCommitted(ctx, result.Index)
	}
	return err
}

func (n *memberPart) leave(ctx context.Context) error {
	if err := n.RemoveMember(ctx, n.cfg.ID); err != nil {
		return err
	}
	if err := n.joins.RecordRemoval(); err != nil {
		return &Error{Operation: "leave", Err: err}
	}
	return nil
}

// serveMirrors lets mirrors follow this member.
func (o *opener) serveMirrors() {
	n, cfg := o.memberPart, o.cfg
	n.mirrors = mirror.NewServer(mirror.ServerOptions{
		Env: n.env(), Feed: o.feed, Account: n.account, Logs: n.stores.Logs(), Freeze: n.applier.Freeze, SharedBytes: int(cfg.shares().MirrorSnapshot),
		Status: n.statusForMirrors, Heartbeat: cfg.HeartbeatTimeout, Router: n.router, Reads: n.reads, Caller: n.history.Relay(),
		Reissued: n.reissued, ServeWorkers: n.workers.ServePoll,
	})
	n.stores.RetainFor(n.mirrors.Positions)
	n.transport.ServeMirrors(transport.MirrorService{
		Cluster: cfg.Cluster, Tokens: []string{cfg.MirrorToken, cfg.JoinToken}, Feed: n.mirrors.ServeFeed, Call: n.mirrors.Relay,
	})
	n.tasks.Go(n.mirrors.Run)
}

func (n *memberPart) statusForMirrors() mirror.Status {
	own, identity := n.Status(), n.identity.Initial()
	status := mirror.Status{
		ID: own.ID, ClusterID: identity.ClusterID, Leader: own.Leader, Term: own.Term, InitialMembers: identity.Members, Budgets: n.memory.Budgets(),
		Identity: own.Identity, History: new(n.history.Reach()),
	}
	if own.NotReady != nil {
		status.NotReady, status.Lagging = own.NotReady.Error(), errors.Is(own.NotReady, errLagging)
	}
	for _, member := range n.Members() {
		status.Members = append(status.Members, mirror.Member{ID: member.ID, Address: member.Address, Voter: member.Voter, Zone: member.Zone})
	}
	return status
}
