package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/transport"
)

type runConfig struct {
	// node is passed to cluster.Open. Zero fields select the defaults.
	node cluster.Config
	// http and couch are the addresses of the two APIs. couch may be empty.
	http, couch string
	storage     string
	page        pageMode
	origins     []string
	security    securityFlags
	backups     backupFlags
	logLevel    string
	logJSON     bool
	file        string
	// untilInputEnds stops the node at EOF on standard input. A parent process holds the other end
	// of the pipe, so its nodes stop however it dies.
	untilInputEnds bool
	// partition lets that parent partition the node. It is nil unless untilInputEnds is set.
	partition *partitionNetwork
}

// register adds the flags to cmd, and returns the names of those that the environment and the
// config file may also set.
func (c *runConfig) register(cmd *cobra.Command) (settings []string) {
	// Let each request's own timeout bound the wait for a leader.
	c.node.LeaderWait = web.MaxTimeout
	flags := pflag.NewFlagSet("settings", pflag.ContinueOnError)
	flags.SortFlags = false
	flags.BoolVar(&c.node.Dev, "dev", false, "run a single node for development, without a peer port; its data is in memory unless --data is set")
	flags.BoolVar(&c.node.Mirror, "mirror", false, "run a mirror of the cluster at --join: it serves the whole API, but has no vote, data directory or peer port")
	flags.StringVar(&c.node.ID, "id", "", "unique `name` of this node, as listed in --peers")
	flags.StringVar(&c.node.Dir, "data", "", "data `directory`; only one node can use it at a time")
	c.storage, c.page = "bolt", pageRead
	flags.Var(cli.Choice(&c.storage, "bolt|wal", "bolt", "wal"), "storage",
		"log storage: a bbolt file with a journal, or raft-wal's segment files; fixed when the data directory is created")
	flags.Var((*cli.PeerList)(&c.node.Peers), "peers", "initial members and their peer addresses, the same on every node")
	flags.BoolVar(&c.node.NoBootstrap, "no-bootstrap", false, "never create a new cluster from empty data directories; set it after the cluster's first start")
	flags.StringSliceVar(&c.node.Join, "join", nil, "peer `address`es of a running cluster to join; use instead of --peers")
	flags.StringVar(&c.node.JoinToken, "join-token", "", "shared `secret` that lets nodes join, the same on every node; prefer GSTATE_JOIN_TOKEN")
	flags.StringVar(&c.node.MirrorToken, "mirror-token", "", "shared `secret` that lets mirrors connect but not join; prefer GSTATE_MIRROR_TOKEN")
	flags.StringVar(&c.node.Advertise, "advertise", "", "`address` at which peers reach this node (default: its address in --peers)")
	flags.BoolVar(&c.node.Nonvoter, "nonvoter", false, "with --join, remain a non-voter")
	flags.DurationVar(&c.node.ReplaceAfter, "replace-after", cluster.DefaultReplaceAfter,
		"how long a voter may be unreachable before a non-voter replaces it")
	flags.StringVar(&c.node.Listen, "listen", "", "`address` to listen on for peers (default: --advertise)")
	flags.StringVar(&c.http, "http", cli.DefaultAddress, "`address` to serve HTTP on")
	flags.Var(cli.Choice(&c.page, "mode", pageRead, pageWrite, pageOff), "page", "mode of the web UI at /: read, write or off")
	flags.StringSliceVar(&c.origins, "cors-origin", nil, "`origin`s whose pages may use the HTTP API from a browser, such as https://app.example.com (default: none)")
	flags.StringVar(&c.couch, "couch", "", "`address` to serve the CouchDB API on, such as 127.0.0.1:5984 (default: disabled)")
	c.security.register(flags)
	flags.StringVar(&c.node.Cluster, "cluster", cluster.DefaultCluster, "`name` of the cluster, the same on every node")
	flags.DurationVar(&c.node.HeartbeatTimeout, "heartbeat", cluster.DefaultHeartbeatTimeout,
		"time without contact from the leader before a follower starts an election")
	flags.DurationVar(&c.node.ElectionTimeout, "election", 0,
		"how long a candidate waits for votes (default: the greater of 1s and --heartbeat)")
	flags.Uint64Var(&c.node.SnapshotEntries, "snapshot-entries", cluster.DefaultSnapshotEntries,
		"take a snapshot after this many log entries")
	flags.Uint64Var(&c.node.SnapshotBytes, "snapshot-bytes", cluster.DefaultSnapshotBytes,
		"take a snapshot when the log entries reach this `size`")
	flags.DurationVar(&c.node.SnapshotAge, "snapshot-age", cluster.DefaultSnapshotAge,
		"take a snapshot when log entries have waited this long for one")
	flags.Uint64Var(&c.node.TrailingLogs, "trailing-logs", cluster.DefaultTrailingLogs,
		"log entries to retain after a snapshot, for followers that are behind")
	flags.DurationVar(&c.node.HistoryAge, "history-age", cluster.DefaultHistoryAge,
		"how long to retain changes, for resumed watches and reads of earlier revisions")
	flags.Uint64Var(&c.node.HistoryBytes, "history-bytes", cluster.DefaultHistoryBytes,
		"`size` of the retained changes; a reaction that is behind can hold up to four times as much")
	flags.BoolVar(&c.node.NoHistory, "no-history", false, "keep only recent changes in memory, and delete the stored history")
	flags.Uint64Var(&c.node.DiskLow, "disk-low", cluster.DefaultDiskLow, "log a warning and drop history when free disk space falls below this `size`")
	flags.Uint64Var(&c.node.DiskFull, "disk-full", cluster.DefaultDiskFull, "accept only removals and coordination below this `size` of free disk space, and nothing below half of it")
	flags.Uint64Var(&c.node.MemoryBudget, "memory-budget", 0,
		"`size` of the memory that the node may use, such as 512MiB; the state may take a quarter (default: the least of the cgroup limit, GOMEMLIMIT, RLIMIT_DATA and RAM)")
	c.backups.register(flags, &c.node.Backups)
	flags.StringVar(&c.logLevel, "log-level", "info",
		"minimum log `level`: trace, debug, info, warn, error or off")
	flags.BoolVar(&c.logJSON, "log-json", false, "log in JSON, one object per line")
	flags.VisitAll(func(flag *pflag.Flag) { settings = append(settings, flag.Name) })
	cmd.Flags().AddFlagSet(flags)
	cmd.Flags().StringVar(&c.file, "config", "", "config `file`: JSON or YAML whose keys are the names of these flags")
	cmd.Flags().BoolVar(&c.untilInputEnds, "until-input-ends", false, "shut down when standard input is closed")
	slices.Sort(settings)
	return settings
}

