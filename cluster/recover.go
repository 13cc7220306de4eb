package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/recovery/autobackup"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/transport"
)

// ErrMajorityLives is returned by [Recover] if a quorum of the voters is still
// running, so that recovery is unnecessary and unsafe.
var ErrMajorityLives = errors.New("a quorum of the members is still running")

// Recovery reports what [Recover] found and did.
type Recovery struct {
	// Folder describes the data directory before recovery.
	Folder Folder
	// Answered and Silent are the IDs of the other voters that were reachable and
	// unreachable, respectively.
	Answered, Silent []string
	// Former is the directory to which the old contents of the data directory were
	// moved. It is empty if nothing was changed.
	Former string
}

// Recover bootstraps a new single-member cluster from one surviving member, after
// the quorum has been lost permanently. It corresponds to etcd's
// --force-new-cluster. cfg is the member's usual configuration, and the member must
// be stopped. Afterwards, open it with only itself in Peers. If this member
// bootstrapped the old cluster alone, cfg.Cluster must be a new name. With dry set,
// Recover only runs its checks and changes nothing.
//
// The new cluster has this member's items, remaining TTLs, quotas and settings, at
// a higher revision. Sessions and ephemeral items are dropped, so unknown outcomes
// can no longer be resolved. Acknowledged writes that never reached this member are
// lost, and unacknowledged writes at the end of its log are kept. To lose the
// least, [Inspect] every survivor and choose the one whose last log entry has the
// highest term, and then the highest index. Do not choose by revision: a deposed
// leader can have the highest revision and still lack acknowledged writes.
//
// Recover first contacts all other voters, at their addresses in the log or in
// cfg.Peers, and fails with [ErrInvalid] if one has no address. It fails with
// [ErrMajorityLives] if the running voters and this member form a quorum; a voter
// counts as running even if a certificate is rejected. Old members that return
// later cannot affect the new cluster, but would serve old data to their clients,
// so keep them stopped.
//
// The data directory itself stays in place, so it may be a mount point or a symbolic
// link. Its old contents are kept on the same volume: next to it with the suffix
// ".former" or, if that is impossible, in its subdirectory "former". If Recover is
// interrupted, nothing is lost: run it again. Recover blocks until it finishes or ctx
// is done. It fails with [ErrCorrupt] if the directory is damaged, unless only a
// snapshot's metadata is wrong and the state is known to be complete. It can also return
// the errors of Inspect and [Open]. It fails with [ErrInvalid] if the data belongs to
// another user, who could not read the new files.
func Recover(ctx context.Context, cfg Config, dry bool) (Recovery, error) {
	var r Recovery
	if err := cfg.Validate(); err != nil {
		return r, err
	}
	cfg = cfg.withDefaults()
	logs := queueLogger(cfg.Logger)
	defer logs.Flush()
	cfg.Logger = logs
	if err := datadir.CheckRecoverable(cfg.Dir, dry); err != nil {
		return r, err
	}
	if datadir.Swapping(cfg.Dir) {
		return r, r.resume(cfg)
	}
	if err := r.read(cfg); err != nil {
		return r, err
	}
	if err := r.probeVoters(ctx, cfg); err != nil {
		return r, err
	}
	if err := datadir.CheckReplaceable(cfg.Dir); err != nil || dry {
		return r, err
	}
	var err error
	r.Former, err = datadir.Replace(cfg.Dir, func(dir string) error { return r.buildCluster(ctx, cfg, dir) })
	return r, err
}

// resume finishes a recovery that was interrupted while it swapped the directory's contents.
func (r *Recovery) resume(cfg Config) (err error) {
	if r.Former, err = datadir.Swap(cfg.Dir); err == nil {
		r.Folder, err = Inspect(r.Former, cfg.Storage, nil)
	}
	return err
}

