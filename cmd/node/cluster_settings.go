package main

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// clusterSettings are the cluster-wide settings.
type clusterSettings struct {
	KeyBytes     int `json:"key_bytes,omitempty"`
	Depth        int `json:"depth,omitempty"`
	ValueBytes   int `json:"value_bytes,omitempty"`
	CommandBytes int `json:"command_bytes,omitempty"`
	Operations   int `json:"operations,omitempty"`
	Sessions     int `json:"sessions,omitempty"`
	Watches      int `json:"watches,omitempty"`
	Voters       int `json:"voters,omitempty"`
}

func newSettingsCommand() *cobra.Command {
	var flags clientFlags
	var chosen clusterSettings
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
		Args: arguments(),
	}
	cmd.Flags().IntVar(&chosen.KeyBytes, "key-bytes", 0, "maximum `length` of a key, in bytes")
	cmd.Flags().IntVar(&chosen.Depth, "depth", 0, "maximum `number` of keys in a path, including the nesting of the value")
	cmd.Flags().IntVar(&chosen.ValueBytes, "value-bytes", 0, "maximum `length` of a string or byte string, in bytes")
	cmd.Flags().IntVar(&chosen.CommandBytes, "command-bytes", 0, "maximum `size` of one write, in bytes")
	cmd.Flags().IntVar(&chosen.Operations, "operations", 0, "maximum `number` of operations in one write")
	cmd.Flags().IntVar(&chosen.Sessions, "sessions", 0, "maximum `number` of sessions retained; every start of a node opens one")
	cmd.Flags().IntVar(&chosen.Watches, "watches", 0, "maximum `number` of HTTP watches per node")
	cmd.Flags().IntVar(&chosen.Voters, "voters", 0, "target `number` of voters: 3, 5 or 7")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := wantPositive(cmd); err != nil {
			return err
		}
		if chosen == (clusterSettings{}) {
			return flags.showSettings(cmd)
		}
		body, err := json.Marshal(chosen)
		if err != nil {
			return err
		}
		// The request is idempotent, so it may be retried on the next address.
		return flags.write(cmd, request{method: http.MethodPut, path: "/v1/settings", body: body})
	}
	return cmd
}

// wantPositive rejects settings below 1, because a node treats 0 as "leave unchanged".
func wantPositive(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if value, failed := cmd.Flags().GetInt(flag.Name); failed == nil && value < 1 {
			err = usagef(cmd, "--%s %d: want 1 or more", flag.Name, value)
		}
	})
	return err
}

// showSettings prints one row per setting, labeled with its flag name.
func (c *clientFlags) showSettings(cmd *cobra.Command) error {
	body, err := c.send(cmd, request{method: http.MethodGet, path: "/v1/settings"})
	if err != nil {
		return err
	}
	var holds clusterSettings
	if err := json.Unmarshal(body, &holds); err != nil {
		return fmt.Errorf("cannot decode the settings: %w", err)
	}
	return c.printTable(cmd, body, "SETTING\tVALUE", []string{
		fmt.Sprintf("key-bytes\t%d", holds.KeyBytes),
		fmt.Sprintf("depth\t%d", holds.Depth),
		fmt.Sprintf("value-bytes\t%d", holds.ValueBytes),
		fmt.Sprintf("command-bytes\t%d", holds.CommandBytes),
		fmt.Sprintf("operations\t%d", holds.Operations),
		fmt.Sprintf("sessions\t%d", holds.Sessions),
		fmt.Sprintf("watches\t%d", holds.Watches),
		fmt.Sprintf("voters\t%d", holds.Voters),
	})
}
