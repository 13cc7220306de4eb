package commands

import (
	"context"
	"encoding/json"
	"os"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newEditCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "edit PATH",
		Short: "Edit a value in your editor",
		Long: `edit opens the value at PATH as JSON in $VISUAL or $EDITOR, and overwrites
the item when the editor exits. Nothing is written if the text is unchanged
or empty.

If the item was modified while you were editing, the write is rejected with
status 5. If the write fails for any reason, your changes stay in a temporary
file that the error names.`,
		Example: `  node edit settings
  EDITOR='code --wait' node edit users.anna`,
		Args:              cli.Arguments("PATH"),
		ValidArgsFunction: flags.CompletePath,
	}
	flags.RegisterConnection(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := cli.ItemPath(cmd, args[0])
		if err != nil {
			return err
		}
		if len(path) == 0 {
			return cli.Usagef(cmd, "PATH: the root cannot be replaced: edit one of its children")
		}
		return flags.Call(cmd, func(ctx context.Context, nodes *client.Client, _ client.Option) (string, error) {
			return editItem(ctx, cmd, nodes, path)
		})
	}
	return cmd
}

// editItem opens the value at path in an editor, and writes it back if it changed.
func editItem(ctx context.Context, cmd *cobra.Command, nodes *client.Client, path tree.Path) (string, error) {
	found, err := nodes.Get(ctx, path)
	if err != nil {
		return "", err
	}
	nodes.Close() // the connection could go stale during the edit, and make the write's outcome unknown
	text, err := newDraft(term.Indented(found.Value) + "\n")
	if err != nil {
		return "", err
	}
	report := "unchanged, nothing was written"
	value, err := text.edit(cmd)
	if err == nil && value != nil {
		report, err = revisionText(nodes.Replace(ctx, path, json.RawMessage(value), client.IfUnmodified(found.Modified)))
	}
	if err != nil {
		return "", text.keepOnError(path, err)
	}
	return report, os.Remove(text.file)
}
