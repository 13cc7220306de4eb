// Package nodeflags turns flags and GSTATE_* environment variables into the configuration of a node. The run
// command and service.ConfigFromEnv share it, so that both accept the same settings with the same meaning.
package nodeflags

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
)

// DefaultHTTPAddress is the default HTTP address of a node. It is a loopback address, because by
// default every client has full access.
const DefaultHTTPAddress = "127.0.0.1:8001"

// Extensions is service.Extensions, which this package cannot import.
type Extensions struct {
	WAL      *cluster.Storage
	OpenS3   func(url string) (backup.Store, error)
	LoadKeys func(recipients []string, identityFile string) (backup.Cipher, error)
}

var errNoExtension = errors.New("need modules that this program lacks: pass full.Extensions() from package cluster/service/full to service.ConfigFromEnv")

// Node holds the flags that configure a node.
type Node struct {
	// Config is the result of the flags. Zero fields select the defaults.
	Config cluster.Config
	// Certs is the node's certificate directory. If it is empty, TLS is off.
	Certs string
	// Plaintext allows unencrypted traffic on addresses other than loopback.
	Plaintext bool
	// OnlyEnvironment makes messages name environment variables, because the program has no such flags.
	OnlyEnvironment bool

	flags             *pflag.FlagSet
	storage, discover string
	backups           backupFlags
}

// Register adds the node's flags to flags.
func (c *Node) Register(flags *pflag.FlagSet) {
	c.flags = flags
	flags.BoolVar(&c.Config.Dev, "dev", false, "run a single node for development, without a peer port; its data is in memory unless --data is set")
	flags.BoolVar(&c.Config.Mirror, "mirror", false, "run a mirror of the cluster at --join: it serves the whole API, but has no vote, data directory or peer port")
	flags.StringVar(&c.Config.ID, "id", "", "unique `name` of this node, as listed in --peers; it must stay the same, and a mirror needs none")
	flags.StringVar(&c.Config.Zone, "zone", "", "`name` of the availability zone or rack in which this node runs: up to 63 ASCII letters, digits, dots, hyphens and underscores, other than none; the leader spreads the voters over the zones")
	flags.StringVar(&c.Config.Dir, "data", "", "data `directory`, created if missing; only one node can use it at a time")
	c.storage = "bolt"
	flags.Var(Choice(&c.storage, "bolt|wal", "bolt", "wal"), "storage",
		"log storage: a bbolt file with a journal, or raft-wal's segment files; fixed when the data directory is created, so pass the same value at every start")
	flags.Var((*PeerList)(&c.Config.Peers), "peers", "initial members and their peer addresses, the same on every node")
	flags.BoolVar(&c.Config.ServeWithoutQuorum, "serve-without-quorum", false, "after a restart, serve local reads and watches from the stored state, which may be old")
	flags.BoolVar(&c.Config.NoBootstrap, "no-bootstrap", false, "never create a new cluster, even if all --peers have empty data directories")
	flags.StringSliceVar(&c.Config.Join, "join", nil, "peer `address`es of a running cluster to join or mirror; use instead of --peers; a member also needs --advertise and a join token")
	flags.StringVar(&c.discover, "discover", "", "DNS `name:port` that resolves to the peer addresses of a running cluster to join, such as a headless service; use instead of --peers or --join")
	flags.StringVar(&c.Config.JoinToken, "join-token", "", "shared `secret` that lets nodes join, the same on every node; prefer GSTATE_JOIN_TOKEN, because other users can see a process's arguments")
	flags.StringVar(&c.Config.MirrorToken, "mirror-token", "", "shared `secret` that lets mirrors connect without TLS, but not join; prefer GSTATE_MIRROR_TOKEN")
	flags.StringVar(&c.Config.Advertise, "advertise", "", "`address` at which peers reach this node (default: its address in --peers)")
	flags.BoolVar(&c.Config.Nonvoter, "nonvoter", false, "with --join, remain a non-voter")
	flags.DurationVar(&c.Config.ReplaceAfter, "replace-after", cluster.DefaultReplaceAfter,
		"how long a voter may be unreachable before a non-voter replaces it; only the leader's value is used")
	flags.StringVar(&c.Config.Listen, "listen", "", "`address` to listen on for peers (default: --advertise)")
	flags.StringVar(&c.Certs, "certs", "", "`directory` with this node's certificate, created by the certs command; enables TLS on all ports")
	flags.BoolVar(&c.Plaintext, "insecure-plaintext", false, "without --certs, allow unencrypted connections on non-loopback addresses")
	flags.StringVar(&c.Config.Cluster, "cluster", cluster.DefaultCluster, "`name` of the cluster, the same on every node")
	flags.DurationVar(&c.Config.HeartbeatTimeout, "heartbeat", cluster.DefaultHeartbeatTimeout,
		"time without contact from the leader before a follower starts an election; at least 10ms")
	flags.DurationVar(&c.Config.ElectionTimeout, "election", 0,
		"how long a candidate waits for votes; at least --heartbeat (default: the greater of 1s and --heartbeat)")
	flags.Uint64Var(&c.Config.SnapshotEntries, "snapshot-entries", cluster.DefaultSnapshotEntries,
		"take a snapshot after this many log entries since the last compaction; an entry is a batch of writes; unless this flag is set, the number grows with a large state")
	flags.Uint64Var(&c.Config.SnapshotBytes, "snapshot-bytes", 0,
		"take a snapshot when the log entries reach this `size` (default: a quarter of a snapshot's size and at least 16MiB, but a sixteenth of --memory-budget can lower that, as far as 4MiB)")
	flags.DurationVar(&c.Config.SnapshotAge, "snapshot-age", cluster.DefaultSnapshotAge,
		"take a snapshot when log entries have waited this long for one")
	flags.Uint64Var(&c.Config.TrailingLogs, "trailing-logs", cluster.DefaultTrailingLogs,
		"log entries to retain after a snapshot, for followers that are behind; those stored since the node started are limited to 64MiB")
	flags.DurationVar(&c.Config.HistoryAge, "history-age", cluster.DefaultHistoryAge,
		"how long to retain changes, for resumed watches and reads of earlier revisions")
	flags.Uint64Var(&c.Config.HistoryBytes, "history-bytes", cluster.DefaultHistoryBytes,
		"`size` of the retained changes, at least 64KiB; a reaction that is behind can hold up to four times as much")
	flags.DurationVar(&c.Config.ReactionHold, "reaction-hold", 0,
		"how long to retain the changes for a reaction that no instance runs (default: seven times --history-age)")
	flags.BoolVar(&c.Config.NoHistory, "no-history", false, "keep only recent changes in memory, and delete the stored history")
	flags.Uint64Var(&c.Config.DiskLow, "disk-low", cluster.DefaultDiskLow, "log a warning and drop history when free disk space falls below this `size`")
	flags.Uint64Var(&c.Config.DiskFull, "disk-full", cluster.DefaultDiskFull, "accept only removals and coordination below this `size` of free disk space, and nothing below half of it")
	flags.Uint64Var(&c.Config.MemoryBudget, "memory-budget", 0,
		"`size` of the memory that the node may use, such as 512MiB; the state may take a quarter (default: the least of the cgroup limit, GOMEMLIMIT, RLIMIT_DATA and RAM)")
	c.backups.register(flags, &c.Config.Backups)
}

