package cli

import (
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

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

// NewInvocations returns a matcher for root's subcommands.
func NewInvocations(root *cobra.Command) Invocations {
	var names []string
	for _, command := range root.Commands() {
		names = append(names, command.Name())
	}
	return Invocations{regexp.MustCompile(`\b` + sourceName + `[ -](` + strings.Join(names, "|") + `)\b`)}
}

// Replace replaces the program's name in text with name.
func (i Invocations) Replace(name, text string) string {
	return i.pattern.ReplaceAllStringFunc(text, func(call string) string {
		return name + strings.TrimPrefix(call, sourceName)
	})
}
