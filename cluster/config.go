package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/transport"
)

// Defaults of Config. The timeouts are the engine's own: long enough for a
// loaded machine, so that no election happens that no fault caused.
const (
	DefaultCluster          = "gstate"
	DefaultHeartbeatTimeout = time.Second
	DefaultElectionTimeout  = time.Second
	// DefaultLeaderWait is some elections long: a write that finds no leader
	// for that time has met a lost majority and not a change of leader.
	DefaultLeaderWait = 5 * time.Second
	// DefaultReplaceAfter is longer than a machine takes to start anew.
	DefaultReplaceAfter = 10 * time.Minute
	// DefaultSnapshotEntries bounds the entries a restart replays. An entry
	// is a batch, so these are up to some million writes.
	DefaultSnapshotEntries = 16384
	// DefaultSnapshotBytes bounds the same by size: a log of fat entries.
	DefaultSnapshotBytes = 64 << 20
	// DefaultSnapshotAge lets a log with few writes shrink at last.
	DefaultSnapshotAge = time.Hour
	// DefaultTrailingLogs is how far a member may fall behind and still catch
	// up from the log alone, without a whole snapshot.
	DefaultTrailingLogs = 10240
	// DefaultTrailingBytes bounds the same by size, and with it the disk.
	DefaultTrailingBytes = 64 << 20
	// DefaultDiskLow is room for some snapshots of a small state: time to act.
	DefaultDiskLow = 256 << 20
	// DefaultDiskFull is room for what the log takes in the second between two looks at the
	// disk, at some ten thousand writes.
	DefaultDiskFull = 32 << 20
)

// Config says who a node is and where it finds the others. A zero field means
// its default; ID, Peers and Dir have none.
type Config struct {
	// ID is the stable name of this member, of 1 to 255 bytes; Peers has it
	// too.
	ID string
	// Cluster is the name of the cluster, of at most 223 bytes, the same on
	// every member; zero means DefaultCluster. Members of different clusters
	// refuse each other.
	Cluster string
	// Peers are the members that form the cluster, this one included: the same
	// list on every one. Once the cluster is formed its members are those that it
	// says itself (Node.Members), and Peers only tells where some of them are. It
	// may be empty with Join.
	Peers []Peer
	// Join are addresses of members of a running cluster, of which one that
	// answers is enough. With it this instance does not form a cluster but becomes
	// a member of that one, at its first start; later starts are the same call.
	Join []string
	// Discover, if not nil, returns further addresses to join at: see DNS. It is
	// called until one of them answers, and waits until ctx ends at the longest.
	Discover func(ctx context.Context) ([]string, error)
	// JoinToken is a secret that all members and those who join have in common.
	// Members without one admit nobody. It is sent as it is, so that a network
	// that others can read needs transport.TLS.
	JoinToken string
	// Advertise is where the other members reach this one; zero means its address
	// in Peers. A member that has moved tells the others by itself.
	Advertise string
	// ReplaceAfter is how long a voter may be silent before its vote goes to
	// another member, if one is ready for it; zero means DefaultReplaceAfter. One is
	// that was up to date for as long, or for ten seconds. The leader's own counts.
	ReplaceAfter time.Duration
	// Nonvoter keeps this instance without a vote when it has joined: it has all
	// the state, and costs the others nothing but the traffic.
	Nonvoter bool
	// Dir is the data folder. It is made if it is missing, for its owner alone
	// (mode 0700), and used by one node at a time. It may be empty only if Tune
	// gives all three stores.
	Dir string
	// Storage is how the log is kept in Dir, the same at every start; nil means in one
	// file of bbolt. Package cluster/wal has another one.
	Storage *Storage
	// Listen is the address of the one port; zero means Advertise.
	Listen string
	// Logger receives one line for each change of state; nil means no log.
	Logger hclog.Logger

	// Trace, if not nil, is told of each write that was made on this node, when it
	// has ended. See WriteTrace.
	Trace func(ctx context.Context, write WriteTrace)

	// HeartbeatTimeout is how long a follower hears nothing before it calls an
	// election, 10 ms at least; zero means DefaultHeartbeatTimeout. A cluster
	// of one member has nobody to hear from, and does not wait so long; nor do the
	// others when only the leader's process has died, and not its machine.
	HeartbeatTimeout time.Duration
	// ElectionTimeout is how long a candidate waits for votes; zero means
	// DefaultElectionTimeout. It is not less than HeartbeatTimeout.
	ElectionTimeout time.Duration
	// LeaderWait is how long a write that has not been sent yet waits for a
	// leader before ErrNoLeader; zero means DefaultLeaderWait. The caller's
	// context may end the wait earlier.
	LeaderWait time.Duration

	// SnapshotEntries, SnapshotBytes and SnapshotAge each trigger a snapshot:
	// so many entries, bytes of entries, or time with any entry since the last
	// one. Zero means DefaultSnapshotEntries, ...Bytes and ...Age.
	SnapshotEntries uint64
	SnapshotBytes   uint64
	SnapshotAge     time.Duration
	// TrailingLogs and TrailingBytes are how many entries stay in the log after
	// a snapshot, for members that are behind, and how many bytes of them; zero
	// means DefaultTrailingLogs and ...Bytes. The last megabyte always stays.
	TrailingLogs  uint64
	TrailingBytes uint64
	// DiskLow is how many free bytes at Dir are too few: the log says so, and
	// Status. Zero means DefaultDiskLow.
	DiskLow uint64
	// DiskFull is below how many free bytes this member stores nothing more: it hands over
	// leadership, is not ready, and refuses writes with ErrBusy; its watches and linearizable
	// reads wait for what others write. It goes on by itself when there is room. A snapshot
	// that would leave less is given up.
	// Zero means DefaultDiskFull, or DiskLow if that is less.
	DiskFull uint64
	// freeBytes looks at the disk.
	freeBytes func(dir string) (free uint64, ok bool)

	// Network is where connections come from. Nil means TCP in plain text, and only
	// between addresses of this machine. Between machines give a transport.TLS, by
	// which members prove who they are, or transport.Plaintext.
	Network transport.Network
	// Tune, if not nil, may change the engine before it starts. It is the one
	// place where types of the engine show. Timeouts that it sets hold for the
	// engine alone; LocalID, NotifyCh, BatchApplyCh and NoSnapshotRestoreOnStart stay the
	// node's own.
	Tune func(*Engine)
}

