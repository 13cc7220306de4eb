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

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/forward"
	"example.com/gstate/cluster/internal/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/mirror"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/cluster/internal/readindex"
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
}

// Mirrors polls all members for their mirrors, and returns those sorted by ID. It blocks until
// all members have responded, ctx is done or the election timeout passes. It omits the mirrors
// of members that have not responded; [Node.Survey] reports which those are.
func (n *Node) Mirrors(ctx context.Context) []MirrorReport {
	lists, _ := peer.All(ctx, n.peers, n.Members(), func(ctx context.Context, member Member) (list []mirror.Report) {
		if response, err := n.peers.Call(ctx, member.ID, peer.KindMirrors, nil); err == nil {
			_ = json.Unmarshal(response, &list) // a malformed response counts as none
		}
		return list
	})
	var reports []MirrorReport
	for _, r := range slices.Concat(lists...) {
		reports = append(reports, MirrorReport{r.ID, r.Member, r.Address, r.Version, uint64(r.KnownLevel), r.Revision, r.Behind, r.Delay})
	}
	slices.SortStableFunc(reports, func(a, b MirrorReport) int { return cmp.Compare(a.ID, b.ID) })
	return reports
}

// memberID returns this node's ID if it is a member, and "" if it is a mirror. A mirror's ID may
// equal that of a member.
func (n *Node) memberID() string {
	if n.cfg.Mirror {
		return ""
	}
	return n.cfg.ID
}

// mirrorProblems validates the fields of a mirror. It must see c before withDefaults does.
func (c Config) mirrorProblems() []error {
	var problems []error
	for _, field := range []struct {
		name string
		set  bool
	}{
		{"Dev", c.Dev}, {"Peers", len(c.Peers) > 0}, {"Dir", c.Dir != ""}, {"Storage", c.Storage != nil},
		{"Advertise", c.Advertise != ""}, {"Listen", c.Listen != ""}, {"Nonvoter", c.Nonvoter},
	} {
		if field.set {
			problems = append(problems, fmt.Errorf("field %s conflicts with Mirror: a mirror has no data directory or port, and finds the members through Join or Discover", field.name))
		}
	}
	if !c.joins() {
		problems = append(problems, errors.New("fields Join and Discover are empty; a mirror needs the address of a member"))
	}
	for _, address := range c.Join {
		if _, rest, found := strings.Cut(address, "="); found {
			problems = append(problems, fmt.Errorf("field Join: %q is not host:port; leave out the ID, as in %q", address, rest))
		}
	}
	if _, secure := c.Network.(transport.TLS); !secure && c.MirrorToken == "" && c.JoinToken == "" {
		problems = append(problems, errors.New("field MirrorToken is empty; without TLS, a mirror needs the token that the members have"))
	}
	return problems
}

// defaultMirrorID returns the host's name with a random suffix.
func defaultMirrorID() string {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(strings.ToValidUTF8(host, ""), ".")
	return fmt.Sprintf("%.50s-%06x", cmp.Or(host, "mirror"), rand.Uint32()>>8)
}

