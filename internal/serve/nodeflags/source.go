package nodeflags

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// EnvironmentPrefix begins the name of every environment variable that sets a flag.
const EnvironmentPrefix = "GSTATE_"

// Source supplies values for flags that are not on the command line.
type Source struct {
	// Label describes a flag's origin for errors, as in "environment variable GSTATE_ID".
	Label func(flag string) string
	// Lookup returns a flag's value in command-line syntax, and whether it is set.
	Lookup func(flag *pflag.Flag) (string, bool, error)
	// IsEmpty reports whether the source mentions a flag, but gives it no value.
	IsEmpty func(flag string) bool
	// Empty has the label of each entry without a value, which may be a mistake: in YAML, a value
	// that begins with # is a comment, and ~ and null are no strings.
	Empty []string
}

// Fill sets each named flag that is not on the command line from the first source that has it.
// Values are parsed like command-line values, and an error names the source. It is an error if a source
// mentions a flag without a value, no other source has one, and doing without it would expose data.
func Fill(flags *pflag.FlagSet, names []string, sources ...Source) error {
	for _, name := range names {
		for _, from := range sources {
			// A malformed entry is an error even if another source overrides it.
			text, ok, err := from.Lookup(flags.Lookup(name))
			if ok && err == nil && !flags.Changed(name) {
				err = flags.Set(name, text)
				_ = flags.SetAnnotation(name, originKey, []string{from.Label(name)}) // the flag exists
				if err != nil && isFromEnvironment(flags, name) {
					err = invalidValue(text, err)
				}
			}
			if err != nil {
				return fmt.Errorf("%s: %w", from.Label(name), err)
			}
		}
	}
	for _, name := range names {
		for _, from := range sources {
			if !flags.Changed(name) && from.IsEmpty(name) && exposesData(flags, name) {
				return fmt.Errorf("%s has no value: give one, or remove the setting to do without it", from.Label(name))
			}
		}
	}
	return nil
}

// invalidValue rewords an error of pflag, which names a flag.
func invalidValue(text string, err error) error {
	return fmt.Errorf("invalid value %q: %w", text, cmp.Or(errors.Unwrap(err), err))
}

// exposesData reports whether doing without the named flag would expose data or a token, although the other flags
// do not ask for that.
func exposesData(flags *pflag.FlagSet, name string) bool {
	on := func(name string) bool {
		return flags.Changed(name) && !slices.Contains([]string{"", "false"}, flags.Lookup(name).Value.String())
	}
	openDev := on("dev") && !on("certs") && !on("policy")
	switch name {
	case "backup-recipient":
		return on("backup-to") && !on("mirror")
	case "policy":
		return !openDev && !on("insecure-anonymous")
	case "certs":
		if isClient := flags.Lookup("token-file") != nil; isClient {
			return on("token-file") || os.Getenv(EnvironmentName("token")) != ""
		}
		return !openDev && !on("insecure-plaintext")
	}
	return false
}

// originKey is the flag annotation in which Fill records a value's source.
const originKey = "gstate_origin"

// Origin describes where the named flag got its value, for an error: the flag itself, an
// environment variable, or a line of the config file.
func Origin(flags *pflag.FlagSet, name string) string {
	if origin := flags.Lookup(name).Annotations[originKey]; origin != nil {
		return origin[0]
	}
	return "--" + name
}

// isFromEnvironment reports whether the named flag got its value from an environment variable.
func isFromEnvironment(flags *pflag.FlagSet, name string) bool {
	return Origin(flags, name) == FromEnvironment().Label(name)
}

// EnvironmentName returns a flag's variable name, such as GSTATE_SNAPSHOT_AGE for --snapshot-age.
func EnvironmentName(flag string) string {
	return EnvironmentPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// FromEnvironment returns the source for environment variables. An empty variable counts as unset,
// because that is how service managers and Compose files unset one. See Fill for the exception.
func FromEnvironment() Source {
	return Source{
		Label: func(flag string) string { return "environment variable " + EnvironmentName(flag) },
		Lookup: func(flag *pflag.Flag) (string, bool, error) {
			text := os.Getenv(EnvironmentName(flag.Name))
			return text, text != "", nil
		},
		IsEmpty: func(flag string) bool {
			text, set := os.LookupEnv(EnvironmentName(flag))
			return set && text == ""
		},
	}
}