// fill sets the remaining flags from the environment and the config file, and validates them. Its
// error is a usage error, unless it is from checkListenAddresses.
func (c *runConfig) fill(cmd *cobra.Command, settings []string) error {
	if err := cli.FillFlags(cmd, []string{"config"}, cli.FromEnvironment()); err != nil {
		return err
	}
	sources := []cli.Source{cli.FromEnvironment()}
	var file cli.Source
	if c.file != "" {
		var err error
		if file, err = cli.FromFile(c.file, settings); err != nil {
			return cli.Usagef(cmd, "%w", err)
		}
		sources = append(sources, file)
	}
	if err := cli.FillFlags(cmd, settings, sources...); err != nil {
		return err
	}
	if c.storage == "wal" {
		c.node.Storage = wal.Storage
	}
	// The container image sets these two for members, and also runs mirrors.
	for name, value := range map[string]*string{"data": &c.node.Dir, "listen": &c.node.Listen} {
		if c.node.Mirror && cli.IsFromEnvironment(cmd, name) {
			*value = ""
		}
	}
	for _, origin := range c.origins {
		if err := web.CheckOrigin(origin); err != nil {
			return cli.Usagef(cmd, "--cors-origin: %w", err)
		}
	}
	if err := c.defaultHosts(); err != nil {
		return cli.Usagef(cmd, "%w", err)
	}
	c.joinUnlessListed()
	if cmd.Name() == "run" && !c.node.Mirror { // the others may lack the credentials, and do not need them
		if err := c.backups.open(cmd, &c.node.Backups); err != nil {
			return err
		}
	}
	if err := c.check(cmd); err != nil {
		return err
	}
	c.warnOfIneffectiveSettings(cmd, file.Empty)
	return checkListenAddresses(cmd)
}