// Complete derives the rest of Config from the flags once they are set, and validates it. It opens the
// backup stores, without contacting them, only if backups is set. It does not set Logger and Network.
func (c *Node) Complete(extensions Extensions, backups bool) error {
	if c.storage == "wal" {
		c.Config.Storage = extensions.WAL
		if extensions.WAL == nil {
			return c.problem("{storage} wal and its segment files %w", errNoExtension)
		}
	}
	if c.discover != "" {
		if host, _, err := net.SplitHostPort(c.discover); err != nil || host == "" {
			return fmt.Errorf("%s: want a DNS name and a port, such as gstate.default.svc:7000", Origin(c.flags, "discover"))
		}
		c.Config.Discover = cluster.DNS(c.discover)
	}
	if !c.flags.Changed("snapshot-entries") {
		c.Config.SnapshotEntries = 0 // only the default grows with the state
	}
	// The container image sets these two for members, and also runs mirrors and dev mode.
	if c.Config.Mirror && isFromEnvironment(c.flags, "data") {
		c.Config.Dir = ""
	}
	if (c.Config.Mirror || c.Config.Dev) && isFromEnvironment(c.flags, "listen") {
		c.Config.Listen = ""
	}
	if err := c.defaultHosts(); err != nil {
		return err
	}
	c.joinUnlessListed()
	if backups && !c.Config.Mirror {
		if err := c.openBackups(extensions); err != nil {
			return err
		}
	}
	return c.check()
}

func (c *Node) joins() bool { return len(c.Config.Join) > 0 || c.discover != "" }

// certExpiryWarning is the remaining certificate validity below which a node warns at startup.
const certExpiryWarning = 30 * 24 * time.Hour

// Role returns the role for which the node's certificate must have been issued.
func (c *Node) Role() certs.Role {
	if c.Config.Mirror {
		return certs.RoleMirror
	}
	return certs.RoleMember
}

// Connect sets Config.Logger and Config.Network. It loads the certificate files, which are reloaded whenever
// they change, and fails only because of those.
func (c *Node) Connect(logger hclog.Logger) error {
	c.Config.Logger = logger
	if c.Plaintext {
		c.Config.Network = transport.Plaintext
	}
	if c.Certs == "" {
		return nil
	}
	dir, err := certs.OpenFolder(c.Certs, func(err error) { logger.Warn("failed to reload the certificate", "error", err) })
	if err != nil {
		return err
	}
	leaf := dir.Credentials().Certificate.Leaf
	if err := c.checkRole(leaf); err != nil {
		return err
	}
	if end := dir.Credentials().Expires(); time.Until(end) < certExpiryWarning {
		advice := "certificate must be renewed: peers reject an expired certificate"
		if end.Before(leaf.NotAfter) {
			advice = "CA must be rotated: peers reject a certificate whose CA has expired"
		}
		logger.Warn(advice, "end", end)
	}
	c.Config.Network = transport.TLS{Credentials: dir.Credentials}
	return nil
}

// checkRole returns an error unless leaf has an identity with the node's role.
func (c *Node) checkRole(leaf *x509.Certificate) error {
	names := certs.Names(leaf)
	switch {
	case slices.ContainsFunc(names, func(name certs.Name) bool { return name.Role == c.Role() }):
		return nil
	case len(names) > 0:
		return fmt.Errorf("the certificate was issued for %q, not for a %s", names, c.Role())
	case c.Config.Mirror:
		return certs.Mirror("NAME").Confirm(leaf) // the name need not be the mirror's ID
	}
	return certs.Member(cmp.Or(c.Config.ID, "ID")).Confirm(leaf)
}

// HTTPS returns the TLS configuration with which a node that has config serves HTTP, or nil if it has no certificate.
func HTTPS(config cluster.Config) *tls.Config {
	if network, ok := config.Network.(transport.TLS); ok && network.Credentials != nil {
		return certs.ServerConfig(network.Credentials)
	}
	return nil
}
