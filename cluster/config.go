package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/raft/raftfsm"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/setting"
	"example.com/gstate/internal/shares"
	"example.com/gstate/transport"
)

// Defaults for the zero fields of [Config].
const (
	// DefaultCluster is the default cluster name.
	DefaultCluster = "gstate"
	// DefaultHeartbeatTimeout is the default of hashicorp/raft, long enough that a
	// heavily loaded machine does not cause spurious elections.
	DefaultHeartbeatTimeout = time.Second
	// DefaultElectionTimeout is the default of hashicorp/raft.
	DefaultElectionTimeout = time.Second
	// DefaultLeaderWait spans several elections, so that ErrNoLeader indicates a
	// lost quorum rather than an ordinary leader change.
	DefaultLeaderWait = 5 * time.Second
	// DefaultReplaceAfter is longer than a machine takes to reboot.
	DefaultReplaceAfter = 10 * time.Minute
	// DefaultSnapshotEntries limits the log entries replayed at a restart with a small
	// state. An entry is a batch, so this can be millions of writes.
	DefaultSnapshotEntries = 16384
	// DefaultSnapshotAge ensures that a rarely written log is eventually compacted.
	DefaultSnapshotAge = time.Hour
	// DefaultTrailingLogs is how many entries a member may lag and still catch up
	// from the log instead of a snapshot.
	DefaultTrailingLogs = 10240
	// DefaultTrailingBytes limits the disk space of the trailing entries.
	DefaultTrailingBytes = 64 << 20
	// DefaultDiskLow leaves space for several snapshots of a small state, and so
	// gives an operator time to react.
	DefaultDiskLow = 256 << 20
	// DefaultDiskFull is large enough that half of it covers the log's growth between
	// two checks of low free space, at tens of thousands of writes per second.
	DefaultDiskFull = 32 << 20
	// DefaultHistoryAge lets a consumer be away overnight.
	DefaultHistoryAge = 24 * time.Hour
	// DefaultHistoryBytes holds about two million small writes.
	DefaultHistoryBytes = 256 << 20
)

