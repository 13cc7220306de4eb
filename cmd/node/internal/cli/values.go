package cli

import (
	"os"
	"strings"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster/service/full"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/nodeflags"
)

// AcceptTypedForms is nodeflags.AcceptTypedForms. It also makes a flag whose usage has the placeholder `path`
// accept the escapes with which paths are printed.
func AcceptTypedForms(flags *pflag.FlagSet) {
	nodeflags.AcceptTypedForms(flags)
	flags.VisitAll(func(flag *pflag.Flag) {
		if placeholder, _ := pflag.UnquoteUsage(flag); placeholder == "path" && flag.Value.Type() != "stringSlice" {
			nodeflags.Translate(flag, func(text string) (string, error) { return term.QuoteEscapedKeys(text), nil })
		}
	})
}

// Extensions has every optional part of a node's configuration.
func Extensions() nodeflags.Extensions { return nodeflags.Extensions(full.Extensions()) }

// IsStore reports whether location is a URL or a directory, rather than a file.
func IsStore(location string) bool {
	info, err := os.Stat(location)
	return strings.Contains(location, "://") || err == nil && info.IsDir()
}
