package commands

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/importer"
	"example.com/gstate/tree"
)

func newImportCommand() *cobra.Command {
	var flags restoreFlags
	var options importer.Options
	cmd := &cobra.Command{
		Use:   "import FILE|-",
		Short: "Load JSON, YAML, or an export of etcd or Consul",
		Long: `import loads JSON, such as the output of export, or YAML, or the output of
'etcdctl get --prefix -w json' or 'consul kv export'. Keys of etcd and Consul
are split at slashes, and their values become strings.

With --prefix, import replaces only the item at that path, in one ordinary
write of at most 4 MiB. --if-empty and --if-unmodified then apply to that item.

Without --prefix, import replaces the cluster's state. Every imported item is
permanent. To merge into the existing state, use set.` + restoreHelp,
		Example: `  node import monday.json --if-empty
  node import settings.yaml --prefix services.billing
  etcdctl get --prefix /app -w json | node import - --prefix legacy`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	prefixText := cmd.Flags().String("prefix", "", "replace only the item at this `path`, and keep all others")
	cli.CompleteFlag(cmd, "prefix", flags.CompletePathFlag)
	cmd.Flags().Var(cli.Choice(&options.Format, "name", importer.JSON, importer.YAML, importer.Etcd, importer.Consul), "format", "json, yaml, etcd or consul (default: YAML by the file's extension, the others by content)")
	cmd.Flags().StringVar(&options.ValueKey, "value-key", "", "store the value of an etcd or Consul key that also has children in a child with this `name`")
	cmd.Flags().BoolVar(&options.SkipInvalid, "skip-invalid", false, "leave out and list etcd or Consul keys that cannot be stored, instead of failing")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		prefix, err := cli.ParsePath(*prefixText)
		if err == nil && len(prefix) == 0 && cmd.Flags().Changed("prefix") {
			// An unset shell variable must not replace everything.
			err = errors.New("the path is empty: omit the flag to replace the whole state")
		}
		if err != nil {
			return cli.Usagef(cmd, "--prefix: %w", err)
		}
		data, err := readFile(args[0], cmd.InOrStdin())
		if err != nil {
			return err
		}
		value, notes, err := importer.Parse(args[0], data, options)
		var imported *tree.Tree
		if err == nil {
			imported, err = treeWith(prefix, value)
		}
		if err != nil {
			if _, notBackup := cluster.ReadBackup(bytes.NewReader(data)); notBackup == nil {
				return &cli.HintedError{Err: fmt.Errorf("%s is a backup, not JSON", args[0]), Hint: "use 'node restore'", Code: cli.ExitUsage}
			}
			return cli.Usagef(cmd, "%s: %w", args[0], err)
		}
		for _, note := range notes {
			fmt.Fprintln(cmd.ErrOrStderr(), note)
		}
		if len(prefix) > 0 {
			return flags.replaceItem(cmd, prefix, imported)
		}
		return flags.replace(cmd, cluster.Backup{Time: time.Now(), Tree: imported})
	}
	return cmd
}

// treeWith returns a tree that holds only value, at path.
func treeWith(path tree.Path, value tree.Value) (*tree.Tree, error) {
	if len(path) == 0 && value.Kind() != tree.Object {
		return nil, errors.New("the top-level JSON value must be an object, unless --prefix is given")
	}
	edit := tree.New().Edit()
	err := edit.Set(path, value)
	return edit.Tree(), err
}
