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
// from the memory that the process may use.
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
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if reason := whyIgnored(name, flags); reason != "" && value != "" {
			logger.Warn("environment variable " + name + " has no effect: " + reason)
		}
	}
	node.Config.HeapLimit = heaplimit.Live(max(cluster.ProcessMemoryLimit(), cluster.MinMemoryBudget))
	return node.Config, nil
}

// serviceLink matches the variables that Kubernetes sets for each Service, such as gstate-http.
var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|PORT(_.+)?)$`)

// whyIgnored returns why an environment variable has no effect, or "" if it has one or is not meant for the service.
func whyIgnored(variable string, flags *pflag.FlagSet) string {
	name, ours := strings.CutPrefix(variable, nodeflags.EnvironmentPrefix)
	flag := strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if !ours || serviceLink.MatchString(variable) || flags.Lookup(flag) != nil && nodeflags.EnvironmentName(flag) == variable {
		return ""
	}
	switch name {
	case "HTTP", "ADDR", "TOKEN", "TOKEN_FILE", "TIMEOUT", "LOCK_PATH", "LOCK_TOKEN": // for Run and for the CLI
		return ""
	case "CONFIG", "POLICY", "INSECURE_ANONYMOUS", "PAGE", "CORS_ORIGIN", "COUCH":
		return "it applies only to gstate run"
	case "LOG_LEVEL", "LOG_JSON":
		return "the handler of slog.Default decides the level and the format"
	}
	return "gstate has no such variable; check its spelling"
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

// flagPhrases rewords the phrases that suit only a command line.
var flagPhrases = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`invalid argument (".*") for "--[a-z-]+" flag`), "invalid value $1"},
	{regexp.MustCompile(`strconv\.ParseBool: .*`), "want true or false"},
	{regexp.MustCompile(`strconv\.Parse(Int|Uint): .*: invalid syntax`), "want a whole number"},
	{regexp.MustCompile(`(such as --[a-z-]+) `), "$1="},
	{regexp.MustCompile(` from the command line, the environment or the config file`), ""},
}

// inVariables replaces the flags and fields that text mentions by their environment variables.
func inVariables(text string, flags *pflag.FlagSet) string {
	for _, phrase := range flagPhrases {
		text = phrase.pattern.ReplaceAllString(text, phrase.replacement)
	}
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
