package service

import (
	"cmp"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/internal/logqueue"
	"example.com/gstate/internal/serve/heaplimit"
	"example.com/gstate/internal/serve/nodeflags"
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

// ConfigFromEnv returns the configuration of a node from the GSTATE_* environment variables of gstate run,
// which docs/cli.md lists. It does not block or contact other nodes.
//
// A member needs GSTATE_ID, GSTATE_DATA, and one of GSTATE_PEERS, GSTATE_JOIN and GSTATE_DISCOVER. One that is not in
// GSTATE_PEERS joins through them, if it has GSTATE_ADVERTISE and GSTATE_JOIN_TOKEN. GSTATE_MIRROR=true selects a
// mirror, and GSTATE_DEV=true a single node in memory. The certificates in GSTATE_CERTS are reloaded when
// they change. Backups in S3, encrypted backups and GSTATE_STORAGE=wal need the matching extension.
//
// The node logs to [slog.Default], whose handler decides the level and the format. ConfigFromEnv logs a
// warning there for each variable that has no effect, such as GSTATE_POLICY or a misspelled one. HeapLimit follows
// from the memory that the process may use, and is at most seven eighths of GOMEMLIMIT.
//
// The error matches [cluster.ErrInvalid], and names the variable that is wrong or missing. Misspelled names and values
// with quotes are logged in that case too.
func ConfigFromEnv(extensions ...Extensions) (cluster.Config, error) {
	node := nodeflags.Node{OnlyEnvironment: true}
	flags := pflag.NewFlagSet("environment", pflag.ContinueOnError)
	node.Register(flags)
	nodeflags.AcceptTypedForms(flags)
	var names []string
	flags.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	err := nodeflags.Fill(flags, names, nodeflags.FromEnvironment())
	if err == nil {
		err = cmp.Or(nodeflags.CheckListenAddresses(flags, "listen"), node.Complete(merge(extensions), true))
	}
	logger := logqueue.Wrap(cluster.Slog(slog.Default())) // a handshake can log a failed reload of the certificate
	defer logger.Flush()
	if err == nil {
		if err = node.Connect(logger); err != nil {
			err = fmt.Errorf("%s: %w", nodeflags.EnvironmentName("certs"), err)
		}
	}
	warn := func(text string) { logger.Warn(text) }
	if err != nil {
		node.WarnAfterError(warn)
		return cluster.Config{}, invalidError{err}
	}
	node.Warn(warn)
	node.Config.HeapLimit = heaplimit.LiveWithin(max(memory.HardLimit(), cluster.MinMemoryBudget))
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

// invalidError makes an error match cluster.ErrInvalid, without changing its text.
type invalidError struct{ error }

func (e invalidError) Unwrap() []error { return []error{cluster.ErrInvalid, e.error} }
