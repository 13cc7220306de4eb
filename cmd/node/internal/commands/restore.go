package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

// restoreHelp is the help text shared by restore and import.
const restoreHelp = `

All other items are removed, except leased and ephemeral items that clients
currently hold, such as locks. The replacement is one atomic write, and
watchers see it as one change. Revisions jump above any that this or a lost
cluster can have issued, so stale writes are still rejected. revert undoes the
replacement, unless the command warns that it is too large for the history.

On a terminal, the command shows what would be lost and asks first, unless
--yes, --if-empty or --if-unmodified is given. It never asks if standard input
or standard error is redirected.

--timeout is the longest time without progress. If the response is lost, the
exit status is 7.`

// restoreFlags holds the flags of restore and import.
type restoreFlags struct {
	cli.ClientFlags
	// empty and unmodified are the preconditions --if-empty and --if-unmodified.
	empty      bool
	unmodified uint64
	// dry only shows what would change, and yes skips the confirmation.
	dry, yes bool
}

var errNotEmpty = &cli.HintedError{Err: errors.New("the cluster is not empty"), Hint: "list its items with 'node tree', or omit --if-empty to replace them", Code: cli.ExitConflict}

func (r *restoreFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.empty, "if-empty", false, "proceed only if the cluster has no items")
	cmd.Flags().Uint64Var(&r.unmodified, "if-unmodified", 0, "proceed only if nothing changed after this `revision`")
	cmd.Flags().BoolVar(&r.dry, "dry-run", false, "show what would be lost, check the memory limit and change nothing")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation on a terminal")
	r.ClientFlags.Register(cmd)
}

// replace replaces the cluster's state with b and prints the result.
func (r *restoreFlags) replace(cmd *cobra.Command, b cluster.Backup) error {
	var data bytes.Buffer
	if _, err := b.WriteTo(&data); err != nil {
		return err
	}
	if warnOfLostHistory(cmd, &r.ClientFlags, nil, 0, false); r.dry || r.asks(cmd) {
		current, err := download(cmd, &r.ClientFlags, false, io.Discard)
		if err != nil {
			return err
		}
		if r.dry {
			return r.dryRun(cmd, current, b, data.Bytes())
		}
		if err := previewOf(current, b).ask(cmd, "the cluster's state"); err != nil {
			return err
		}
	}
	return r.Call(cmd, nil, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		shown := term.NewProgress(cmd.ErrOrStderr(), cmd.Name())
		defer shown.End()
		options := append(optionIf(r.empty, client.IfEmpty()), optionIf(cmd.Flags().Changed("if-unmodified"), client.IfUnmodified(r.unmodified))...)
		revision, err := nodes.Restore(ctx, bytes.NewReader(data.Bytes()), int64(data.Len()), append(options, raw, client.OnProgress(shown.Show))...)
		if r.empty && !r.JSON && errors.Is(err, client.ErrConflict) {
			err = errNotEmpty
		}
		return fmt.Sprintf("revision %d, %s", revision, term.Count(b.Tree.Len(), "item")), err
	})
}

func newRestoreCommand() *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore FILE|-",
		Short: "Replace the cluster's state with a backup",
		Long: `restore verifies a backup and replaces the state of a new or running cluster
with it. Leases resume with the time they had left.` + storeHelp + restoreHelp,
		Example: `  node restore monday.gstate --if-empty
  node restore monday.gstate --if-unmodified 8120`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		b, err := readBackup(cmd, args[0])
		if err != nil {
			return err
		}
		return flags.replace(cmd, b.Backup)
	}
	return cmd
}
