package commands

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newSettingsCommand() *cobra.Command {
	var flags cli.ClientFlags
	var changed api.Settings
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show or change cluster-wide limits and the number of voters",
		Long: `settings shows the cluster-wide settings. With flags, it changes those
settings on all nodes at once. The change is persistent and needs no restart.

A write that exceeds a limit is rejected. Existing items remain and can still
be removed. The default limits are also the highest allowed.`,
		Example: `  node settings
  node settings --value-bytes 65536 --watches 200
  node settings --voters 5`,
		Args: cli.Arguments(),
	}
	cmd.Flags().IntVar(&changed.KeyBytes, "key-bytes", 0, "maximum `size` of a key")
	cmd.Flags().IntVar(&changed.Depth, "depth", 0, "maximum `number` of keys in a path, including the nesting of the value")
	cmd.Flags().IntVar(&changed.ValueBytes, "value-bytes", 0, "maximum `size` of a string or byte string, such as 512KiB")
	cmd.Flags().IntVar(&changed.CommandBytes, "command-bytes", 0, "maximum `size` of one write")
	cmd.Flags().IntVar(&changed.Operations, "operations", 0, "maximum `number` of operations in one write")
	cmd.Flags().IntVar(&changed.Sessions, "sessions", 0, "maximum `number` of sessions retained; every start of a node opens one")
	cmd.Flags().IntVar(&changed.Watches, "watches", 0, "maximum `number` of HTTP watches per node")
	cmd.Flags().IntVar(&changed.Voters, "voters", 0, "target `number` of voters: 3, 5 or 7")
	flags.Register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := wantPositive(cmd); err != nil {
			return err
		}
		return flags.Call(cmd, func(ctx context.Context, nodes *client.Client, raw client.Option) (string, error) {
			if changed != (api.Settings{}) {
				return revisionText(nodes.SetSettings(ctx, changed, raw))
			}
			s, err := nodes.Settings(ctx, raw)
			return term.Table("SETTING\tVALUE", []string{
				fmt.Sprintf("key-bytes\t%d", s.KeyBytes),
				fmt.Sprintf("depth\t%d", s.Depth),
				fmt.Sprintf("value-bytes\t%d", s.ValueBytes),
				fmt.Sprintf("command-bytes\t%d", s.CommandBytes),
				fmt.Sprintf("operations\t%d", s.Operations),
				fmt.Sprintf("sessions\t%d", s.Sessions),
				fmt.Sprintf("watches\t%d", s.Watches),
				fmt.Sprintf("voters\t%d", s.Voters),
			}), err
		})
	}
	return cmd
}

// wantPositive rejects settings below 1, because a node treats 0 as "leave unchanged".
func wantPositive(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if value, failed := cmd.Flags().GetInt(flag.Name); failed == nil && value < 1 {
			err = cli.Usagef(cmd, "--%s %d: want 1 or more", flag.Name, value)
		}
	})
	return err
}
