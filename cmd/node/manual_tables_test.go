package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/internal/testkit/generated"
)

func TestCLIPageListsTheCommands(t *testing.T) {
	root := app.NewRootCommand("gstate")
	var tables []string
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands"}) {
		var rows [][]string
		for _, command := range root.Commands() {
			if command.GroupID == group.ID && command.IsAvailableCommand() {
				rows = append(rows, commandRow(command))
			}
		}
		tables = append(tables, generated.Table([]string{strings.TrimSuffix(group.Title, ":"), "Purpose"}, rows))
	}
	generated.Block(t, "docs/cli.md", "commands", strings.Join(tables, "\n"))
}

func commandRow(command *cobra.Command) []string {
	purpose := command.Short + "."
	var subcommands []string
	for _, subcommand := range command.Commands() {
		if subcommand.IsAvailableCommand() {
			subcommands = append(subcommands, subcommand.Name())
		}
	}
	if len(subcommands) > 0 {
		purpose += " Subcommands: `" + strings.Join(subcommands, "`, `") + "`."
	}
	if len(command.Aliases) > 0 {
		purpose += " Also `" + strings.Join(command.Aliases, "`, `") + "`."
	}
	return []string{"`" + strings.Replace(command.Use, " [flags]", "", 1) + "`", purpose}
}

// codeInHelp matches the names of flags and of environment variables.
var codeInHelp = regexp.MustCompile(`--[a-z-]+|GSTATE_[A-Z_]+`)

func TestCLIPageListsTheFlagsOfRun(t *testing.T) {
	run, _, err := app.NewRootCommand("gstate").Find([]string{"run"})
	if err != nil {
		t.Fatal(err)
	}
	var rows [][]string
	run.Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			rows = append(rows, flagRow(flag))
		}
	})
	generated.Block(t, "docs/cli.md", "flags of run", generated.Table([]string{"Flag", "Meaning", "Default"}, rows))
}

func flagRow(flag *pflag.Flag) []string {
	placeholder, usage := pflag.UnquoteUsage(flag)
	meaning, preset, described := strings.Cut(codeInHelp.ReplaceAllString(usage, "`$0`"), " (default: ")
	preset = strings.TrimSuffix(preset, ")")
	if !described && !map[string]bool{"": true, "false": true, "[]": true}[flag.DefValue] {
		preset = "`" + flag.DefValue + "`"
	}
	return []string{"`" + strings.TrimSpace("--"+flag.Name+" "+placeholder) + "`", meaning, preset}
}