// read inspects the data directory, and rejects one that cannot be recovered with cfg.
func (r *Recovery) read(cfg Config) (err error) {
	if r.Folder, err = Inspect(cfg.Dir, cfg.Storage, nil); err != nil {
		return err
	}
	if len(r.Folder.Damage) > r.Folder.losslessDamage {
		return fmt.Errorf(`%w: %w; if no member has an intact directory, see "Every directory is damaged" in docs/runbooks.md`, ErrCorrupt, errors.Join(r.Folder.Damage...))
	}
	// The new cluster needs its own ID, or members of the two clusters would accept each other.
	mustRename := r.Folder.ClusterID == datadir.NewIdentity(cfg.ID, r.Folder.Cluster, []string{cfg.ID}).ClusterID
	switch renames := cfg.Cluster != r.Folder.Cluster; {
	case r.Folder.ID != cfg.ID, renames && !mustRename:
		return fmt.Errorf("%w: %s belongs to member %q of cluster %q", ErrWrongIdentity, cfg.Dir, r.Folder.ID, r.Folder.Cluster)
	case mustRename && !renames:
		return fmt.Errorf("%w: this member bootstrapped cluster %q alone, or has been recovered already; "+
			"if that cluster has lost its quorum, give the recovered one a name that has not been used before (Config.Cluster, --cluster)", ErrInvalid, cfg.Cluster)
	}
	return nil
}

// probeVoters probes the other voters, and fails if a quorum is still running.
func (r *Recovery) probeVoters(ctx context.Context, cfg Config) error {
	members, err := r.voterAddresses(cfg)
	if err != nil {
		return err
	}
	network := newPeerNetwork(cfg.Network, new(scheduling.Monitor), cfg.Logger)
	defer network.names.Close()
	cfg.Network = network.direct()
	var addresses []string
	for _, id := range members.Voters() {
		if id != cfg.ID {
			addresses = append(addresses, members.Addresses(id)...)
		}
	}
	network.names.Await(ctx, addresses...) // a slow lookup must not make a running voter look dead
	t, err := transport.Open(ctx, transport.Config{
		Network: cfg.Network, Listen: cfg.Listen, Cluster: r.Folder.ClusterID, ID: cfg.ID, Logger: cfg.Logger,
		Resolve: members.Address, Alternatives: members.Addresses,
	})
	if err != nil {
		return err
	}
	defer t.Close()
	running, voters := 0, 0
	for _, member := range r.Folder.Members {
		if !member.Voter {
			continue
		}
		voters++
		switch {
		case member.Self:
			running++
		case peer.Reachable(ctx, t, member.ID):
			running++
			r.Answered = append(r.Answered, member.ID)
		default:
			r.Silent = append(r.Silent, member.ID)
		}
	}
	// This member's configuration may be outdated, so a quorum may consist of voters that it does not know.
	for _, id := range r.Answered {
		if r.knowsLeader(ctx, cfg, id, members.Addresses(id)) && running <= voters/2 {
			return fmt.Errorf("%w: member %s has a leader; start this member normally", ErrMajorityLives, id)
		}
	}
	if running > voters/2 && len(r.Answered) == 0 {
		return fmt.Errorf("%w: this member is the only voter, and needs no recovery; start it normally", ErrMajorityLives)
	} else if running > voters/2 {
		return fmt.Errorf("%w: this member and %s are a quorum of the %d voters; start this member normally, or stop those members first if they have lost their data", ErrMajorityLives, strings.Join(r.Answered, ", "), voters)
	}
	return ctx.Err()
}

// knowsLeader reports whether the member id, at one of its addresses, knows a leader.
func (r *Recovery) knowsLeader(ctx context.Context, cfg Config, id string, addresses []string) bool {
	return slices.ContainsFunc(addresses, func(address string) bool {
		ctx, cancel := context.WithTimeout(ctx, cfg.ElectionTimeout)
		defer cancel()
		return bootstrap.HasLeader(ctx, cfg.Network, cfg.ID, id, address, r.Folder.ClusterID)
	})
}

