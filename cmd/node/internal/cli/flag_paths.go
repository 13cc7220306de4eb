package cli

import (
	"github.com/spf13/pflag"

	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/serve/nodeflags"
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