// Config configures a node. Unless Dev or Mirror is set, ID, Dir, and one of Peers, Join
// and Discover are required. Every other field has a default, which its zero value selects.
type Config struct {
	// Dev selects dev mode: a single node that opens no port and is ready when [Open]
	// returns. No other field is required. ID defaults to DefaultDevID. If Dir is
	// empty, the log and snapshots are kept in memory, and all data is lost when the
	// node closes. Peers, Join, Discover, Advertise, Listen and Nonvoter must not be
	// set, and JoinToken and Network are not used. The node cannot add members, but its
	// Dir can later be opened without Dev, with the same ID as the only entry of Peers.
	// If Backups.RestoreFrom fails, Open returns before the node is ready.
	Dev bool
	// Mirror makes the node a mirror: it has the whole state and the whole API, but is not a
	// member. It follows one member at a time, through which it also writes. It stores
	// nothing, opens no port, cannot vote or change the membership, and can be killed at
	// any time. A mirror needs Join or Discover, and either MirrorToken or a Network of
	// transport.TLS with a certificate for certs.Mirror. ID need not be unique, and defaults
	// to the host's name with a random suffix. Peers, Dir, Storage, Advertise, Listen and
	// Nonvoter must not be set. The fields for Raft, the disk and the size of the history
	// are not used.
	//
	// A mirror follows the first ready member in this order, and chooses at random among equals: a member in
	// its own Zone that is not the leader, the leader if it is in that zone, any other member that is not the
	// leader, and the leader. To keep mirrors off the leader, add a non-voter to the leader's zone. Mirrors
	// return to their zone gradually once a member there works again. The preference has no effect if the
	// mirror reaches the members only through a load balancer, and not at their advertised addresses.
	Mirror bool
	// MirrorToken is a secret shared by the members and their mirrors. It lets its holder
	// read and write the whole tree, but not join. Members also accept their JoinToken from a
	// mirror. With transport.TLS, they require a mirror's certificate instead of a token.
	MirrorToken string
	// ID is the member's stable name: 1 to 255 bytes of UTF-8. Unless the node joins
	// an existing cluster, Peers must include it.
	ID string
	// Cluster is the cluster's name: at most 223 bytes, and the same on every
	// member. Members of different clusters reject each other. The default is
	// DefaultCluster.
	Cluster string
	// Peers lists the initial members that bootstrap the cluster, including this
	// one. They do so when all of them are running without data, or after [Init]. A node
	// that lists only itself, and has a JoinToken or TLS, always needs Init.
	//
	// All of them must use the same IDs; nodes with different lists reject each other
	// (ErrPeersMismatch). After bootstrap the membership is stored in the Raft
	// log (see [Node.Members]) and Peers only supplies addresses, so adding an entry
	// does not add a member: use Join. Peers may be empty if Join or Discover is set.
	Peers []Peer
	// NoBootstrap forbids this node to bootstrap a cluster, even if all of Peers are running
	// without data. A node without a log then waits, not ready, until the existing cluster readmits
	// it. If it is the only entry of Peers and finds no cluster, Open fails with ErrInvalid. Joining and Recover
	// are not affected.
	NoBootstrap bool
	// ServeWithoutQuorum lets a restarted member that cannot catch up serve local reads, settings and watches from its
	// stored state. [Open] first waits for the member to catch up: for up to 1 s without a leader, and for up to
	// LeaderWait with one. The stored state has only committed writes: after a
	// clean stop, all that the member had applied, and after a crash, all but about the last second of them.
	// It lacks whatever was written while the member was down; see Status.ServesStoredState. Readiness,
	// writes, linearizable reads, locks and leadership still need a quorum. The option has no effect on a
	// mirror, or on a member that has no state yet.
	ServeWithoutQuorum bool
	// Join lists addresses of members of a running cluster; one reachable address is
	// enough. If it is set, the node joins that cluster on its first start instead
	// of bootstrapping a new one. Later starts can use the same Config. Join
	// requires JoinToken and an Advertise address.
	Join []string
	// Discover, if not nil, returns more addresses to join; see [DNS]. It is called
	// repeatedly until one of them responds, and must return when ctx is done.
	Discover func(ctx context.Context) ([]string, error)
	// JoinToken is a secret shared by all members and by joining nodes. A member
	// without a token rejects all join requests. The token is sent as it is, so use
	// transport.TLS on an untrusted network.
	JoinToken string
	// Advertise is the host:port at which other members reach this node. The default
	// is the node's address in Peers. If it changes between starts, the node updates
	// the cluster automatically.
	Advertise string
	// ReplaceAfter is how long a voter may be unreachable before the leader demotes
	// it and promotes an eligible non-voter. A non-voter is eligible once it has
	// been caught up for 10 s, or for ReplaceAfter if that is shorter. Only the
	// leader's value is used. The default is DefaultReplaceAfter.
	ReplaceAfter time.Duration
	// Nonvoter prevents the automatic promotion of this node to a voter after it
	// joins. A non-voter (a learner in etcd) replicates the whole state but does not
	// count toward the quorum.
	Nonvoter bool
	// Zone names the failure domain in which the node runs, such as an availability zone or a rack. The
	// leader spreads the voters over the zones, Settings.LeaderZones chooses the leader's zone, and a mirror
	// prefers a member in its own zone. The name has up to 63 ASCII letters, digits, dots, hyphens and
	// underscores, and must not be "none". It is optional, and may change between starts.
	Zone string
	// Dir is the data directory. It is created with mode 0700 if it is missing, and
	// only one node can use it at a time. It may be empty only if Dev is set or Tune
	// supplies all three stores. The node refuses writes while the path does not lead to
	// the log that it has opened, so a program that changes its working directory needs
	// an absolute path.
	Dir string
	// Storage selects how the Raft log is stored in Dir, and must be the same at
	// every start. Nil means a bbolt file with a journal. Package cluster/wal
	// provides an alternative.
	Storage *Storage
	// Listen is the address on which the node accepts connections from other
	// members. The default is Advertise.
	Listen string
	// Logger receives a line for each change of the node's state. Use [Slog] to adapt
	// a *slog.Logger. Recipes and settings report their failures to it too. If it is nil,
	// they report to slog.Default(), and the node logs nothing else.
	//
	// The node does not depend on its logger. It calls the logger from one goroutine at a time,
	// and waits for each line only while the logger keeps up. A logger that blocks, or keeps
	// taking more than 2 ms for a line, delays the node by 100 ms in total. After that, up to
	// 8,192 lines or 4 MiB are queued, and the oldest are dropped and counted. A line that is
	// written late has its own time in the argument "logged_at", or in its record with [Slog].
	//
	// [Node.Shutdown] and [Node.Close] wait for the queue until their deadline, or for 30 s if
	// there is none. If that is too short, they drop the oldest lines. The wait ends within 2 s
	// if the logger blocks, the context is canceled or has already expired, or the node stops
	// because it has failed. Lines that are left may be written later.
	//
	// The logger runs on the queue's goroutine, so hclog's IncludeLocation does not name the
	// caller, and a panic in the logger only counts as a dropped line.
	Logger hclog.Logger

	// Trace, if not nil, is called when a write submitted on this node completes.
	// See [WriteTrace].
	Trace func(ctx context.Context, write WriteTrace)

	// HeartbeatTimeout is how long a follower waits without contact from the leader
	// before it starts an election. The minimum is 10 ms and the default is
	// DefaultHeartbeatTimeout. The wait is skipped in a cluster with one voter, and
	// when the leader's process has died but its host still refuses connections.
	// A leader steps down after the same time without a quorum's responses. While the
	// service overloads the process, this and ElectionTimeout grow by up to 2 s.
	HeartbeatTimeout time.Duration
	// ElectionTimeout is how long a candidate waits for votes. It must be at least
	// HeartbeatTimeout. The default is the larger of DefaultElectionTimeout and
	// HeartbeatTimeout.
	ElectionTimeout time.Duration
	// LeaderWait is how long an unsent write waits for a leader before it fails with
	// ErrNoLeader. The caller's context can end the wait earlier. The default is
	// DefaultLeaderWait.
	LeaderWait time.Duration

	// SnapshotEntries is the number of log entries since the last compaction of the log that triggers
	// a snapshot and a compaction. The default is DefaultSnapshotEntries, or more for a large
	// state: the log may then grow until replaying it takes almost as long as loading
	// the snapshot. A value other than zero applies whatever the size of the state.
	//
	// If SnapshotEntries and SnapshotBytes are zero, and SnapshotAge is zero or DefaultSnapshotAge, the members of a
	// cluster stagger their snapshots. After a start or a bulk load, each takes one snapshot and compacts its log
	// before a threshold is reached, at a point that follows from the order of their IDs.
	SnapshotEntries uint64
	// SnapshotBytes is the size of the log entries since the last snapshot that
	// triggers a new one. The default is about a quarter of the size of a snapshot, and
	// at least 16 MiB. A start reads those entries into memory, so a sixteenth of MemoryBudget
	// limits the default, but not to less than 4 MiB. A value other than zero applies whatever
	// the size of the state.
	//
	// With the default, a snapshot that this threshold triggers does not always compact the log.
	// It does once the log has grown by 64 MiB, or by a sixteenth of MemoryBudget if that is less.
	SnapshotBytes uint64
	// SnapshotAge is the time since the last snapshot that triggers a new one, if
	// anything was logged meanwhile. The default is DefaultSnapshotAge.
	//
	// To erase removed values (see HistoryAge), a member keeps only two snapshots and the log since the older one.
	// A member or mirror that was away for more than 30 minutes may then need a snapshot. That time is half of
	// SnapshotAge if that is less, and a sixth as long for an erasure that is overdue when the member starts.
	SnapshotAge time.Duration
	// TrailingLogs is the most entries kept in the log after a compaction, so that
	// lagging members can catch up from the log. The default is DefaultTrailingLogs.
	// For a member or mirror that is catching up, the log may exceed this limit and
	// TrailingBytes by up to twice the snapshot's size plus 8 MiB.
	TrailingLogs uint64
	// TrailingBytes limits the size of those trailing entries, but never to less
	// than the last megabyte. It counts only the entries that the node has stored
	// since it started. The default is DefaultTrailingBytes.
	TrailingBytes uint64
	// DiskLow is the free space in Dir, in bytes, below which the node logs a
	// warning and sets Status.DiskLow. The default is DefaultDiskLow.
	DiskLow uint64
	// DiskFull is the free space in Dir, in bytes, below which the disk counts as full.
	// Unless a quorum of voters has more, writes fail with ErrBusy, like after etcd's
	// NOSPACE alarm. Removals, lease renewals and the coordination of package recipe
	// continue down to half of DiskFull. Below that, the node stops storing entries,
	// transfers leadership, reports that it is not ready and rejects all writes with
	// ErrBusy; its watches and linearizable reads stall on newer writes. It resumes
	// automatically when space is freed. A snapshot that would leave less than three
	// quarters of DiskFull is abandoned.
	// The default is the smaller of DefaultDiskFull and DiskLow.
	DiskFull uint64
	// MemoryBudget is the memory, in bytes, that the node may use. A service that needs
	// much of its heap for itself should set it. The state may take about a quarter of
	// the smallest voter's budget (see Node.Memory): at 80% of that the nodes log a
	// warning, and at 100% writes that grow the state fail with ErrQuota. Reads,
	// removals, overwrites, lease renewals and the coordination of package recipe continue.
	// Below 4 GiB, the budget also
	// shrinks the node's queues, caches and recent changes. The node does not change the
	// garbage collector's settings, so set GOMEMLIMIT as well. The minimum is
	// MinMemoryBudget, and the default is ProcessMemoryLimit().
	MemoryBudget uint64
	// HeapLimit, if not 0, makes the node also watch the live heap of the whole process,
	// because its own figures are estimates. As the heap nears this many bytes, the node admits
	// less work, and ends the watches and HTTP requests that clients can repeat with ErrBusy.
	// The size of an object does not end a watch of that whole object, such as Map.Watch.
	// Set it somewhat below GOMEMLIMIT, unless the service's own heap varies widely.
	HeapLimit uint64
	// HistoryAge and HistoryBytes limit the history of changes, from which watches resume
	// and Node.TreeAt reads. The node drops changes that exceed either limit, unless a
	// cursor holds them (see HoldHistory). It also drops them to keep DiskLow free. The
	// last 8,192 changes, up to 32 MiB, stay available until an hour after HistoryAge.
	// A node without Dir keeps the history in memory, in at most 1/64 of MemoryBudget.
	// Two hours after HistoryAge has passed since a value was removed, no file of a
	// running member contains it, unless a cursor holds the change or another node is
	// still catching up from that member's log. The defaults are DefaultHistoryAge and
	// DefaultHistoryBytes, and the minimum size is MinHistoryBytes.
	HistoryAge   time.Duration
	HistoryBytes uint64
	// ReactionHold is how long the cursor of a recipe.Reaction holds the history after the
	// reaction's last instance has stopped. The node then logs a warning, and the reaction
	// gets a reset if it runs again. A node that has just started waits for an hour, or for
	// HistoryAge if that is less, so that the service can start after a long outage.
	// The default is seven times HistoryAge. A mirror applies the HistoryAge and
	// ReactionHold of its member.
	ReactionHold time.Duration
	// NoHistory limits the node to the recent changes in memory. It stores no history,
	// deletes any that it has, and fetches none from other members.
	NoHistory bool
	// Backups configures automatic backups, and their restore into a new cluster.
	Backups BackupConfig
	// freeBytes returns the free space in a directory. Tests replace it.
	freeBytes func(dir string) (free uint64, ok bool)
	// stall is nil except in tests, where it simulates the wait for a CPU.
	stall func()

	// Network provides the connections between members. Nil means plaintext TCP,
	// restricted to addresses of this machine. Between machines use transport.TLS,
	// which authenticates members by certificate (see package transport/certs), or
	// opt out with transport.Plaintext.
	Network transport.Network
	// Tune, if not nil, can change the hashicorp/raft configuration and stores
	// before Raft starts. Timeouts that it sets affect only Raft, not the rest of
	// the node. Changes to LocalID, NotifyCh, BatchApplyCh and
	// NoSnapshotRestoreOnStart are ignored.
	Tune func(*Engine)
}

