package cli

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// EnvironmentPrefix begins the name of every environment variable that this
// program reads.
const EnvironmentPrefix = "GSTATE_"

// Source supplies values for flags that are not on the command line.
type Source struct {
	// label describes a flag's origin for errors, as in "environment variable GSTATE_ID".
	label func(flag string) string
	// lookup returns a flag's value in command-line syntax, and whether it is set.
	lookup func(flag *pflag.Flag) (string, bool, error)
	// Empty has the label of each entry without a value, which may be a mistake: in YAML, a value
	// that begins with # is a comment, and ~ and null are no strings.
	Empty []string
}

// FillFlags sets each named flag that is not on the command line from the first source that has it.
// Values are parsed like command-line values, and an error names the source.
func FillFlags(cmd *cobra.Command, names []string, sources ...Source) error {
	for _, name := range names {
		for _, from := range sources {
			// A malformed entry is an error even if another source overrides it.
			text, ok, err := from.lookup(cmd.Flags().Lookup(name))
			if ok && err == nil && !cmd.Flags().Changed(name) {
				err = cmd.Flags().Set(name, text)
				_ = cmd.Flags().SetAnnotation(name, originKey, []string{from.label(name)}) // the flag exists
			}
			if err != nil {
				return Usagef(cmd, "%s: %w", from.label(name), err)
			}
		}
	}
	return nil
}

// originKey is the flag annotation in which FillFlags records a value's source.
const originKey = "gstate_origin"

// Origin describes where the named flag got its value, for an error: the flag itself, an
// environment variable, or a line of the config file.
func Origin(cmd *cobra.Command, name string) string {
	if origin := cmd.Flags().Lookup(name).Annotations[originKey]; origin != nil {
		return origin[0]
	}
	return "--" + name
}

// IsFromEnvironment reports whether the named flag got its value from an environment variable.
func IsFromEnvironment(cmd *cobra.Command, name string) bool {
	return Origin(cmd, name) == FromEnvironment().label(name)
}

// environmentName returns a flag's variable name, such as GSTATE_SNAPSHOT_AGE for --snapshot-age.
func environmentName(flag string) string {
	return EnvironmentPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// FromEnvironment returns the source for environment variables. An empty variable counts as unset,
// because that is how service managers and Compose files unset one.
func FromEnvironment() Source {
	return Source{
		label: func(flag string) string { return "environment variable " + environmentName(flag) },
		lookup: func(flag *pflag.Flag) (string, bool, error) {
			text := os.Getenv(environmentName(flag.Name))
			return text, text != "", nil
		},
	}
}

// WithoutPath unwraps an *os.PathError, for messages that already name the path.
func WithoutPath(err error) error {
	if wrapped, ok := errors.AsType[*os.PathError](err); ok {
		return wrapped.Err
	}
	return err
}
