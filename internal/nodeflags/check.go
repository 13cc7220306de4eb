package nodeflags

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/transport"
)

// check reports missing or conflicting settings by their flag names. cluster.Config.Validate checks
// the rest, and uses field names.
func (c *Node) check() error {
	switch {
	// The library takes 0 for the default, but an operator who writes 0 wants no history.
	case c.Config.HistoryAge <= 0:
		return fmt.Errorf("%s: want a positive duration; use --no-history to store none", Origin(c.flags, "history-age"))
	case c.Config.HistoryBytes < cluster.MinHistoryBytes:
		return fmt.Errorf("%s: want %dKiB or more; use --no-history to store none", Origin(c.flags, "history-bytes"), cluster.MinHistoryBytes>>10)
	case c.Config.Mirror:
		if err := c.checkMirror(); err != nil {
			return err
		}
	case c.Config.Dev:
		if err := c.checkDev(); err != nil {
			return err
		}
	case c.Config.ID == "":
		return errors.New("--id is required: give this node a name, such as --id a")
	case c.Config.Dir == "":
		return errors.New("--data is required: give this node its own data directory")
	case c.joins() && c.Config.Advertise == "":
		return errors.New("--advertise is required with --join: set the address at which peers reach this node")
	case c.joins() && c.Config.JoinToken == "":
		return errors.New("--join needs the cluster's token: set GSTATE_JOIN_TOKEN")
	case c.joins():
	case len(c.Config.Peers) == 0:
		return fmt.Errorf("--peers or --join is required: list all initial members, such as --peers %s=127.0.0.1:7001", c.Config.ID)
	case !slices.ContainsFunc(c.Config.Peers, func(p cluster.Peer) bool { return p.ID == c.Config.ID }):
		return fmt.Errorf("--id %s is not listed in --peers %s: correct one of them, or join with a new --advertise address and GSTATE_JOIN_TOKEN", c.Config.ID, (*PeerList)(&c.Config.Peers))
	}
	node := c.Config
	if c.Certs != "" {
		node.Network = transport.TLS{} // the files are loaded later, but a mirror needs no token with TLS
	}
	if c.Certs != "" && c.Plaintext {
		return errors.New("--insecure-plaintext conflicts with --certs: remove one of them")
	}
	return node.Validate()
}

// checkDev reports a setting that contradicts --dev.
func (c *Node) checkDev() error {
	for _, flag := range []struct {
		name string
		set  bool
	}{
		{"peers", len(c.Config.Peers) > 0}, {"join", len(c.Config.Join) > 0}, {"discover", c.discover != ""},
		{"advertise", c.Config.Advertise != ""}, {"listen", c.Config.Listen != ""}, {"nonvoter", c.Config.Nonvoter},
	} {
		if flag.set {
			return fmt.Errorf("--%s conflicts with --dev, which runs a single node without a peer port: "+
				"remove one of them from the command line, the environment or the config file", flag.name)
		}
	}
	if c.Config.Storage != nil && c.Config.Dir == "" {
		return errors.New("--storage needs --data: without it, --dev keeps the log in memory")
	}
	return nil
}

// checkMirror reports a setting that contradicts --mirror, or that a mirror lacks.
func (c *Node) checkMirror() error {
	for _, flag := range []struct {
		name, reason string
		set          bool
	}{
		{"dev", "follows a running cluster", c.Config.Dev},
		{"peers", "finds the members through --join", len(c.Config.Peers) > 0},
		{"data", "stores nothing", c.Config.Dir != ""},
		{"storage", "stores nothing", c.Config.Storage != nil},
		{"advertise", "has no peer port", c.Config.Advertise != ""},
		{"listen", "has no peer port", c.Config.Listen != ""},
		{"nonvoter", "is not a member", c.Config.Nonvoter},
	} {
		if flag.set {
			return fmt.Errorf("%s conflicts with --mirror, because a mirror %s: remove one of them", Origin(c.flags, flag.name), flag.reason)
		}
	}
	switch {
	case !c.joins():
		return errors.New("--join is required with --mirror: list the peer addresses of members, such as --join 127.0.0.1:7001")
	case c.Certs == "" && c.Config.MirrorToken == "" && c.Config.JoinToken == "":
		return errors.New("--mirror needs credentials: set GSTATE_MIRROR_TOKEN as on the members, or set --certs if they use TLS")
	}
	return nil
}

// memberSetting matches the names of the settings that a mirror accepts, but does not use.
var memberSetting = regexp.MustCompile(`^(snapshot-|disk-|history-|trailing-logs|replace-after|backup-|restore-from)`)

// unexpanded matches what a shell would have expanded: a leading ~, ${NAME}, $(NAME) or $NAME.
var unexpanded = regexp.MustCompile(`^~[\w-]*(/|$)|\$([{(]\w|[A-Z_]{2})`)

// Warn reports the settings that do not do what they say. They are no errors,
// because nodes with different roles may share a config file.
func (c *Node) Warn(warn func(text string)) {
	isZero := func(text string) bool { return text == "0" || text == "0s" || text == "" }
	c.flags.VisitAll(func(flag *pflag.Flag) {
		switch origin := Origin(c.flags, flag.Name); {
		case !flag.Changed && IsProtective(flag.Name) && FromEnvironment().IsEmpty(flag.Name):
			warn(FromEnvironment().Label(flag.Name) + " is empty, and counts as unset")
		case !flag.Changed:
		case unexpanded.MatchString(flag.Value.String()): // the value may be a secret, so it is not logged
			warn(origin + " is used literally: ~ and variables such as ${HOME} are not expanded")
		case c.Config.Mirror && memberSetting.MatchString(flag.Name):
			warn(origin + " has no effect on a mirror")
		case flag.Name == "backup-identity" && c.backups.mismatched:
			warn(origin + " matches no --backup-recipient, so it cannot decrypt new backups")
		case flag.Name == "backup-identity" && c.backups.from == "":
			warn(origin + " has no effect without --restore-from")
		case flag.Name != "backup-identity" && strings.HasPrefix(flag.Name, "backup-") && c.backups.to == "":
			warn(origin + " has no effect without --backup-to: no backups are taken")
		case c.Config.NoHistory && strings.HasPrefix(flag.Name, "history-"):
			warn(origin + " has no effect with --no-history")
		case flag.Name == "nonvoter" && c.Config.Nonvoter && !c.joins():
			warn(origin + " has no effect on an initial member: use 'members demote'")
		case (flag.Value.Type() == "uint64" || flag.Value.Type() == "duration") && isZero(flag.Value.String()) && !isZero(flag.DefValue):
			warn(origin + " is 0, which turns nothing off: it selects the default")
		}
	})
}

// CheckListenAddresses names the source of a malformed address, which a listener cannot do.
func CheckListenAddresses(flags *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		address := flags.Lookup(name).Value.String()
		_, _, err := net.SplitHostPort(address)
		if strings.Contains(address, "://") {
			err = fmt.Errorf("address %s is a URL", address)
		}
		if address != "" && err != nil {
			return fmt.Errorf("%s: %w: want host:port or a port, such as 127.0.0.1:8001, [::1]:8001 or 8001", Origin(flags, name), err)
		}
	}
	return nil
}
