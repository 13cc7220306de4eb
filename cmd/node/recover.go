package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
)

// newRecoverCommand returns the command that begins a new cluster with what is left
// of one.
func newRecoverCommand() *cobra.Command {
	var config runConfig
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Begin anew with one member when the majority is lost for good",
		Long: `recover makes a stopped member the whole of a new cluster, with all that it
has. It takes the settings of run: write recover in its place, and first add
--dry-run, which says what would happen and changes nothing. Choose the member
whose last entry has the highest term, and then the highest number, whatever its
revision: see inspect. Then start it with run, and with itself alone in --peers.

What only lost members had acknowledged is gone. It refuses if enough members
answer for the cluster to go on by itself. The former folder is kept beside the
new one. Members of the former cluster and the new one refuse each other.`,
		Example: `  node recover --dry-run --id a --data data/a \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003`,
		Args: arguments(),
	}
	settings := config.register(cmd)
	dry := cmd.Flags().Bool("dry-run", false, "only say what would happen")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.fill(cmd, settings); err != nil {
			return err
		}
		logger := config.logger(io.Discard)
		shield, err := config.protection.shield(logger)
		if err != nil {
			return err
		}
		config.node.Logger, config.node.Network = logger, shield.network
		recovery, err := cluster.Recover(cmd.Context(), config.node, *dry)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), recoveryText(recovery))
		return err
	}
	return cmd
}

// recoveryText says what was done, or would be.
func recoveryText(r cluster.Recovery) string {
	f := r.Folder
	text := fmt.Sprintf("member %s has %d items at revision %d, as of entry %d of the log\n", f.ID, f.Tree.Len(), f.Tree.Revision(), f.Applied)
	if len(r.Answered) > 0 {
		text += fmt.Sprintf("%s answer, and are no majority: stop them\n", strings.Join(r.Answered, ", "))
	}
	text += fmt.Sprintf("%s do not answer: what only they have acknowledged is lost\n", strings.Join(r.Silent, ", "))
	if r.Former == "" {
		return text + "nothing was changed; without --dry-run it becomes a cluster by itself\n"
	}
	return text + fmt.Sprintf("it is a cluster by itself now: run it with itself alone in --peers; the former folder is %s\n", r.Former)
}
