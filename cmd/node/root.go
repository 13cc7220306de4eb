package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// newRootCommand returns the command tree for a program with the given name. It prints neither
// errors nor usage, because run prints one line instead.
func newRootCommand(name string) *cobra.Command {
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
  5  conflict`,
		Example: `  node demo
  node run --id solo --data ./solo --peers solo=127.0.0.1:7000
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
				return unknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
	}
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages", fmt.Sprintf("Flags.FlagUsagesWrapped %d", defaultWidth)))
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usagef(cmd, "%w", err) })
	addGroup(root, "Run nodes:", append([]*cobra.Command{newDemoCommand(), newRunCommand()}, adminCommands()...))
	addGroup(root, "Read and write the tree:", append(dataCommands(), newLockCommand()))
	addGroup(root, "Back up and restore:", backupCommands())
	addGroup(root, "Inspect and repair data directories:", append(repairCommands(), newRecoverCommand()))
	root.AddCommand(helpCommands()...)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	calls := commandsOf(root)
	for _, command := range allCommands(root) {
		command.Flags().SortFlags = false // list a command's own flags before the shared ones
		completeFlags(command)
		calls.nameProgram(command, name)
	}
	return root
}

// addGroup adds commands to root, under one heading of its help.
func addGroup(root *cobra.Command, title string, commands []*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, command := range commands {
		command.GroupID = title
		root.AddCommand(command)
	}
}

// run executes the command line args, including the program name, and returns the exit status. If
// ctx is canceled, it returns as soon as the command has cleaned up. Results go to stdout, and
// everything else to stderr.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	name := programName(args[0])
	root := newRootCommand(name)
	root.SetArgs(args[1:])
	root.SetIn(stdin)
	stdout, stderr = &escapingWriter{out: stdout}, &escapingWriter{out: stderr}
	root.SetOut(stdout)
	root.SetErr(stderr)
	executed, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if status, ok := errors.AsType[commandStatus](err); ok {
		return int(status)
	}
	code, hint := explain(err)
	if text, ok := problemJSON(executed, err); ok {
		fmt.Fprintln(stderr, text)
		return code
	}
	fmt.Fprintln(stderr, escapeUnprintable(name+": "+oneLine(err)+commandsOf(root).as(typed(args[0], name), hint)))
	return code
}

// runMain runs the program and exits. A shutdown signal cancels the command's context, so that a node
// or the demo stops gracefully.
func runMain() {
	ctx, release := signal.NotifyContext(context.Background(), shutdownSignals(signal.Ignored)...)
	// Restore the default action after the first signal, so that a second one exits immediately.
	context.AfterFunc(ctx, release)
	os.Exit(run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// buildVersion returns the module version, Go release and platform. The module version includes the
// commit unless that is a release, and is "(devel)" for a build outside version control.
func buildVersion() string {
	version := "(devel)"
	if build, ok := debug.ReadBuildInfo(); ok && build.Main.Version != "" {
		version = build.Main.Version
	}
	return version + " (" + runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH + ")"
}