// startMirror opens a mirror and waits until it is ready.
func (o *opener) startMirror(ctx context.Context) (*Node, error) {
	err := o.openMirror(ctx)
	if err == nil {
		o.tasks.MarkStarted()
		err = o.WaitReady(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening mirror %q: %w", o.cfg.ID, cmp.Or(o.Err(), err)), o.tasks.Stop())
	}
	o.log.Info("mirror started", "id", o.cfg.ID, "cluster", o.identity.Initial().ClusterID, "revision", o.Tree().Revision())
	return o.Node, nil
}

// openMirror builds the components of a mirror, and connects it to a member. They are those of a
// follower, except that every request goes through that member.
func (o *opener) openMirror(ctx context.Context) (err error) {
	cfg := o.cfg
	o.link, err = transport.OpenMirror(transport.MirrorConfig{
		Network: cfg.Network, Cluster: cfg.Cluster, ID: cfg.ID, Token: cmp.Or(cfg.MirrorToken, cfg.JoinToken), Logger: o.log.Named("transport"),
	})
	if err != nil {
		return err
	}
	o.disk, o.voting = datadir.NewSpace(datadir.SpaceOptions{}), new(membership.Eligibility)
	o.leaders = leadership.NewTracker(leadership.Options{ElectionTimeout: cfg.ElectionTimeout, LeaderWait: cfg.LeaderWait, Tasks: o.tasks, Log: o.log})
	o.follower = mirror.NewFollower(mirror.FollowerOptions{
		Transport: o.link, Addresses: o.joiner.FindAddresses, Machine: o.machine, Known: o.known, Members: o.members, Leaders: o.leaders,
		Account: o.account, Limits: func(budgets map[string]int64) (own, cluster int64) { return o.memory.Limits(budgets) },
		SetBudgets: func(budgets map[string]int64) { o.memory.SetBudgets(budgets) }, ElectionTimeout: cfg.ElectionTimeout, Tasks: o.tasks, Log: o.log,
	})
	o.peers = peer.NewClient(peer.Options{Caller: o.follower, Timeout: cfg.ElectionTimeout, Tasks: o.tasks})
	o.reads = readindex.New(readindex.Options{Applied: o.applied, Voting: o.voting, Leaders: o.leaders, Peers: o.peers, Tasks: o.tasks})
	o.proposer = propose.New(nil, nil) // a mirror never leads, so only its empty metrics are used
	o.router = forward.NewRouter(forward.Options{Applied: o.applied, Leaders: o.leaders, Peers: o.peers, OnCommit: func(string, uint64, uint64) {}})
	o.assembleLimits()
	o.assembleOutbox()
	o.assembleHistory()
	if err := o.follower.Start(ctx); err != nil {
		return err
	}
	o.identity = datadir.NewIdentityStore(cfg.identity().WithMembers(o.follower.State().InitialMembers), "", nil)
	n := o.Node
	n.tasks.Go(n.watches.Run)
	n.tasks.Go(n.runAccount)
	n.tasks.Go(n.memory.Run)
	n.tasks.Go(func(ctx context.Context) {
		// The keeper wakes for every entry, which a mirror that never writes need not pay for.
		select {
		case <-n.outbox.Used():
			n.keepalive.Run(ctx)
		case <-ctx.Done():
		}
	})
	n.tasks.Go(func(ctx context.Context) { n.outbox.Run(ctx, n.tasks.Go) })
	return nil
}

// serveMirrors lets mirrors follow this member.
func (o *opener) serveMirrors() {
	n, cfg := o.Node, o.cfg
	n.mirrors = mirror.NewServer(mirror.ServerOptions{
		Feed: o.feed, Account: n.account, Applied: n.applied, Logs: n.stores.Logs(), Freeze: n.applier.Freeze, SharedBytes: cfg.memoryShare(64, 1<<20, 64<<20),
		Status: n.statusForMirrors, Heartbeat: cfg.HeartbeatTimeout, Members: n.members, Leaders: n.leaders,
		Router: n.router, Reads: n.reads, Peers: n.history.Relay(), Log: n.log,
	})
	n.levels.Mirrors = n.mirrors.KnownLevel
	n.transport.ServeMirrors(transport.MirrorService{
		Cluster: cfg.Cluster, Tokens: []string{cfg.MirrorToken, cfg.JoinToken}, Feed: n.mirrors.ServeFeed, Call: n.mirrors.Relay,
	})
	n.tasks.Go(n.mirrors.Run)
}

func (n *Node) statusForMirrors() mirror.Status {
	own, identity := n.Status(), n.identity.Initial()
	status := mirror.Status{
		ID: own.ID, ClusterID: identity.ClusterID, Leader: own.Leader, Term: own.Term, InitialMembers: identity.Members, Budgets: n.memory.Budgets(),
	}
	if own.NotReady != nil {
		status.NotReady = own.NotReady.Error()
	}
	for _, member := range n.Members() {
		status.Members = append(status.Members, mirror.Member{ID: member.ID, Address: member.Address, Voter: member.Voter})
	}
	return status
}
