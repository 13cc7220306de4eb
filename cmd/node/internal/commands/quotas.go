package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newQuotasCommand() *cobra.Command {
	var flags cli.ClientFlags
	var limits api.Usage
	var none bool
	var pattern string
	cmd := &cobra.Command{
		Use:   "quotas [PATH]",
		Short: "Show quotas and their usage, or set a quota",
		Long: `quotas lists all quotas with their usage: items at all levels below the path,
bytes of keys and values, and direct children. It also shows how much of the
memory limit the whole state uses.

With PATH, it replaces the quota at that path with the given limits; --none
removes the quota. It fails if the quota has a limit that no flag names; 0
removes a limit. A write that would exceed a quota is rejected. Removals, and
writes that do not increase usage, are always allowed.

An unquoted * in PATH matches any one key, and the quota limits each match
separately. A quota on the path of a match replaces the pattern's. The list
shows the 10 fullest matches of each pattern.`,
		Example: `  node quotas
  node quotas users --items 100000 --bytes 67108864
  node quotas 'tenants.*' --items 10000
  node quotas users --none`,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) > 1 {
				return cli.Usagef(cmd, "quotas takes only PATH: unexpected argument %q", args[1])
			}
			if set := limits != (api.Usage{}); len(args) == 1 && set == none || len(args) == 0 && (set || none) {
				return cli.Usagef(cmd, "setting a quota needs PATH and either limits or --none")
			}
			if len(args) > 0 {
				flags.Path, pattern, err = parseQuotaTarget(args[0])
			}
			if err != nil {
				return cli.Usagef(cmd, "PATH: %w", err)
			}
			return nil
		},
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().Uint64Var(&limits.Items, "items", 0, "maximum `number` of items below PATH, at all levels")
	cmd.Flags().Uint64Var(&limits.Bytes, "bytes", 0, "maximum `size` of all keys and values, such as 64MB")
	cmd.Flags().Uint64Var(&limits.Children, "children", 0, "maximum `number` of direct children")
	cmd.Flags().BoolVar(&none, "none", false, "remove the quota")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		if len(args) > 0 {
			if !none {
				err := checkLimitsNamed(ctx, cmd, nodes, flags.Path, pattern)
				if err != nil {
					return "", err
				}
			}
			if pattern != "" {
				return revisionText(nodes.SetQuotaPattern(ctx, pattern, limits, raw))
			}
			return revisionText(nodes.SetQuota(ctx, flags.Path, limits, raw))
		}
		quotas, err := nodes.Quotas(ctx, raw)
		if err != nil || flags.JSON {
			return "", err
		}
		patterns, err := nodes.QuotaPatterns(ctx)
		if err != nil {
			return "", err
		}
		status, err := nodes.Status(ctx)
		memory := memoryText(status.Memory)
		if isSmallMirror(status) {
			memory = smallMirrorText(status)
		}
		return strings.TrimSuffix(quotaTable(quotas, patterns)+"\n"+memory, "\n"), err
	})
}

// parseQuotaTarget returns the path in text, or its canonical pattern if it has an unquoted *.
func parseQuotaTarget(text string) (path tree.Path, pattern string, err error) {
	path, err = cli.ParsePath(text)
	if err == nil || !strings.Contains(text, "*") {
		return path, "", err
	}
	group, err := tree.Internals.ParseGroup(term.QuoteEscapedKeys(text))
	return nil, group.String(), err
}

// currentLimits returns the limits of pattern, or of path if pattern is empty.
func currentLimits(ctx context.Context, nodes *client.Client, path tree.Path, pattern string) (api.Usage, error) {
	if pattern != "" {
		patterns, err := nodes.QuotaPatterns(ctx)
		for _, p := range patterns {
			if p.Pattern == pattern {
				return p.Quota, nil
			}
		}
		return api.Usage{}, err
	}
	quotas, err := nodes.Quotas(ctx)
	for _, q := range quotas {
		if q.Path == path.String() {
			return q.Quota, nil
		}
	}
	return api.Usage{}, err
}

// checkLimitsNamed returns an error if the quota of the path or pattern has a limit that the command's flags do not name,
// which the write would remove. Copying that limit into the write could bring back a stale one.
func checkLimitsNamed(ctx context.Context, cmd *cobra.Command, nodes *client.Client, path tree.Path, pattern string) error {
	named := cmd.Flags().Changed
	if named("items") && named("bytes") && named("children") {
		return nil
	}
	current, err := currentLimits(ctx, nodes, path, pattern)
	if err != nil {
		return fmt.Errorf("reading the current quota, because --items, --bytes or --children is not set: %w", err)
	}
	var omitted []string
	check := func(flag string, limit uint64) {
		if limit != 0 && !named(flag) {
			omitted = append(omitted, fmt.Sprintf("--%s %d", flag, limit))
		}
	}
	check("items", current.Items)
	check("bytes", current.Bytes)
	check("children", current.Children)
	if len(omitted) > 0 {
		return cli.Usagef(cmd, "the quota has other limits: add %s to keep them, or set a limit to 0 to remove it", strings.Join(omitted, " "))
	}
	return nil
}

func quotaTable(quotas []api.Quota, patterns []api.QuotaPattern) string {
	if len(quotas)+len(patterns) == 0 {
		return "no quotas are set"
	}
	var rows []string
	for _, q := range quotas {
		rows = append(rows, quotaRow(q))
	}
	for _, p := range patterns {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\tmatches: %d", term.EscapeUnprintable(p.Pattern),
			limitText(p.Quota.Items), limitText(p.Quota.Bytes), limitText(p.Quota.Children), p.Matches))
		for _, q := range p.Fullest {
			rows = append(rows, "  "+quotaRow(q))
		}
	}
	return term.Table("PATH\tITEMS\tBYTES\tCHILDREN\tUSED", rows)
}

func quotaRow(q api.Quota) string {
	return fmt.Sprintf("%s\t%s\t%s\t%s\t%.0f%%", term.Path(q.Path),
		usageText(q.Usage.Items, q.Quota.Items), usageText(q.Usage.Bytes, q.Quota.Bytes), usageText(q.Usage.Children, q.Quota.Children), 100*q.Share)
}

// limitText formats a limit of a pattern.
func limitText(limit uint64) string {
	if limit == 0 {
		return "-"
	}
	return fmt.Sprintf("%d each", limit)
}

// usageText formats a usage with its limit, if there is one.
func usageText(usage, limit uint64) string {
	if limit == 0 {
		return fmt.Sprint(usage)
	}
	return fmt.Sprintf("%d/%d", usage, limit)
}

// memoryWarning is the percentage of the memory limit from which nodes log a warning too.
const memoryWarning = 80

// memoryText returns lines that describe the use of the memory limit, or "" if there is no limit.
func memoryText(m api.Memory) string {
	if m.Limit <= 0 {
		return ""
	}
	percent := 100 * m.State / m.Limit
	text := fmt.Sprintf("memory: the state uses %s of %s (%d%%); the budget of %s sets the limit\n",
		term.ByteSize(m.State), term.ByteSize(m.Limit), percent, term.EscapeUnprintable(m.LimitedBy))
	if percent >= memoryWarning {
		text += "warning: at the limit, writes that grow the state fail; remove data or raise --memory-budget\n"
	}
	return text
}