// voterAddresses returns a view that resolves the voters' addresses. It fails if a voter has none.
func (r *Recovery) voterAddresses(cfg Config) (*membership.View, error) {
	members := membership.NewView(cfg.addresses(), new(raftstate.Ref))
	members.SetCommitted(1, r.Folder.configuration)
	for _, id := range members.Voters() {
		if _, ok := members.Address(id); !ok {
			return nil, fmt.Errorf("%w: no address is known for voter %q; add it to Peers so that it can be checked", ErrInvalid, id)
		}
	}
	return members, nil
}

// buildCluster bootstraps a single-member cluster in dir, and restores the old cluster's state into it.
func (r *Recovery) buildCluster(ctx context.Context, cfg Config, dir string) error {
	cfg.Dir, cfg.Peers, cfg.Join, cfg.Discover = dir, []Peer{{ID: cfg.ID, Address: cfg.Advertise}}, nil, nil
	cfg.NoBootstrap, cfg.JoinToken, cfg.Backups = false, "", BackupConfig{}
	err := Init(cfg)
	if err != nil {
		return err
	}
	node, err := Open(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()
	state := r.Folder.state
	_, err = node.Restore(ctx, Backup{Cluster: state.Descendant(autobackup.RecoveredFrom(r.Folder.Identity)), Tree: state.Tree, lifetimes: state.Lasting()}, nil)
	if chosen := state.Chosen(); err == nil && chosen != (Settings{}) {
		err = node.SetSettings(ctx, chosen)
	}
	return err
}

// A diverged member does not know when it diverged, so its snapshots may be wrong
// too. It restarts with an empty log and the leader's snapshot. It may have
// acknowledged entries that only one other member has, so it must be readmitted
// before it votes; see package bootstrap.

// Rejoin prepares the data directory of a member that stopped with [ErrDiverged],
// so that it can be opened again. It moves the log, the snapshots and the diverged
// state to the subdirectory "diverged.former", where [Inspect] can read them until
// the member runs again. The member deletes that subdirectory when it next erases removed
// values, typically after half an hour. If [Config].Tune supplies the stores, the caller must empty them.
//
// The next [Open] blocks until a quorum of the voters responds, not counting this
// member, and the member then receives the leader's state. Open fails with
// [ErrExists] if another node with the same ID is running.
//
// The error matches [ErrNotFound] if dir is not a data directory or the member has
// not diverged, and [ErrInvalid] if the data belongs to another user, or if the log or
// the snapshots are symbolic links; dir itself may be one. After any other error,
// Rejoin can be retried.
func Rejoin(dir string) error { return datadir.SetAsideDiverged(dir) }

// rejoin has this member readmitted before its Raft starts, so that it starts like a newly joined one.
func (n *memberPart) rejoin(ctx context.Context) (*reconfig.Result, error) {
	n.learnFormerMembers()
	readmitted, err := n.starter.AwaitReadmission(ctx)
	if err != nil {
		return nil, err
	}
	n.log.Info("rejoined the cluster; fetching the state from the leader", "leader", readmitted.Leader)
	return &readmitted, nil
}

// learnFormerMembers records the addresses of the other members in Config.Peers and in the log that
// Rejoin moved away, if there is one.
func (n *memberPart) learnFormerMembers() {
	known := n.cfg.addresses()
	dir := filepath.Join(n.cfg.Dir, datadir.PreviousDivergenceDir)
	if _, err := os.Stat(dir); n.cfg.Dir != "" && !errors.Is(err, fs.ErrNotExist) {
		previous, err := Inspect(dir, n.cfg.Storage, nil)
		if err != nil {
			n.log.Warn("cannot read the previous membership; using only the configured peers", "error", err)
		}
		for _, member := range previous.Members {
			known[member.ID] = cmp.Or(member.Address, known[member.ID])
		}
	}
	delete(known, n.cfg.ID)
	n.members.LearnAddresses(known)
}