// Peer identifies a member and its address.
type Peer struct {
	// ID is the member's Config.ID.
	ID string
	// Address is host:port. A host name is resolved on every dial.
	Address string
}

// Engine holds the hashicorp/raft configuration and stores that [Config].Tune can
// change. A store that Tune leaves nil is opened in Config.Dir. The node does not
// close a store that Tune supplies.
type Engine struct {
	// Config is the Raft configuration, filled in from the node's Config.
	Config *raft.Config
	// Logs stores the Raft log.
	Logs raft.LogStore
	// Stable stores the current term and vote.
	Stable raft.StableStore
	// Snapshots stores the Raft snapshots.
	Snapshots raft.SnapshotStore
	// History, if not nil, holds the history of changes instead of Config.Dir.
	History *MemoryHistory
}

// hasAllStores reports whether Tune supplied all three stores.
func (e *Engine) hasAllStores() bool {
	return e.Logs != nil && e.Stable != nil && e.Snapshots != nil
}

// withDefaults returns the configuration with its zero fields filled in, except for SnapshotEntries
// and SnapshotBytes, whose defaults depend on the state.
func (c Config) withDefaults() Config {
	if c.Dev {
		c = c.asDev()
	}
	if c.Mirror && c.ID == "" {
		c.ID = defaultMirrorID()
	}
	c.Cluster = cmp.Or(c.Cluster, DefaultCluster)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, DefaultHeartbeatTimeout)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, max(DefaultElectionTimeout, c.HeartbeatTimeout))
	c.LeaderWait = cmp.Or(c.LeaderWait, DefaultLeaderWait)
	c.ReplaceAfter = cmp.Or(c.ReplaceAfter, DefaultReplaceAfter)
	if c.MemoryBudget == 0 {
		c.MemoryBudget = max(ProcessMemoryLimit(), MinMemoryBudget)
	}
	c.MemoryBudget = min(c.MemoryBudget, memory.Unlimited)
	c.SnapshotAge = cmp.Or(c.SnapshotAge, DefaultSnapshotAge)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, DefaultTrailingLogs)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, DefaultTrailingBytes)
	c.DiskLow = cmp.Or(c.DiskLow, DefaultDiskLow)
	c.DiskFull = cmp.Or(c.DiskFull, min(DefaultDiskFull, c.DiskLow))
	c.HistoryAge = cmp.Or(c.HistoryAge, DefaultHistoryAge)
	c.HistoryBytes = min(cmp.Or(c.HistoryBytes, DefaultHistoryBytes), maxHistoryBytes)
	if c.freeBytes == nil {
		c.freeBytes = datadir.FreeBytes
	}
	c.Advertise = cmp.Or(c.Advertise, c.addresses()[c.ID])
	c.Listen = cmp.Or(c.Listen, c.Advertise)
	if c.Logger == nil {
		c.Logger = noLogger{hclog.NewNullLogger()}
	}
	return c
}

