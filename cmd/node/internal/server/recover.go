package server

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

// NewRecoverCommand returns the recover command.
func NewRecoverCommand() *cobra.Command {
	var config runConfig
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Force a new one-node cluster after permanent loss of quorum",
		Long: `recover turns a stopped node into a new one-node cluster that keeps all of
that node's data. Use it only when a quorum is permanently lost: writes that
only the lost members stored are gone, even if they were acknowledged.

  1. Stop all surviving nodes. With 'node inspect', find the node whose last
     log entry has the highest term, and then the highest index. Do not
     choose by revision.
  2. Run recover with that node's settings (it takes the same flags as run),
     first with --dry-run and then without.
  3. Start the node with only itself in --peers, and let new nodes join.

recover refuses to run if enough members are reachable to form a quorum. It
keeps the old data next to the data directory, or inside it if that is a mount
point. If it is interrupted, run it again. Members of the old and the new
cluster reject each other's connections.`,
		Example: `  node recover --dry-run --id a --data data/a \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003`,
		Args: cli.Arguments(),
	}
	settings := config.register(cmd)
	dry := cmd.Flags().Bool("dry-run", false, "report what would happen and change nothing")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.fill(cmd, settings); err != nil {
			return err
		}
		if _, err := config.loadSecurity(config.logger(io.Discard)); err != nil {
			return err
		}
		recovery, err := cluster.Recover(cmd.Context(), config.Config, *dry)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), recoveryText(recovery))
		return err
	}
	return cmd
}

// recoveryText describes what a recovery did, or would do in a dry run.
func recoveryText(r cluster.Recovery) string {
	f := r.Folder
	var text strings.Builder
	fmt.Fprintf(&text, "member %s has %s at revision %d, as of log entry %d\n", f.ID, term.Count(f.Tree.Len(), "item"), f.Tree.Revision(), f.Applied)
	if f.Tree.Revision() == 0 {
		text.WriteString("warning: this member never received a write, so the new cluster is empty; if the cluster had data, use another survivor or restore a backup\n")
	}
	for _, s := range f.Snapshots {
		supersedes := func(other cluster.FolderSnapshot) bool { return other.Err == nil && other.Index >= s.Index }
		if s.Err != nil && slices.ContainsFunc(f.Snapshots, supersedes) {
			fmt.Fprintf(&text, "warning: snapshot %s is damaged, but a newer one supersedes it\n", s.Name)
		} else if s.Err != nil { // Recover refuses damage that loses state
			fmt.Fprintf(&text, "warning: snapshot %s is damaged, but the state is complete\n", s.Name)
		}
	}
	if len(r.Answered) > 0 {
		fmt.Fprintf(&text, "reachable, but not a quorum: %s; stop them\n", strings.Join(r.Answered, ", "))
	}
	if len(r.Silent) > 0 { // empty when resuming an interrupted recovery
		fmt.Fprintf(&text, "unreachable: %s; writes that only they stored are lost\n", strings.Join(r.Silent, ", "))
	}
	if r.Former == "" {
		return text.String() + "nothing was changed; run again without --dry-run to create a one-node cluster\n"
	}
	return text.String() + fmt.Sprintf("created a one-node cluster: start it with only this member in --peers; the old data directory is saved as %s\n", r.Former)
}
