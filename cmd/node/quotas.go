package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

// usage is the size of a subtree, or a quota on it.
type usage struct {
	Items    uint64 `json:"items,omitempty"`
	Bytes    uint64 `json:"bytes,omitempty"`
	Children uint64 `json:"children,omitempty"`
}

func newQuotasCommand() *cobra.Command {
	var flags clientFlags
	var limits usage
	var none bool
	cmd := &cobra.Command{
		Use:   "quotas [PATH]",
		Short: "Show quotas and their usage, or set a quota",
		Long: `quotas lists all quotas with their usage: items at all levels below the path,
bytes of keys and values, and direct children.

With PATH, it replaces the quota at that path with the given limits; --none
removes the quota. A write that would exceed a quota is rejected. Removals,
and writes that do not increase usage, are always allowed.`,
		Example: `  node quotas
  node quotas users --items 100000 --bytes 67108864
  node quotas users --none`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usagef(cmd, "quotas takes only PATH: unexpected argument %q", args[1])
			}
			if set := limits != (usage{}); len(args) == 1 && set == none || len(args) == 0 && (set || none) {
				return usagef(cmd, "setting a quota needs PATH and either limits or --none")
			}
			return nil
		},
		ValidArgsFunction: flags.completePath,
	}
	cmd.Flags().Uint64Var(&limits.Items, "items", 0, "maximum `number` of items below PATH, at all levels")
	cmd.Flags().Uint64Var(&limits.Bytes, "bytes", 0, "maximum `number` of bytes in keys and values")
	cmd.Flags().Uint64Var(&limits.Children, "children", 0, "maximum `number` of direct children")
	cmd.Flags().BoolVar(&none, "none", false, "remove the quota")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return flags.showQuotas(cmd)
		}
		path, err := tree.ParsePath(args[0])
		if err != nil {
			return usagef(cmd, "PATH: %w", err)
		}
		body, err := json.Marshal(struct {
			Path string `json:"path"`
			usage
		}{path.String(), limits})
		if err != nil {
			return err
		}
		// The request is idempotent, so it may be retried on the next address.
		return flags.write(cmd, request{method: http.MethodPut, path: "/v1/quotas", body: body})
	}
	return cmd
}

// showQuotas prints a row for each quota.
func (c *clientFlags) showQuotas(cmd *cobra.Command) error {
	body, err := c.send(cmd, request{method: http.MethodGet, path: "/v1/quotas"})
	if err != nil {
		return err
	}
	var answer struct {
		Quotas []struct {
			Path  string  `json:"path"`
			Quota usage   `json:"quota"`
			Usage usage   `json:"usage"`
			Share float64 `json:"share"`
		} `json:"quotas"`
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return fmt.Errorf("cannot decode the quotas: %w", err)
	}
	var rows []string
	for _, q := range answer.Quotas {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%.0f%%", cmp.Or(escapeUnprintable(q.Path), "(root)"),
			usageText(q.Usage.Items, q.Quota.Items), usageText(q.Usage.Bytes, q.Quota.Bytes), usageText(q.Usage.Children, q.Quota.Children), 100*q.Share))
	}
	return c.printTable(cmd, body, "PATH\tITEMS\tBYTES\tCHILDREN\tUSED", rows)
}

// usageText formats a usage with its limit, if there is one.
func usageText(usage, limit uint64) string {
	if limit == 0 {
		return fmt.Sprint(usage)
	}
	return fmt.Sprintf("%d/%d", usage, limit)
}