// memberSetting matches the names of the settings that a mirror accepts, but does not use.
var memberSetting = regexp.MustCompile(`^(snapshot-|disk-|history-|trailing-logs|replace-after|backup-|restore-from)`)

// unexpanded matches what a shell would have expanded: a leading ~, ${NAME}, $(NAME) or $NAME.
var unexpanded = regexp.MustCompile(`^~[\w-]*(/|$)|\$([{(]\w|[A-Z_]{2})`)

// warnOfIneffectiveSettings logs the settings that do not do what they say. They are no errors,
// because nodes with different roles may share a config file.
func (c *runConfig) warnOfIneffectiveSettings(cmd *cobra.Command, empty []string) {
	logger := c.logger(cmd.ErrOrStderr())
	for _, label := range empty {
		logger.Warn(label + " has no value; if it is meant to be null or to begin with #, quote it")
	}
	isZero := func(text string) bool { return text == "0" || text == "0s" || text == "" }
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		switch origin := cli.Origin(cmd, flag.Name); {
		case unexpanded.MatchString(flag.Value.String()): // the value may be a secret, so it is not logged
			logger.Warn(origin + " is used literally: ~ and variables such as ${HOME} are not expanded")
		case c.node.Mirror && memberSetting.MatchString(flag.Name):
			logger.Warn(origin + " has no effect on a mirror")
		case flag.Name == "backup-identity" && c.backups.mismatched:
			logger.Warn(origin + " matches no --backup-recipient, so it cannot decrypt new backups")
		case flag.Name == "backup-identity" && c.backups.from == "":
			logger.Warn(origin + " has no effect without --restore-from")
		case flag.Name != "backup-identity" && strings.HasPrefix(flag.Name, "backup-") && c.backups.to == "":
			logger.Warn(origin + " has no effect without --backup-to: no backups are taken")
		case c.node.NoHistory && strings.HasPrefix(flag.Name, "history-"):
			logger.Warn(origin + " has no effect with --no-history")
		case flag.Name == "nonvoter" && c.node.Nonvoter && len(c.node.Join) == 0:
			logger.Warn(origin + " has no effect on an initial member: use 'members demote'")
		case (flag.Value.Type() == "uint64" || flag.Value.Type() == "duration") && isZero(flag.Value.String()) && !isZero(flag.DefValue):
			logger.Warn(origin + " is 0, which turns nothing off: it selects the default")
		}
	})
}

// checkListenAddresses names the source of a malformed address, which a listener cannot do. Its
// error has the exit status of any other failure to listen, not that of a usage error.
func checkListenAddresses(cmd *cobra.Command) error {
	for _, name := range []string{"http", "couch", "listen"} {
		address := cmd.Flag(name).Value.String()
		_, _, err := net.SplitHostPort(address)
		if strings.Contains(address, "://") {
			err = fmt.Errorf("address %s is a URL", address)
		}
		if address != "" && err != nil {
			return fmt.Errorf("%s: %w: want host:port or a port, such as 127.0.0.1:8001, [::1]:8001 or 8001", cli.Origin(cmd, name), err)
		}
	}
	return nil
}

