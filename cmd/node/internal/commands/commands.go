package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
)

// AdminCommands returns the commands that monitor and administer a cluster.
func AdminCommands() []*cobra.Command {
	return []*cobra.Command{newStatusCommand(), newTopCommand(), newMembersCommand(), newCompactCommand(), newCertsCommand(), newTokenCommand()}
}

// DataCommands returns the commands that read and write the tree.
func DataCommands() []*cobra.Command {
	var writes []*cobra.Command
	watch := newWatchCommand()
	// A read explains slashes in its "not found" error. A write succeeds, and a watch waits.
	for i, v := range verbs {
		writes = append(writes, newWriteCommand(v))
		writes[i].PostRun = cli.NoteSlashes
	}
	watch.PreRun = cli.NoteSlashes
	commands := append(writes,
		newGetCommand(), newListCommand(), newTreeCommand(), newQueryCommand(), newHistoryCommand(), newRevertCommand(), watch, newEditCommand(), newTransactionCommand(), newOutcomeCommand(), newQuotasCommand(), newSettingsCommand())
	for _, command := range commands {
		command.Aliases = append(command.Aliases, aliases[command.Name()]...)
	}
	return commands
}

// aliases maps data commands to the names that etcdctl, consul and the shell have for them.
var aliases = map[string][]string{"remove": {"rm", "delete", "del"}, "transaction": {"txn"}}

// BackupCommands returns the commands that save, compare and restore the whole state.
func BackupCommands() []*cobra.Command {
	return []*cobra.Command{
		newBackupCommand(), addIdentityFlag(newVerifyCommand()), addIdentityFlag(newDiffCommand()), addIdentityFlag(newRestoreCommand()),
		addIdentityFlag(newExportCommand()), newImportCommand(),
	}
}

// RepairCommands returns the commands that work on a stopped node's data directory.
func RepairCommands() []*cobra.Command {
	return []*cobra.Command{newInspectCommand(), newRejoinCommand()}
}

// HelpCommands returns the commands that describe the program.
func HelpCommands() []*cobra.Command {
	return []*cobra.Command{newCompletionCommand(), newManCommand(), newVersionCommand()}
}

// newVersionCommand returns the subcommand equivalent of --version.
func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  node version",
		Args:    cli.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s version %s\n", cmd.Root().Name(), cmd.Root().Version)
			return err
		},
	}
}
