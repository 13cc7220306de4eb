package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const (
	// defaultAddress is where 'node run' serves HTTP unless told otherwise.
	defaultAddress = "127.0.0.1:8001"

	// defaultTimeout covers an election with much to spare; it is also what a
	// node allows by itself.
	defaultTimeout = 10 * time.Second

	// maxTimeout is the longest wait that a node accepts.
	maxTimeout = time.Minute
)

// The groups of the root command's help.
const (
	groupServe = "serve"
	groupWork  = "work"
	groupCopy  = "copy"
	groupMend  = "mend"
)

// newRootCommand returns the program's command with all that hang below it,
// for a program of this name. It prints neither errors nor usage by itself: run
// prints one line.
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
		// A suggestion is at most two letters away from what was typed.
		SuggestionsMinimumDistance: 2,
		// The library's own check of arguments has several lines to say about
		// an unknown command; so all pass here, to get one line below.
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
	}
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages", fmt.Sprintf("Flags.FlagUsagesWrapped %d", usualWidth)))
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usagef(cmd, "%w", err) })
	root.AddGroup(&cobra.Group{ID: groupServe, Title: "Run nodes:"})
	root.AddGroup(&cobra.Group{ID: groupWork, Title: "Read and write the tree:"})
	root.AddGroup(&cobra.Group{ID: groupCopy, Title: "Back up and restore:"})
	root.AddGroup(&cobra.Group{ID: groupMend, Title: "Inspect and repair data directories:"})
	addCommands(root, groupServe, newDemoCommand(), newRunCommand(), newStatusCommand(), newTopCommand(), newMembersCommand(), newCertsCommand(), newTokenCommand())
	addCommands(root, groupWork, newGetCommand(), newTreeCommand(), newQueryCommand(), newWatchCommand())
	addCommands(root, groupWork, newWriteCommands()...)
	addCommands(root, groupWork, newEditCommand(), newTransactionCommand(), newOutcomeCommand(), newLockCommand())
	addCommands(root, groupWork, newQuotasCommand(), newSettingsCommand())
	addCommands(root, groupCopy, newBackupCommand(), newVerifyCommand(), newDiffCommand(), newRestoreCommand())
	addCommands(root, groupCopy, newExportCommand(), newImportCommand())
	addCommands(root, groupMend, newInspectCommand(), newRecoverCommand(), newRejoinCommand())
	root.AddCommand(newCompletionCommand(), newManCommand(), newVersionCommand())
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	calls := commandsOf(root)
	for _, command := range allOf(root) {
		command.Flags().SortFlags = false // those of the command itself come before those of all
		completeFlags(command)
		calls.nameProgram(command, name)
	}
	return root
}

// allOf returns a command with all that hang below it.
func allOf(command *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{command}
	for _, sub := range command.Commands() {
		all = append(all, allOf(sub)...)
	}
	return all
}

// addCommands hangs commands below root, in one group of its help.
func addCommands(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, command := range commands {
		command.GroupID = group
		root.AddCommand(command)
	}
}

// unknownCommand is the usage error for a command that does not exist, with one
// that was perhaps meant.
func unknownCommand(root *cobra.Command, name string) error {
	if near := root.SuggestionsFor(name); len(near) > 0 {
		return usagef(root, "unknown command %q: did you mean %s?", name, strings.Join(near, " or "))
	}
	return usagef(root, "unknown command %q", name)
}

// arguments makes the check that a command was given exactly what these names
// stand for.
func arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == len(names):
			return nil
		case len(names) == 0:
			return usagef(cmd, "%s takes no arguments, got %q", cmd.Name(), args)
		case len(args) < len(names):
			return usagef(cmd, "%s needs %s: %s is missing", cmd.Name(), strings.Join(names, " and "), names[len(args)])
		}
		return usagef(cmd, "%s takes only %s: unexpected argument %q", cmd.Name(), strings.Join(names, " and "), args[len(names)])
	}
}

// calling are the flags of every command that calls nodes.
type calling struct {
	// addresses are those of the nodes, as newClient takes them.
	addresses []string
	// certs is the folder with the caller's certificate; empty means none.
	certs string
	// tokenFile has the caller's token; empty means none.
	tokenFile string
	// timeout bounds the call over all addresses, or how long a stream may take
	// to begin.
	timeout time.Duration
	// json asks for the node's answer as it is, for programs; for its refusal
	// too.
	json bool
}

// jsonFlag is the name of the flag that asks for JSON.
const jsonFlag = "json"

// register adds the flags to cmd.
func (c *calling) register(cmd *cobra.Command) {
	c.registerNodes(cmd)
	cmd.Flags().BoolVar(&c.json, jsonFlag, false, "print the full response as JSON, and errors from a node as JSON on stderr")
}

// registerNodes adds those of the flags to cmd that say whom to call.
func (c *calling) registerNodes(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&c.addresses, "addr", []string{defaultAddress}, "`URL`s of nodes, tried in order (GSTATE_ADDR)")
	flags.Lookup("addr").DefValue = defaultAddress // without the brackets of a list
	flags.StringVar(&c.certs, "certs", "", "`directory` with the client certificate, or with only ca.crt; enables HTTPS (GSTATE_CERTS)")
	flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the client's token (GSTATE_TOKEN_FILE, or the token itself in GSTATE_TOKEN)")
	flags.DurationVar(&c.timeout, "timeout", defaultTimeout,
		"timeout for the request across all addresses; at most 1m (GSTATE_TIMEOUT)")
}

// client returns the client that the flags and the environment describe. The
// caller closes it. The error is a usage error.
func (c *calling) client(cmd *cobra.Command) (*client, error) {
	if err := fillFlags(cmd, []string{"addr", "certs", "token-file", "timeout"}, fromEnvironment()); err != nil {
		return nil, err
	}
	if c.timeout < time.Millisecond || c.timeout > maxTimeout {
		return nil, usagef(cmd, "--timeout %v: want 1ms to %v", c.timeout, maxTimeout)
	}
	credentials, err := c.credentials(cmd)
	if err != nil {
		return nil, err
	}
	made, err := newClient(c.addresses, c.timeout, credentials)
	if err != nil {
		return nil, usagef(cmd, "--addr: %w", err)
	}
	return made, nil
}

// send makes one call and returns the body of the answer. It waits until
// --timeout is over at the latest.
func (c *calling) send(cmd *cobra.Command, r request) ([]byte, error) {
	nodes, err := c.client(cmd)
	if err != nil {
		return nil, err
	}
	defer nodes.close()
	return nodes.callConnected(cmd.Context(), r)
}

// printAnswer writes the answer of a node as one line of JSON if --json asks
// for it, else the text for people.
func (c *calling) printAnswer(cmd *cobra.Command, answer []byte, text string) error {
	if c.json {
		text = strings.TrimSpace(string(answer))
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// printTable is printAnswer with a table for people. Tabs part its columns.
func (c *calling) printTable(cmd *cobra.Command, answer []byte, heading string, rows []string) error {
	if c.json {
		return c.printAnswer(cmd, answer, "")
	}
	_, err := io.WriteString(cmd.OutOrStdout(), table(heading, rows))
	return err
}