// Peer is a member and where it can be reached.
type Peer struct {
	ID string
	// Address is a host and a port. The host may be a name: it is resolved at
	// each dial.
	Address string
}

// Engine is what Config.Tune may change: the configuration of
// github.com/hashicorp/raft, and the stores under it. A store that is nil
// after Tune is opened in Config.Dir; one that Tune sets is not closed by the
// node.
type Engine struct {
	Config    *raft.Config
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
}

// ownStores reports whether Tune has given all the stores.
func (e *Engine) ownStores() bool {
	return e.Logs != nil && e.Stable != nil && e.Snapshots != nil
}

// withDefaults returns the configuration with its zero fields filled in.
func (c Config) withDefaults() Config {
	c.Cluster = cmp.Or(c.Cluster, DefaultCluster)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, DefaultHeartbeatTimeout)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, max(DefaultElectionTimeout, c.HeartbeatTimeout))
	c.LeaderWait = cmp.Or(c.LeaderWait, DefaultLeaderWait)
	c.ReplaceAfter = cmp.Or(c.ReplaceAfter, DefaultReplaceAfter)
	c.SnapshotEntries = cmp.Or(c.SnapshotEntries, DefaultSnapshotEntries)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, DefaultSnapshotBytes)
	c.SnapshotAge = cmp.Or(c.SnapshotAge, DefaultSnapshotAge)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, DefaultTrailingLogs)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, DefaultTrailingBytes)
	c.DiskLow = cmp.Or(c.DiskLow, DefaultDiskLow)
	c.DiskFull = cmp.Or(c.DiskFull, min(DefaultDiskFull, c.DiskLow))
	if c.freeBytes == nil {
		c.freeBytes = freeBytes
	}
	own, _ := c.peer(c.ID)
	c.Advertise = cmp.Or(c.Advertise, own.Address)
	c.Listen = cmp.Or(c.Listen, c.Advertise)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// joins says that this instance does not form a cluster.
func (c Config) joins() bool { return len(c.Join) > 0 || c.Discover != nil }

// peer returns the member with this id.
func (c Config) peer(id string) (Peer, bool) {
	for _, peer := range c.Peers {
		if peer.ID == id {
			return peer, true
		}
	}
	return Peer{}, false
}