// defaultHosts completes addresses such as :7001 with the loopback host, where that is the only
// possible meaning. Other listen addresses without a host mean all interfaces. It fails if a
// member's address has no host although another member is remote and could not dial loopback.
func (c *runConfig) defaultHosts() error {
	complete := func(address *string) bool {
		text := cli.WithColon(*address)
		if !strings.HasPrefix(text, ":") {
			return false
		}
		*address = "127.0.0.1" + text
		return true
	}
	if c.node.Dev && c.security == (securityFlags{}) {
		complete(&c.http)
		complete(&c.couch)
	}
	var hostless, remote string
	for i := range c.node.Join {
		if complete(&c.node.Join[i]); !isLoopback(c.node.Join[i]) {
			remote = c.node.Join[i]
		}
	}
	member := func(label string, address *string) {
		if given := *address; complete(address) {
			hostless = label + given
		} else if given != "" && !isLoopback(given) {
			remote = given
		}
	}
	member("--advertise ", &c.node.Advertise)
	for i, peer := range c.node.Peers {
		member("--peers "+peer.ID+"=", &c.node.Peers[i].Address)
	}
	if hostless != "" && remote != "" {
		return fmt.Errorf("%s has no host, and the member at %s cannot dial loopback: write host:port", hostless, remote)
	}
	return nil
}

// joinUnlessListed makes a node that is not in --peers join through them, so that all nodes can
// share their settings, as the pods of a StatefulSet must. The node needs the token and an address
// of its own, which a member with a mistyped ID does not have.
func (c *runConfig) joinUnlessListed() {
	node := &c.node
	listed := slices.ContainsFunc(node.Peers, func(p cluster.Peer) bool { return p.ID == node.ID || p.Address == node.Advertise })
	if listed || len(node.Join) > 0 || node.Advertise == "" || node.JoinToken == "" || node.Dev || node.Mirror {
		return
	}
	for _, peer := range node.Peers {
		node.Join = append(node.Join, peer.Address)
	}
	node.Peers = nil
}

// isLoopback reports whether the host of address is localhost or a loopback IP address.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// check reports missing or conflicting settings by their flag names. cluster.Config.Validate checks
// the rest, and uses field names.
func (c *runConfig) check(cmd *cobra.Command) error {
	switch {
	case hclog.LevelFromString(c.logLevel) == hclog.NoLevel:
		return cli.Usagef(cmd, "--log-level %s: want trace, debug, info, warn, error or off", c.logLevel)
	// The library takes 0 for the default, but an operator who writes 0 wants no history.
	case c.node.HistoryAge <= 0:
		return cli.Usagef(cmd, "%s: want a positive duration; use --no-history to store none", cli.Origin(cmd, "history-age"))
	case c.node.HistoryBytes < cluster.MinHistoryBytes:
		return cli.Usagef(cmd, "%s: want %dKiB or more; use --no-history to store none", cli.Origin(cmd, "history-bytes"), cluster.MinHistoryBytes>>10)
	case c.node.Mirror:
		if err := c.checkMirror(cmd); err != nil {
			return err
		}
	case c.node.Dev:
		if err := c.checkDev(cmd); err != nil {
			return err
		}
	case c.node.ID == "":
		return cli.Usagef(cmd, "--id is required: give this node a name, such as --id a")
	case c.node.Dir == "":
		return cli.Usagef(cmd, "--data is required: give this node its own data directory")
	case len(c.node.Join) > 0 && c.node.Advertise == "":
		return cli.Usagef(cmd, "--advertise is required with --join: set the address at which peers reach this node")
	case len(c.node.Join) > 0 && c.node.JoinToken == "":
		return cli.Usagef(cmd, "--join needs the cluster's token: set GSTATE_JOIN_TOKEN")
	case len(c.node.Join) > 0:
	case len(c.node.Peers) == 0:
		return cli.Usagef(cmd, "--peers or --join is required: list all initial members, such as --peers %s=127.0.0.1:7001", c.node.ID)
	case !slices.ContainsFunc(c.node.Peers, func(p cluster.Peer) bool { return p.ID == c.node.ID }):
		return cli.Usagef(cmd, "--id %s is not listed in --peers %s: correct one of them, or join with a new --advertise address and GSTATE_JOIN_TOKEN", c.node.ID, (*cli.PeerList)(&c.node.Peers))
	}
	node := c.node
	if c.security.certs != "" {
		node.Network = transport.TLS{} // the files are loaded later, but a mirror needs no token with TLS
	}
	if err := errors.Join(c.security.check(), node.Validate()); err != nil {
		return cli.Usagef(cmd, "%w", err)
	}
	return nil
}

