package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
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

// sourceName is the program's name in this package's help texts and hints. It is the directory
// name, which 'go run' also uses. Builds should choose another name, because node is also a
// JavaScript runtime.
const sourceName = "node"

// ProgramName returns the base name of arg0 without the Windows ".exe" suffix.
func ProgramName(arg0 string) string {
	return strings.TrimSuffix(filepath.Base(arg0), ".exe")
}

// Invocation returns what the user types to run the program: its name, or a 'go run' command if it runs
// from a go-build directory.
func Invocation(arg0, name string) string {
	if ProgramName(arg0) == sourceName && strings.Contains(filepath.ToSlash(arg0), "/go-build") {
		return "go run ./cmd/node"
	}
	return name
}

// Invocations matches the program's name followed by a subcommand, as in 'node get' or node-get.1.
// It does not match other uses of the word node.
type Invocations struct{ pattern *regexp.Regexp }

// NewInvocations returns a matcher for root's subcommands and their aliases.
func NewInvocations(root *cobra.Command) Invocations {
	var names []string
	for _, command := range root.Commands() {
		names = append(names, command.Name())
		names = append(names, command.Aliases...)
	}
	return Invocations{regexp.MustCompile(`\b` + sourceName + `[ -](` + strings.Join(names, "|") + `)\b`)}
}

// Replace replaces the program's name in text with name.
func (i Invocations) Replace(name, text string) string {
	if name == sourceName {
		return text
	}
	return i.pattern.ReplaceAllStringFunc(text, func(call string) string {
		return name + strings.TrimPrefix(call, sourceName)
	})
}