// minSnapshotBytes keeps a small state from being rewritten after every few writes.
const minSnapshotBytes = 16 << 20

// compactionBytes is how much the log of a small state grows between two compactions.
const compactionBytes = 64 << 20

func (c Config) snapshotThresholds() raftfsm.Thresholds {
	replay := uint64(c.shares().Replay)
	t := raftfsm.Thresholds{Entries: raftfsm.Fixed(c.SnapshotEntries), Bytes: raftfsm.Fixed(c.SnapshotBytes)}
	if c.SnapshotEntries == 0 {
		t.Entries = raftfsm.Range{Least: DefaultSnapshotEntries, Most: math.MaxUint64}
	}
	if c.SnapshotBytes == 0 {
		t.Bytes = raftfsm.Range{Least: minSnapshotBytes, Most: replay}
		t.Compaction = min(compactionBytes, replay)
	}
	return t
}

// snapshotPlace returns raftfsm.SnapshotterOptions.Place. It is nil if a threshold is set, which then applies exactly.
func (c Config) snapshotPlace(configuration func() raft.Configuration) func() raftfsm.Place {
	if c.SnapshotEntries != 0 || c.SnapshotBytes != 0 || c.SnapshotAge != DefaultSnapshotAge {
		return nil
	}
	id := raft.ServerID(c.ID)
	return func() raftfsm.Place { return raftfsm.PlaceOf(id, configuration()) }
}