// checkDev reports a setting that contradicts --dev.
func (c *runConfig) checkDev(cmd *cobra.Command) error {
	if cmd.Name() != "run" {
		return cli.Usagef(cmd, "--dev applies only to run")
	}
	for _, flag := range []struct {
		name string
		set  bool
	}{
		{"peers", len(c.node.Peers) > 0}, {"join", len(c.node.Join) > 0},
		{"advertise", c.node.Advertise != ""}, {"listen", c.node.Listen != ""}, {"nonvoter", c.node.Nonvoter},
	} {
		if flag.set {
			return cli.Usagef(cmd, "--%s conflicts with --dev, which runs a single node without a peer port: "+
				"remove one of them from the command line, the environment or the config file", flag.name)
		}
	}
	if c.node.Storage != nil && c.node.Dir == "" {
		return cli.Usagef(cmd, "--storage needs --data: without it, --dev keeps the log in memory")
	}
	return nil
}

// checkMirror reports a setting that contradicts --mirror, or that a mirror lacks.
func (c *runConfig) checkMirror(cmd *cobra.Command) error {
	if cmd.Name() != "run" {
		return cli.Usagef(cmd, "--mirror applies only to run")
	}
	for _, flag := range []struct {
		name, reason string
		set          bool
	}{
		{"dev", "follows a running cluster", c.node.Dev},
		{"peers", "finds the members through --join", len(c.node.Peers) > 0},
		{"data", "stores nothing", c.node.Dir != ""},
		{"storage", "stores nothing", c.node.Storage != nil},
		{"advertise", "has no peer port", c.node.Advertise != ""},
		{"listen", "has no peer port", c.node.Listen != ""},
		{"nonvoter", "is not a member", c.node.Nonvoter},
	} {
		if flag.set {
			return cli.Usagef(cmd, "%s conflicts with --mirror, because a mirror %s: remove one of them", cli.Origin(cmd, flag.name), flag.reason)
		}
	}
	switch {
	case len(c.node.Join) == 0:
		return cli.Usagef(cmd, "--join is required with --mirror: list the peer addresses of members, such as --join 127.0.0.1:7001")
	case c.security.certs == "" && c.node.MirrorToken == "" && c.node.JoinToken == "":
		return cli.Usagef(cmd, "--mirror needs credentials: set GSTATE_MIRROR_TOKEN as on the members, or set --certs if they use TLS")
	}
	return nil
}

// logTime is the timestamp format of the log. Unlike time.RFC3339Nano it keeps trailing zeros, so
// that the lines align.
const logTime = "2006-01-02T15:04:05.000000Z07:00"

func (c *runConfig) logger(out io.Writer) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name:       "node",
		Level:      hclog.LevelFromString(c.logLevel),
		JSONFormat: c.logJSON,
		Output:     out,
		TimeFormat: logTime,
	})
}

// settingsExample is a config file for one of three nodes on one machine. It omits the ID, so that
// nodes on separate machines can share such a file.
const settingsExample = `  {
    "peers": {"a": "127.0.0.1:7001", "b": "127.0.0.1:7002",
              "c": "127.0.0.1:7003"},
    "data": "./data",
    "http": "127.0.0.1:8003",
    "snapshot-age": "30m"
  }`
