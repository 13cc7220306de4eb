package commands

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE|-",
		Short: "Check a backup's integrity and print a summary",
		Long: `verify reads a whole backup, as restore would, and prints its revision, item
count and digest. It exits with status 1 if the backup is corrupt or
truncated.` + storeHelp,
		Example:           "  node verify monday.gstate",
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	asJSON := cmd.Flags().Bool(cli.JSONFlag, false, "print the summary as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		b, err := readBackup(cmd, args[0])
		if err != nil {
			return err
		}
		if !*asJSON {
			text := fmt.Sprintf("%s\ntaken %s from cluster %q\n", backupSummary(b.Backup), b.Time.UTC().Format(time.RFC3339), b.Cluster)
			if b.file != "" {
				text += "file " + term.EscapeUnprintable(b.file) + "\n"
			}
			_, err := io.WriteString(cmd.OutOrStdout(), text)
			return err
		}
		return json.NewEncoder(cmd.OutOrStdout()).Encode(struct {
			Revision uint64    `json:"revision"`
			Items    int       `json:"items"`
			Digest   string    `json:"digest"`
			Time     time.Time `json:"time"`
			Cluster  string    `json:"cluster"`
			File     string    `json:"file,omitempty"`
			Skipped  []string  `json:"skipped,omitempty"`
		}{b.Tree.Revision(), b.Tree.Len(), b.Tree.Digest().String(), b.Time.UTC(), b.Cluster, b.file, b.skipped})
	}
	return cmd
}
