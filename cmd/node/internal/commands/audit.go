package commands

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newAuditCommand() *cobra.Command {
	var flags logFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "List administrative actions with their time and caller",
		Long: `audit lists the cluster's audit trail, newest first: membership changes,
leadership transfers, settings, quotas, compactions, backup downloads,
restores, imports, reverts, and interventions in recipes. It needs admin
permission. Every member and mirror has the same trail.

With --json it prints one object per record. A note on standard error says
how to continue, or how many records the trail has discarded.`,
		Example: `  node audit
  node audit --since 24h --author anna
  node audit --limit 0 --json`,
		Args: cli.Arguments(),
	}
	flags.register(cmd, "records", "sequence `number`")
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		options, err := flags.options(cmd)
		if err != nil {
			return err
		}
		var records []api.AuditRecord
		page, limit := api.Audit{Next: flags.before}, cmp.Or(flags.limit, math.MaxInt)
		for more := true; more; more = page.Next != 0 && len(records) < limit {
			if page, err = nodes.Audit(cmd.Context(), page.Next, limit-len(records), options...); err != nil {
				return err
			}
			records = append(records, page.Records...)
		}
		if len(records) == 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "no records")
		} else if err := printAudit(cmd.OutOrStdout(), records, flags.JSON); err != nil {
			return err
		}
		if page.Next != 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "for earlier records, use --before %d\n", page.Next)
		} else if page.Discarded > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "the trail is full and has discarded %d of its records; see the members' logs for those\n", page.Discarded)
		}
		return nil
	})
	return cmd
}

// logFlags are the flags of the commands that list entries with a time and an author, newest first.
type logFlags struct {
	readFlags
	limit  int
	before uint64
	since  timeValue
	author string
}

// register adds the flags to cmd. entries and position are the help's words for what is listed, and for its order.
func (f *logFlags) register(cmd *cobra.Command, entries, position string) {
	flags := cmd.Flags()
	flags.IntVarP(&f.limit, "limit", "n", 20, "maximum number of "+entries+" to list, or 0 for all")
	flags.Uint64Var(&f.before, "before", 0, "list only the "+entries+" before this "+position)
	flags.Var(&f.since, "since", "list only the "+entries+" from this `time` on: RFC 3339, or a duration ago such as 10m")
	flags.StringVar(&f.author, "author", "", "list only the "+entries+" of the caller or node with this `name`")
	f.readFlags.register(cmd)
	f.Register(cmd)
}

// options returns the consistency and the filters that the flags request. Its error is a usage error.
func (f *logFlags) options(cmd *cobra.Command) ([]client.Option, error) {
	if f.limit < 0 {
		return nil, cli.Usagef(cmd, "--limit %d: want 0 or more", f.limit)
	}
	if f.author == "" && cmd.Flags().Changed("author") {
		return nil, cli.Usagef(cmd, "--author is empty: omit the flag to list all authors")
	}
	options, err := f.readFlags.options(cmd)
	return slices.Concat(options, optionIf(f.since.text != "", client.SinceTime(f.since.at)), optionIf(f.author != "", client.ByAuthor(f.author))), err
}

func printAudit(out io.Writer, records []api.AuditRecord, asJSON bool) error {
	if asJSON {
		encoder := json.NewEncoder(out)
		encoder.SetEscapeHTML(false)
		for _, r := range records {
			if err := encoder.Encode(r); err != nil {
				return err
			}
		}
		return nil
	}
	var rows []string
	for _, r := range records {
		var arguments []string
		for _, name := range slices.Sorted(maps.Keys(r.Arguments)) {
			arguments = append(arguments, auditWord(name)+"="+auditWord(r.Arguments[name]))
		}
		rows = append(rows, fmt.Sprintf("%d\t%s\t%s\t%s\t%s", r.Sequence, r.Time.Format(time.RFC3339), auditWord(r.Author), auditWord(r.Action), strings.Join(arguments, " ")))
	}
	_, err := fmt.Fprintln(out, term.Table("NUMBER\tTIME\tAUTHOR\tACTION\tARGUMENTS", rows))
	return err
}

// auditWord quotes text that could pass for another argument, cell or record.
func auditWord(text string) string {
	if quoted := strconv.Quote(text); text == "" || strings.ContainsAny(text, " =") || quoted[1:len(quoted)-1] != text {
		return quoted
	}
	return text
}
