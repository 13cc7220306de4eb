package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/membership/mirror"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/opening"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/setting"
	"example.com/gstate/transport"
)

// MirrorReport describes a mirror as the member that it follows sees it. The mirror reports
// its progress once per [Config].HeartbeatTimeout of that member.
type MirrorReport struct {
	// ID is the mirror's Config.ID, which need not be unique.
	ID string
	// Member is the ID of the member that the mirror follows.
	Member string
	// Address is the address from which the mirror has connected.
	Address string
	// Version is the version of the gstate module in the mirror's program, and KnownLevel is
	// the highest feature level that it supports.
	Version    string
	KnownLevel uint64
	// Revision is the revision of the mirror's tree.
	Revision uint64
	// Behind is by how many log indexes the mirror was behind its member.
	Behind uint64
	// Delay is the time that the mirror took to reach and acknowledge the member's last
	// heartbeat, or the time for which that acknowledgement is overdue.
	Delay time.Duration
	// Zone is the mirror's Config.Zone. It is empty if the mirror has none.
	Zone string
}

// Mirrors polls all members for their mirrors, and returns those sorted by ID. It blocks until
// all members have responded, ctx is done or the election timeout passes, which grows while the
// process is overloaded. It omits the mirrors of members that have not responded; [Node.Survey]
// reports which those are.
func (n *Node) Mirrors(ctx context.Context) []MirrorReport {
	lists, _ := peer.All(ctx, n.peers, n.Members(), func(ctx context.Context, member Member) (list []mirror.Report) {
		if response, err := n.peers.Call(ctx, member.ID, peer.KindMirrors, nil); err == nil {
			_ = json.Unmarshal(response, &list) // a malformed response counts as none
		}
		return list
	})
	var reports []MirrorReport
	for _, r := range slices.Concat(lists...) {
		reports = append(reports, MirrorReport{r.ID, r.Member, r.Address, r.Version, uint64(r.KnownLevel), r.Revision, r.Behind, r.Delay, r.Zone})
	}
	slices.SortStableFunc(reports, func(a, b MirrorReport) int { return cmp.Compare(a.ID, b.ID) })
	return reports
}

// mirrorProblems validates the fields of a mirror. It must see c before withDefaults does.
func (c Config) mirrorProblems() (p setting.Problems) {
	for _, field := range []struct {
		name setting.Name
		set  bool
	}{
		{"Dev", c.Dev}, {"Peers", len(c.Peers) > 0}, {"Dir", c.Dir != ""}, {"Storage", c.Storage != nil},
		{"Advertise", c.Advertise != ""}, {"Listen", c.Listen != ""}, {"Nonvoter", c.Nonvoter},
	} {
		p.AddIf(field.set, "%s conflicts with {Mirror}: a mirror has no data directory or port, and finds the members through {Join} or {Discover}", field.name)
	}
	p.AddIf(!c.joins(), "{Join} is required with {Mirror}, unless {Discover} is set: a mirror needs the peer address of a member, such as {Join=}127.0.0.1:7001")
	for _, address := range c.Join {
		_, rest, found := strings.Cut(address, "=")
		p.AddIf(found, "{Join}: %q is not host:port; leave out the ID, as in %q", address, rest)
	}
	_, secure := c.Network.(transport.TLS)
	p.AddIf(!secure && c.MirrorToken == "" && c.JoinToken == "", "{Mirror} needs credentials: set {MirrorToken} as on the members, or set {Network} if they use TLS")
	return p
}

// defaultMirrorID returns the host's name with a random suffix.
func defaultMirrorID() string {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(strings.ToValidUTF8(host, ""), ".")
	return fmt.Sprintf("%.50s-%06x", cmp.Or(host, "mirror"), rand.Uint32()>>8)
}

// mirrorPart is the part of a node that follows a member, and has no log and no port.
type mirrorPart struct {
	*Node
	link     *transport.Mirror
	follower *mirror.Follower
}

// startMirror makes n a running mirror, and waits until it is ready. After an error nothing is left running.
func startMirror(ctx context.Context, n *Node, known protocol.Level) error {
	cfg := n.cfg
	n.tasks.Subject, n.bootID = "mirror", new(bootid.Store)
	link, err := transport.OpenMirror(transport.MirrorConfig{
		Network: n.network.direct(), Cluster: cfg.Cluster, ID: cfg.ID, Token: cmp.Or(cfg.MirrorToken, cfg.JoinToken),
		Identity: n.bootID, Logger: n.log.Named("transport"),
	})
	if err != nil {
		return fmt.Errorf("opening mirror %q: %w", cfg.ID, err)
	}
	m := &mirrorPart{Node: n, link: link}
	n.part = m
	m.assemble(known)
	n.measureScheduling(nil)
	opening.LoadingWhile(ctx, n.leaders.HasLeader)
	if err = m.follower.Start(ctx); err == nil {
		m.run()
		n.tasks.MarkStarted()
		err = n.WaitReady(ctx)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("opening mirror %q: %w", cfg.ID, cmp.Or(n.Err(), err)), n.tasks.Stop())
	}
	n.starting.End()
	n.log.Info("mirror started", "id", cfg.ID, "cluster", m.follower.State().ClusterID, "revision", n.Tree().Revision())
	return nil
}

