package main

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// clusterSettings are what administrators choose for the cluster as a whole.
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

// newSettingsCommand returns the command that shows the settings and changes them.
func newSettingsCommand() *cobra.Command {
	var flags calling
	var chosen clusterSettings
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show or change the limits and the number of voters of the cluster",
		Long: `settings shows what holds for the whole cluster. With flags it changes those
that are named, on all members at once and for good.

A write beyond a limit is refused. What was written before stays, and can be
removed. The greatest limits are those that hold where none was chosen.`,
		Example: `  node settings
  node settings --value-bytes 65536 --watches 200
  node settings --voters 5`,
		Args: arguments(),
	}
	cmd.Flags().IntVar(&chosen.KeyBytes, "key-bytes", 0, "the greatest `length` of a key")
	cmd.Flags().IntVar(&chosen.Depth, "depth", 0, "the greatest `number` of keys in a path, with the levels of the value there")
	cmd.Flags().IntVar(&chosen.ValueBytes, "value-bytes", 0, "the greatest `length` of a string or bytes")
	cmd.Flags().IntVar(&chosen.CommandBytes, "command-bytes", 0, "the greatest `size` of one write")
	cmd.Flags().IntVar(&chosen.Operations, "operations", 0, "the greatest `number` of operations in one write")
	cmd.Flags().IntVar(&chosen.Sessions, "sessions", 0, "the `number` of sessions that are remembered: each start of a member has one")
	cmd.Flags().IntVar(&chosen.Watches, "watches", 0, "the greatest `number` of watches over HTTP on each member")
	cmd.Flags().IntVar(&chosen.Voters, "voters", 0, "the `number` of voters that is kept up: 3, 5 or 7")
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
		// Made twice it is the same, so it may go to the next address.
		return flags.write(cmd, request{method: http.MethodPut, path: "/v1/settings", body: body})
	}
	return cmd
}

// wantPositive refuses a setting that is given as less than 1. A node would take 0 for
// one that is not to be changed.
func wantPositive(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if value, failed := cmd.Flags().GetInt(flag.Name); failed == nil && value < 1 {
			err = usagef(cmd, "--%s %d: want 1 or more", flag.Name, value)
		}
	})
	return err
}

// showSettings prints a row for each setting, by the name of its flag.
func (c *calling) showSettings(cmd *cobra.Command) error {
	body, err := c.send(cmd, request{method: http.MethodGet, path: "/v1/settings"})
	if err != nil {
		return err
	}
	var holds clusterSettings
	if err := json.Unmarshal(body, &holds); err != nil {
		return fmt.Errorf("settings are not understood: %w", err)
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
