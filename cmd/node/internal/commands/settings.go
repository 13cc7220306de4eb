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
		Short: "Show or change cluster-wide limits, voters and leader zones",
		Long: `settings shows the cluster-wide settings. With flags, it changes those
settings on all nodes at once. The change is persistent and needs no restart.

A write that exceeds a limit is rejected. Existing items remain and can still
be removed. The default limits are also the highest allowed.

--leader-zones moves the leadership to a healthy voter in the first listed
zone that has one. Nodes get their zones from 'node run --zone'.`,
		Example: `  node settings
  node settings --value-bytes 65536 --watches 200
  node settings --voters 5
  node settings --leader-zones west,east`,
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
	cmd.Flags().StringVar(&changed.LeaderZones, "leader-zones", "", "`zones` that should have the leader, best first, such as west,east; none removes the list")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		var invalid error
		cmd.Flags().Visit(func(flag *pflag.Flag) {
			if value, err := cmd.Flags().GetInt(flag.Name); err == nil && value < 1 { // a node takes 0 for "leave unchanged"
				invalid = cli.Usagef(cmd, "--%s %d: want 1 or more", flag.Name, value)
			}
		})
		if invalid != nil {
			return "", invalid
		}
		if cmd.Flags().Changed("leader-zones") {
			changed.LeaderZones = parseLeaderZones(changed.LeaderZones)
		}
		if changed != (api.Settings{}) {
			revision, err := nodes.SetSettings(ctx, changed, raw)
			if err == nil {
				fmt.Fprint(cmd.ErrOrStderr(), leaderZoneWarnings(ctx, nodes, changed.LeaderZones))
			}
			return revisionText(revision, err)
		}
		s, err := nodes.Settings(ctx, raw)
		rows := []string{
			fmt.Sprintf("key-bytes\t%d", s.KeyBytes),
			fmt.Sprintf("depth\t%d", s.Depth),
			fmt.Sprintf("value-bytes\t%d", s.ValueBytes),
			fmt.Sprintf("command-bytes\t%d", s.CommandBytes),
			fmt.Sprintf("operations\t%d", s.Operations),
			fmt.Sprintf("sessions\t%d", s.Sessions),
			fmt.Sprintf("watches\t%d", s.Watches),
			fmt.Sprintf("voters\t%d", s.Voters),
		}
		if s.LeaderZones != "" {
			rows = append(rows, "leader-zones\t"+s.LeaderZones)
		}
		return term.Table("SETTING\tVALUE", rows), err
	})
}
