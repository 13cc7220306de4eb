package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

// adminCommands returns the commands that monitor and administer a cluster.
func adminCommands() []*cobra.Command {
	return []*cobra.Command{newStatusCommand(), newTopCommand(), newMembersCommand(), newCertsCommand(), newTokenCommand()}
}

// dataCommands returns the commands that read and write the tree.
func dataCommands() []*cobra.Command {
	return append(newWriteCommands(),
		newGetCommand(), newTreeCommand(), newQueryCommand(), newWatchCommand(), newEditCommand(), newTransactionCommand(), newOutcomeCommand(), newQuotasCommand(), newSettingsCommand())
}

// backupCommands returns the commands that save, compare and restore the whole state.
func backupCommands() []*cobra.Command {
	return []*cobra.Command{newBackupCommand(), newVerifyCommand(), newDiffCommand(), newRestoreCommand(), newExportCommand(), newImportCommand()}
}

// repairCommands returns the commands that work on a stopped node's data directory.
func repairCommands() []*cobra.Command {
	return []*cobra.Command{newInspectCommand(), newRejoinCommand()}
}

// helpCommands returns the commands that describe the program.
func helpCommands() []*cobra.Command {
	return []*cobra.Command{newCompletionCommand(), newManCommand(), newVersionCommand()}
}

// newVersionCommand returns the subcommand equivalent of --version.
func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  node version",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s version %s\n", cmd.Root().Name(), cmd.Root().Version)
			return err
		},
	}
}
