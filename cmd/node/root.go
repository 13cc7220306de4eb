package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const (
	// defaultAddress is the default HTTP address of 'node run'.
	defaultAddress = "127.0.0.1:8001"

	// defaultTimeout comfortably covers an election, and matches the node's own default.
	defaultTimeout = 10 * time.Second

	// maxTimeout is the longest wait that a node accepts.
	maxTimeout = time.Minute
)

// The groups of the root command's help.
const (
	groupServe  = "serve"
	groupWork   = "work"
	groupCopy   = "copy"
	groupRepair = "mend"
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
	root.AddGroup(&cobra.Group{ID: groupServe, Title: "Run nodes:"})
	root.AddGroup(&cobra.Group{ID: groupWork, Title: "Read and write the tree:"})
	root.AddGroup(&cobra.Group{ID: groupCopy, Title: "Back up and restore:"})
	root.AddGroup(&cobra.Group{ID: groupRepair, Title: "Inspect and repair data directories:"})
	addCommands(root, groupServe, newDemoCommand(), newRunCommand(), newStatusCommand(), newTopCommand(), newMembersCommand(), newCertsCommand(), newTokenCommand())
	addCommands(root, groupWork, newGetCommand(), newTreeCommand(), newQueryCommand(), newWatchCommand())
	addCommands(root, groupWork, newWriteCommands()...)
	addCommands(root, groupWork, newEditCommand(), newTransactionCommand(), newOutcomeCommand(), newLockCommand())
	addCommands(root, groupWork, newQuotasCommand(), newSettingsCommand())
	addCommands(root, groupCopy, newBackupCommand(), newVerifyCommand(), newDiffCommand(), newRestoreCommand())
	addCommands(root, groupCopy, newExportCommand(), newImportCommand())
	addCommands(root, groupRepair, newInspectCommand(), newRecoverCommand(), newRejoinCommand())
	root.AddCommand(newCompletionCommand(), newManCommand(), newVersionCommand())
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	calls := commandsOf(root)
	for _, command := range allCommands(root) {
		command.Flags().SortFlags = false // list a command's own flags before the shared ones
		completeFlags(command)
		calls.nameProgram(command, name)
	}
	return root
}

// allCommands returns command and all its descendants.
func allCommands(command *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{command}
	for _, sub := range command.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

// addCommands adds commands to root, in one help group.
func addCommands(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, command := range commands {
		command.GroupID = group
		root.AddCommand(command)
	}
}

// unknownCommand returns the usage error for an unknown command, with suggestions if there are any.
func unknownCommand(root *cobra.Command, name string) error {
	if near := root.SuggestionsFor(name); len(near) > 0 {
		return usagef(root, "unknown command %q: did you mean %s?", name, strings.Join(near, " or "))
	}
	return usagef(root, "unknown command %q", name)
}

// arguments returns a validator that requires exactly the named positional arguments.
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

// clientFlags holds the flags shared by all client commands.
type clientFlags struct {
	// addresses are node URLs or host:port pairs.
	addresses []string
	// certs is the client's certificate directory, if any.
	certs string
	// tokenFile is the file with the client's token, if any.
	tokenFile string
	// timeout bounds a call across all addresses, and the time to open a stream.
	timeout time.Duration
	// json prints the node's response, including an error response, as JSON.
	json bool
}

const jsonFlag = "json"

// register adds the connection flags and --json to cmd.
func (c *clientFlags) register(cmd *cobra.Command) {
	c.registerNodes(cmd)
	cmd.Flags().BoolVar(&c.json, jsonFlag, false, "print the full response as JSON, and errors from a node as JSON on stderr")
}

// registerNodes adds only the connection flags to cmd.
func (c *clientFlags) registerNodes(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&c.addresses, "addr", []string{defaultAddress}, "`URL`s of nodes, tried in order (GSTATE_ADDR)")
	flags.Lookup("addr").DefValue = defaultAddress // without the brackets of a list
	flags.StringVar(&c.certs, "certs", "", "`directory` with the client certificate, or with only ca.crt; enables HTTPS (GSTATE_CERTS)")
	flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the client's token (GSTATE_TOKEN_FILE, or the token itself in GSTATE_TOKEN)")
	flags.DurationVar(&c.timeout, "timeout", defaultTimeout,
		"timeout for the request across all addresses; at most 1m (GSTATE_TIMEOUT)")
}

// client returns a client configured by the flags and the environment. The caller must close it.
// The error is a usage error.
func (c *clientFlags) client(cmd *cobra.Command) (*client, error) {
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

// send makes one call, bounded by --timeout, and returns the response body.
func (c *clientFlags) send(cmd *cobra.Command, r request) ([]byte, error) {
	nodes, err := c.client(cmd)
	if err != nil {
		return nil, err
	}
	defer nodes.close()
	return nodes.callConnected(cmd.Context(), r)
}

// printResponse prints the raw response if --json is set, and text otherwise.
func (c *clientFlags) printResponse(cmd *cobra.Command, answer []byte, text string) error {
	if c.json {
		text = strings.TrimSpace(string(answer))
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// printTable is like printResponse, but prints a table of tab-separated rows instead of text.
func (c *clientFlags) printTable(cmd *cobra.Command, answer []byte, heading string, rows []string) error {
	if c.json {
		return c.printResponse(cmd, answer, "")
	}
	_, err := io.WriteString(cmd.OutOrStdout(), table(heading, rows))
	return err
}
