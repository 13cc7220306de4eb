package service

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/heaplimit"
	"example.com/gstate/internal/nodeflags"
)

// Extensions supplies the parts of a configuration that need large modules. Package cluster/service/full has
// all of them. A nil field makes [ConfigFromEnv] refuse the variables that need it.
type Extensions struct {
	// WAL is the storage for GSTATE_STORAGE=wal.
	WAL *cluster.Storage
	// OpenS3 opens a backup store whose location is an s3:// URL.
	OpenS3 func(url string) (backup.Store, error)
	// LoadKeys returns the cipher for GSTATE_BACKUP_RECIPIENT and GSTATE_BACKUP_IDENTITY. Both may be empty.
	LoadKeys func(recipients []string, identityFile string) (backup.Cipher, error)
}

// serverOnly lists the flags of gstate run that configure its own HTTP API. A service decides those in code.
var serverOnly = []string{"config", "policy", "insecure-anonymous", "page", "cors-origin", "couch"}

// ConfigFromEnv returns the configuration of a node from the GSTATE_* environment variables of gstate run,
// which docs/cli.md lists. It does not block or contact other nodes.
//
// A member needs GSTATE_ID, GSTATE_DATA, and one of GSTATE_PEERS, GSTATE_JOIN and GSTATE_DISCOVER. One that is not in
// GSTATE_PEERS joins through them, if it has GSTATE_ADVERTISE and GSTATE_JOIN_TOKEN. GSTATE_MIRROR=true selects a
// mirror, and GSTATE_DEV=true a single node in memory. The certificates in GSTATE_CERTS are reloaded when
// they change. Backups in S3, encrypted backups and GSTATE_STORAGE=wal need the matching extension.
//
// The node logs to [slog.Default], whose handler decides the level and the format. ConfigFromEnv logs a
// warning there for each variable that has no effect, such as GSTATE_POLICY. HeapLimit follows from the memory
// that the process may use.
//
// The error matches [cluster.ErrInvalid], and names the variable that is wrong or missing.
func ConfigFromEnv(extensions ...Extensions) (cluster.Config, error) {
	var node nodeflags.Node
	flags := pflag.NewFlagSet("environment", pflag.ContinueOnError)
	node.Register(flags)
	nodeflags.AcceptTypedForms(flags)
	var names []string
	flags.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	err := nodeflags.Fill(flags, names, nodeflags.FromEnvironment())
	if err == nil {
		err = cmp.Or(nodeflags.CheckListenAddresses(flags, "listen"), node.Complete(merge(extensions), true))
	}
	if err != nil {
		return cluster.Config{}, &variableError{err, flags}
	}
	logger := cluster.Slog(slog.Default())
	if err := node.Connect(logger); err != nil {
		return cluster.Config{}, &variableError{fmt.Errorf("--certs: %w", err), flags}
	}
	node.Warn(func(text string) { logger.Warn(inVariables(text, flags)) })
	for _, flag := range serverOnly {
		if name := nodeflags.EnvironmentName(flag); os.Getenv(name) != "" {
			logger.Warn("environment variable " + name + " has no effect: it applies only to gstate run")
		}
	}
	node.Config.HeapLimit = heaplimit.Live(max(cluster.ProcessMemoryLimit(), cluster.MinMemoryBudget))
	return node.Config, nil
}

// merge returns the last of each extension.
func merge(all []Extensions) (merged nodeflags.Extensions) {
	for _, e := range all {
		merged.WAL = cmp.Or(e.WAL, merged.WAL)
		if e.OpenS3 != nil {
			merged.OpenS3 = e.OpenS3
		}
		if e.LoadKeys != nil {
			merged.LoadKeys = e.LoadKeys
		}
	}
	return merged
}

// variableError is an error about flags, whose text names their environment variables instead.
type variableError struct {
	cause error
	flags *pflag.FlagSet
}

func (e *variableError) Error() string   { return inVariables(e.cause.Error(), e.flags) }
func (e *variableError) Unwrap() []error { return []error{cluster.ErrInvalid, e.cause} }

// mention matches a flag, or a field of cluster.Config as its Validate names them.
var mention = regexp.MustCompile(`--[a-z-]*[a-z]|\b[A-Z][a-z]+(?:[A-Z][a-z]+)+\b|\bfield [A-Z][a-z]+\b|\bpeers? "`)

// irregularFields has the flags of the fields whose names do not spell them.
var irregularFields = map[string]string{"HeartbeatTimeout": "heartbeat", "ElectionTimeout": "election", "Dir": "data"}

var wordStart = regexp.MustCompile(`\B[A-Z]`)

// inVariables replaces the flags and fields that text mentions by their environment variables.
func inVariables(text string, flags *pflag.FlagSet) string {
	return mention.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasSuffix(found, `"`) {
			return nodeflags.EnvironmentName("peers") + ": " + found
		}
		name := strings.TrimPrefix(strings.TrimPrefix(found, "--"), "field ")
		name = cmp.Or(irregularFields[name], strings.ToLower(wordStart.ReplaceAllString(name, "-$0")))
		if flags.Lookup(name) == nil {
			return found
		}
		return nodeflags.EnvironmentName(name)
	})
}