// assemble builds the components of a follower, except that every request goes through the followed member.
func (n *mirrorPart) assemble(known protocol.Level) {
	cfg, machine := n.cfg, n.newMachine(known, n.publish)
	n.members = membership.NewView(nil, new(raftstate.Ref))
	n.leaders = leadership.NewTracker(leadership.Options{
		Obstacle: func() error { return n.follower.Outgrown() }, ElectionTimeout: cfg.ElectionTimeout, LeaderWait: cfg.LeaderWait, Tasks: n.tasks, Log: n.log,
	})
	n.peers = &peer.Client{Caller: n, Timeout: cfg.ElectionTimeout, Scheduling: &n.scheduling, Tasks: n.tasks}
	n.memory = &memory.Monitor{Env: n.env(), Mirror: true, Budget: cfg.MemoryBudget}
	n.memory.Self = cfg.ID // for Memory.LimitedBy
	n.history = n.newHistoryReader(nil)
	n.reads = readindex.New(readindex.Options{Env: n.env()})
	n.follower = mirror.NewFollower(mirror.FollowerOptions{
		Env: n.env(), Transport: n.link, Addresses: n.newJoinClient().FindAddresses, Machine: machine, Known: known, Identity: n.bootID,
		Account: n.account, Limits: n.memory.Limits, SetBudgets: n.memory.SetBudgets, SetHistory: n.history.SetReach, Freshness: n.reads.Freshness,
		ReadOverdue: n.reads.Overdue, Load: n.load, Zone: cfg.Zone, Zones: &n.zones,
	})
	n.router = &outbox.Forwarder{Env: n.env(), OnCommit: func(string, uint64, uint64) {}}
	n.levels = leadertask.NewRaiser(n.env(), known)
	n.levels.Check, n.levels.CatchUp = n.memory.CheckUpgrade, n.reads.Await
	n.assembleOutbox(n.follower.Outgrown, nil)
	n.assembleWorkers()
	n.assembleRecovery(BackupConfig{}) // a mirror ignores Config.Backups
}

// Call implements peer.Caller for the components that are built before the follower.
func (n *mirrorPart) Call(ctx context.Context, id string, kind transport.Kind, body []byte) ([]byte, error) {
	return n.follower.Call(ctx, id, kind, body)
}

// run starts the mirror's background tasks.
func (n *mirrorPart) run() {
	n.tasks.Go(n.watches.Run)
	n.tasks.Go(n.load.Run)
	n.tasks.Go(n.refreshNames)
	n.tasks.Go(n.runAccount)
	n.tasks.Go(n.memory.Run)
	n.tasks.Go(n.levels.ReportTooOld)
	n.tasks.Go(n.workers.Run)
	n.tasks.Go(n.expireRecent)
	n.tasks.Go(func(ctx context.Context) {
		// The keeper wakes for every entry, which a mirror that never writes need not pay for.
		select {
		case <-n.outbox.Used():
			n.keepalive.Run(ctx)
		case <-ctx.Done():
		}
	})
	n.tasks.Go(func(ctx context.Context) { n.outbox.Run(ctx, n.tasks.Go) })
}

func (n *mirrorPart) memberID() string            { return "" }
func (n *mirrorPart) initialMembers() []string    { return n.follower.State().InitialMembers }
func (n *mirrorPart) addProgress(*Member)         {}
func (n *mirrorPart) caughtUp() error             { return nil }
func (n *mirrorPart) leave(context.Context) error { return nil }
func (n *mirrorPart) stepDown()                   {}

func (n *mirrorPart) changeMember(context.Context, reconfig.Change) error {
	return mirror.ErrMembership
}

func (n *mirrorPart) checkWrite(command protocol.Transaction) error {
	if command.SetsVoters() || command.SetsLeaderZones() {
		return mirror.ErrMembership
	}
	return nil
}

func (n *mirrorPart) close() error {
	defer n.tasks.Wait()
	return n.link.Close()
}
