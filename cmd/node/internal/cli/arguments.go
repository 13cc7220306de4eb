package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// AllCommands returns command and all its descendants.
func AllCommands(command *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{command}
	for _, sub := range command.Commands() {
		all = append(all, AllCommands(sub)...)
	}
	return all
}

// UnknownCommand returns the usage error for an unknown command, with suggestions if there are any.
func UnknownCommand(root *cobra.Command, name string) error {
	if near := root.SuggestionsFor(name); len(near) > 0 {
		return Usagef(root, "unknown command %q: did you mean %s?", name, strings.Join(near, " or "))
	}
	return Usagef(root, "unknown command %q", name)
}

// Arguments returns a validator that requires exactly the named positional arguments.
func Arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == len(names):
			return nil
		case len(names) == 0:
			return Usagef(cmd, "%s takes no arguments, got %q", cmd.Name(), args)
		case len(args) < len(names):
			return Usagef(cmd, "%s needs %s: %s is missing", cmd.Name(), strings.Join(names, " and "), names[len(args)])
		}
		return Usagef(cmd, "%s takes only %s: unexpected argument %q", cmd.Name(), strings.Join(names, " and "), args[len(names)])
	}
}

// OptionalArgument returns a validator that accepts the named argument or none.
func OptionalArgument(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return Arguments(name)(cmd, args)
	}
}

// ParsePath is like tree.ParsePath, but also accepts what this program prints: a dot for the root,
// and, as in error messages, escapes in a bare key.
func ParsePath(text string) (tree.Path, error) {
	if text == "." {
		return nil, nil
	}
	return tree.ParsePath(term.QuoteEscapedKeys(text))
}

// NoteSlashes prints a note if the first argument is written like an etcd or Consul key, such as
// /app/config/db. A slash is valid in a key, so this cannot be an error. Quoting the key, or
// --json, which reserves stderr for JSON, turns the note off.
func NoteSlashes(cmd *cobra.Command, args []string) {
	if asJSON, _ := cmd.Flags().GetBool(JSONFlag); asJSON || len(args) == 0 {
		return
	}
	text := args[0]
	if strings.Contains(text, `"`) || strings.Contains(text, ".") && !strings.HasPrefix(text, "/") {
		return
	}
	if hint := slashHint(text); hint != "" {
		// An unquoted path that parses has no C0 control characters, and stderr escapes C1.
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: note: the slashes in %s are part of a key; %s\n", cmd.Root().Name(), text, hint)
	}
}