// joins reports whether the node joins an existing cluster instead of bootstrapping one.
func (c Config) joins() bool { return len(c.Join) > 0 || c.Discover != nil }

// Validate checks the configuration and reports all problems in one error, which
// matches [ErrInvalid]. [Open] calls it.
func (c Config) Validate() error {
	p := c.devProblems()
	if c.Mirror {
		p = c.mirrorProblems()
	}
	c = c.withDefaults()
	p = slices.Concat(p, c.peerProblems(), c.joinProblems(), c.Backups.problems())
	p.AddIf(c.Dir == "" && c.Tune == nil && !c.Dev && !c.Mirror, "{Dir} is required: give this node its own data directory, or set {Dev} for a single node in memory")
	p.AddIf(c.HeartbeatTimeout < raftTimeoutMin, "{HeartbeatTimeout} is %v, the minimum is %v", c.HeartbeatTimeout, raftTimeoutMin)
	p.AddIf(c.ElectionTimeout < c.HeartbeatTimeout, "{ElectionTimeout} %v is less than {HeartbeatTimeout} %v", c.ElectionTimeout, c.HeartbeatTimeout)
	p.AddIf(c.LeaderWait < 0, "{LeaderWait} is negative")
	p.AddIf(c.SnapshotAge < 0, "{SnapshotAge} is negative")
	p.AddIf(c.ReplaceAfter < 0, "{ReplaceAfter} is negative")
	p.AddIf(c.ReactionHold < 0, "{ReactionHold} is negative")
	p.AddIf(c.HistoryAge < 0, "%s: want a positive duration; use {NoHistory} to store none", setting.Name("HistoryAge"))
	p.AddIf(c.HistoryBytes < MinHistoryBytes, "%s: want %dKiB or more; use {NoHistory} to store none", setting.Name("HistoryBytes"), MinHistoryBytes>>10)
	p.AddIf(c.MemoryBudget < MinMemoryBudget, "{MemoryBudget} is %d bytes, the minimum is %d", c.MemoryBudget, MinMemoryBudget)
	if err := protocol.CheckZone(c.Zone); c.Zone != "" {
		p.AddIf(err != nil, "{Zone}: %v", err)
	}
	if len(p) == 0 {
		return nil
	}
	return fmt.Errorf("%w configuration: %w", ErrInvalid, p)
}