// Validate reports everything that is wrong with the configuration at once.
// The error wraps ErrInvalid.
func (c Config) Validate() error {
	c = c.withDefaults()
	problems := append(c.peerProblems(), c.joinProblems()...)
	if c.Dir == "" && c.Tune == nil {
		problems = append(problems, errors.New("field Dir is empty"))
	}
	if c.HeartbeatTimeout < raftTimeoutMin {
		problems = append(problems, fmt.Errorf("HeartbeatTimeout is %v, the least is %v", c.HeartbeatTimeout, raftTimeoutMin))
	}
	if c.ElectionTimeout < c.HeartbeatTimeout {
		problems = append(problems, fmt.Errorf("ElectionTimeout %v is less than HeartbeatTimeout %v", c.ElectionTimeout, c.HeartbeatTimeout))
	}
	if c.LeaderWait < 0 || c.SnapshotAge < 0 || c.ReplaceAfter < 0 {
		problems = append(problems, errors.New("field LeaderWait, SnapshotAge or ReplaceAfter is negative"))
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w configuration: %w", ErrInvalid, errors.Join(problems...))
}

// raftTimeoutMin is twice the engine's own lower bound, because the leader's
// lease is half of the heartbeat timeout.
const raftTimeoutMin = 10 * time.Millisecond

// clusterNameMax leaves room for what tells clusters of one name apart.
const clusterNameMax = transport.MaxNameBytes - 32

func (c Config) peerProblems() []error {
	var problems []error
	if !utf8.ValidString(c.Cluster) {
		problems = append(problems, fmt.Errorf("field Cluster %q is not UTF-8", c.Cluster))
	}
	if len(c.Cluster) > clusterNameMax {
		problems = append(problems, fmt.Errorf("field Cluster has %d bytes, the limit is %d", len(c.Cluster), clusterNameMax))
	}
	if _, ok := c.peer(c.ID); !ok && !c.joins() {
		problems = append(problems, fmt.Errorf("ID %q is not in Peers %v", c.ID, peerIDs(c.Peers)))
	}
	seen, at := make(map[string]bool), make(map[string]string)
	for _, peer := range c.Peers {
		if err := checkID(peer.ID); err != nil {
			problems = append(problems, fmt.Errorf("peer %w", err))
		}
		if seen[peer.ID] {
			problems = append(problems, fmt.Errorf("peer %q is there twice", peer.ID))
		}
		seen[peer.ID] = true
		if former, taken := at[peer.Address]; taken && peer.ID != former {
			problems = append(problems, fmt.Errorf("peers %q and %q have one address, %s", former, peer.ID, peer.Address))
		}
		at[peer.Address] = peer.ID
		if err := checkAddress(peer.Address); err != nil {
			problems = append(problems, fmt.Errorf("peer %q: %w", peer.ID, err))
		}
	}
	return problems
}

// joinProblems are those of an instance that joins a cluster.
func (c Config) joinProblems() []error {
	var problems []error
	if !c.joins() {
		return nil
	}
	if err := checkID(c.ID); err != nil {
		problems = append(problems, err)
	}
	if err := checkAddress(c.Advertise); err != nil {
		problems = append(problems, fmt.Errorf("field Advertise: %w", err))
	}
	if c.JoinToken == "" {
		problems = append(problems, errors.New("field JoinToken is empty, and Join needs that of the cluster"))
	}
	for _, address := range c.Join {
		if err := checkAddress(address); err != nil {
			problems = append(problems, fmt.Errorf("field Join: %w", err))
		}
	}
	return problems
}

func checkID(id string) error {
	if !utf8.ValidString(id) {
		return fmt.Errorf("id %q is not UTF-8", id)
	}
	if id == "" || len(id) > transport.MaxNameBytes {
		return fmt.Errorf("id %q has %d bytes, allowed are 1 to %d", id, len(id), transport.MaxNameBytes)
	}
	return nil
}

// checkAddress refuses an address that others cannot dial.
func checkAddress(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("address %q is not host:port", address)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("address %q names no host that others can dial; give the address that they reach it at, and Listen for where it listens", address)
	}
	return nil
}

// peerIDs returns the members' ids in the order of their names, which is the
// same on every member, however its list is ordered.
func peerIDs(peers []Peer) []string {
	ids := make([]string, len(peers))
	for i, peer := range peers {
		ids[i] = peer.ID
	}
	slices.Sort(ids)
	return ids
}
