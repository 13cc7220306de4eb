// Package app assembles the command tree, runs it, and turns its error into one line
// of output and an exit status.
package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/commands"
	"example.com/gstate/cmd/node/internal/demo"
	"example.com/gstate/cmd/node/internal/lock"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/server"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/logqueue"
	"example.com/gstate/internal/version"
)

// NewRootCommand returns the command tree for a program with the given name. It prints neither
// errors nor usage, because run prints one line instead.
func NewRootCommand(name string) *cobra.Command {
	root := &cobra.Command{
		Use:     name,
		Version: buildVersion(),
		Short:   "Server and command-line client for gstate clusters",
		Long: `This program runs the nodes of a gstate cluster, which share one state tree
replicated by Raft. It is also a client that reads, writes and watches the
tree over HTTP.

A path is a list of keys separated by dots, such as users.anna.age. Quote a
key that contains a dot or another special character, and protect the quotes
from the shell: 'users."anna@example.com"'. The empty path "" is the root.
Values are JSON.

Exit status (lock returns the status of its command):

  0  success                   6  unavailable; nothing was written
  1  other error               7  outcome of the write is unknown
  2  invalid usage or value    8  wrong type of item
  3  not found                 9  the write was not applied and never will be
  4  already exists           10  not authenticated, or permission denied
  5  conflict                 11  the revision is no longer retained`,
		Example: `  node demo
  node run --dev
  node set users.anna '{"age": 41}'
  node get users.anna
  node watch users`,
		SilenceErrors: true,
		SilenceUsage:  true,
		// Suggest commands within an edit distance of 2.
		SuggestionsMinimumDistance: 2,
		// Cobra's error for an unknown command spans several lines. Accept any arguments, and
		// report the error in RunE instead.
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.UnknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
	}
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages", fmt.Sprintf("Flags.FlagUsagesWrapped %d", term.DefaultWidth)))
	root.SetFlagErrorFunc(cli.FlagError)
	addGroup(root, "Run nodes:", append([]*cobra.Command{demo.NewCommand(), server.NewRunCommand(), server.NewInitCommand()}, commands.AdminCommands()...))
	addGroup(root, "Read and write the tree:", append(commands.DataCommands(), lock.NewCommand()))
	addGroup(root, "Inspect and control recipes:", commands.RecipeCommands())
	addGroup(root, "Back up and restore:", commands.BackupCommands())
	addGroup(root, "Inspect and repair data directories:", append(commands.RepairCommands(), server.NewRecoverCommand()))
	root.AddCommand(commands.HelpCommands()...)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	calls := cli.NewInvocations(root)
	for _, command := range cli.AllCommands(root) {
		command.Flags().SortFlags = false // list a command's own flags before the shared ones
		cli.AcceptTypedForms(command.Flags())
		cli.CompleteFlags(command)
		command.Long, command.Example = calls.Replace(name, command.Long), calls.Replace(name, command.Example)
	}
	return root
}

func addGroup(root *cobra.Command, title string, commands []*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, command := range commands {
		command.GroupID = title
		root.AddCommand(command)
	}
}

// Run executes the command line args, including the program name, and returns the exit status. If
// ctx is canceled, it returns as soon as the command has cleaned up. Results go to stdout, and
// everything else to stderr.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	name := cli.ProgramName(args[0])
	root := NewRootCommand(name)
	root.SetArgs(args[1:])
	root.SetIn(stdin)
	stdout, stderr = &term.EscapingWriter{Out: stdout}, &term.EscapingWriter{Out: stderr}
	root.SetOut(stdout)
	root.SetErr(stderr)
	executed, err := root.ExecuteContextC(ctx)
	if err == nil {
		return cli.ExitOK
	}
	if status, ok := errors.AsType[cli.CommandStatus](err); ok {
		return int(status)
	}
	stderr = executed.ErrOrStderr() // run has put a queue before it
	defer logqueue.Flush(stderr)
	code, hint := cli.Explain(err)
	if text, ok := cli.ProblemJSON(executed, err); ok {
		fmt.Fprintln(stderr, text)
		return code
	}
	fmt.Fprintln(stderr, term.EscapeUnprintable(name+": "+term.OneLine(err)+cli.NewInvocations(root).Replace(cli.Invocation(args[0], name), hint)))
	return code
}

// Main runs the program and exits. A shutdown signal cancels the command's context, so that a node
// or the demo stops gracefully.
func Main() {
	if len(os.Args) > 1 && os.Args[1] == "run" { // the children of other commands would inherit the limit
		proc.ShrinkThreadStacks()
	}
	ctx, release := signal.NotifyContext(context.Background(), proc.ShutdownSignals(signal.Ignored)...)
	// Restore the default action after the first signal, so that a second one exits immediately.
	context.AfterFunc(ctx, release)
	os.Exit(Run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// buildVersion returns the version of gstate, the Go release and the platform.
func buildVersion() string {
	return version.String() + " (" + runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH + ")"
}