// raftTimeoutMin is twice hashicorp/raft's minimum, so that Config.Tune can halve the leader's lease.
const raftTimeoutMin = 10 * time.Millisecond

// clusterNameMax leaves space for the hash suffix of the cluster ID.
const clusterNameMax = transport.MaxNameBytes - 32

func (c Config) peerProblems() (p setting.Problems) {
	p.AddIf(!utf8.ValidString(c.Cluster), "{Cluster} %q is not valid UTF-8", c.Cluster)
	p.AddIf(len(c.Cluster) > clusterNameMax, "{Cluster} has %d bytes, the limit is %d", len(c.Cluster), clusterNameMax)
	_, listed := c.addresses()[c.ID]
	p.AddIf(c.ID == "", "{ID} is required: give this node a name, such as {ID=}a")
	if !c.joins() && !c.Mirror {
		p.AddIf(len(c.Peers) == 0, "{Peers} or {Join} is required: list all initial members, such as {Peers=}%s=127.0.0.1:7001", cmp.Or(c.ID, "a"))
		p.AddIf(len(c.Peers) > 0 && c.ID != "" && !listed, "{ID} %q is not in {Peers} %v: correct one of them, or join with a new {Advertise} address and {JoinToken}", c.ID, peerIDs(c.Peers))
	}
	seen, at := make(map[string]bool), make(map[string]string)
	for _, peer := range c.Peers {
		err := membership.CheckID(peer.ID)
		p.AddIf(err != nil, "{Peers}: peer %w", err)
		p.AddIf(seen[peer.ID], "{Peers}: peer %q is listed twice", peer.ID)
		seen[peer.ID] = true
		former, taken := at[peer.Address]
		p.AddIf(taken && peer.ID != former, "{Peers}: peers %q and %q have the same address %s", former, peer.ID, peer.Address)
		at[peer.Address] = peer.ID
		err = membership.CheckAddress(peer.Address)
		p.AddIf(err != nil, "{Peers}: peer %q: %w", peer.ID, err)
	}
	return p
}

// joinProblems validates the fields that joining a cluster requires.
func (c Config) joinProblems() (p setting.Problems) {
	if !c.joins() {
		return nil
	}
	err := membership.CheckID(c.ID)
	p.AddIf(err != nil && c.ID != "", "{ID}: %w", err)
	err = membership.CheckAddress(c.Advertise)
	p.AddIf(c.Advertise == "" && !c.Mirror, "{Advertise} is required to join: set the address at which peers reach this node")
	p.AddIf(c.Advertise != "" && err != nil && !c.Mirror, "{Advertise}: %w", err)
	p.AddIf(c.JoinToken == "" && !c.Mirror, "{JoinToken} is empty; joining requires the cluster's token")
	for _, address := range c.Join {
		err := membership.CheckAddress(address)
		p.AddIf(err != nil, "{Join}: %w", err)
	}
	return p
}

// peerIDs returns the peers' IDs, sorted so that the result does not depend on the list's order.
func peerIDs(peers []Peer) []string {
	ids := make([]string, len(peers))
	for i, peer := range peers {
		ids[i] = peer.ID
	}
	slices.Sort(ids)
	return ids
}

// identity returns the identity of a member that bootstraps a cluster with c.Peers.
func (c Config) identity() datadir.Identity {
	return datadir.NewIdentity(c.ID, c.Cluster, peerIDs(c.Peers))
}

// addresses returns the addresses in c.Peers by member ID.
func (c Config) addresses() map[string]string {
	byID := make(map[string]string)
	for _, peer := range c.Peers {
		byID[peer.ID] = peer.Address
	}
	return byID
}

// shares divides the memory budget.
func (c Config) shares() shares.Shares { return shares.Divide(int64(c.MemoryBudget)) }
