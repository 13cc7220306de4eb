package commands

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

const partitionsHeading = "PARTITIONS\tINSTANCES\tUNOWNED"

func newPartitionsCommand() *cobra.Command {
	view := &recipeView{plural: "partitions", kinds: []string{recipe.KindPartitions}, heading: partitionsHeading, row: partitionsRow, detail: partitionsDetail}
	view.absence = "; if you expect a set, none of its instances is running, and none of its partitions is served"
	return view.command(&cobra.Command{
		Use:   "partitions [PATH]",
		Short: "Show which instance serves which partitions",
		Long: `partitions lists the sets of partitions at or below PATH, and counts those
without an owner. A set whose instances are all gone stores nothing, and is
not listed.

If PATH is itself a set, a second table has the partitions of each instance.
For a reconciler, a third has the entries that have hung or failed longest,
and then those that have been given up longest. It has up to 5 of each kind for
each instance, and 20 of each in all. A call counts as hung after a minute.
ENTRY is the entry's path, or its bare key if the collection is a Map, and is
shown only if the entry exists and you may read it. SINCE starts again when
another instance takes over the entry. The errors are in the instance's log.

Supervisors and reconcilers are listed too, because both assign their entries
by partition.`,
		Example: `  node partitions
  node partitions shards.customers`,
	})
}

func partitionsRow(r api.Recipe) string {
	p := r.Partitions
	if p == nil {
		return stateRow(partitionsHeading, r)
	}
	return fmt.Sprintf("%d\t%d\t%d", p.Count, p.Instances, p.Unowned)
}

func partitionsDetail(_ context.Context, _ *client.Client, _ tree.Path, r api.Recipe) (string, error) {
	if r.Partitions == nil {
		return "", nil
	}
	var rows []string
	for _, owner := range r.Partitions.Owners {
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s", formatWord(owner.Instance), len(owner.Partitions), numberRanges(owner.Partitions)))
	}
	if unowned := r.Partitions.UnownedPartitions; len(unowned) > 0 {
		rows = append(rows, fmt.Sprintf("(no owner)\t%d\t%s", len(unowned), numberRanges(unowned)))
	}
	return term.Table("INSTANCE\tCOUNT\tPARTITIONS", rows) + entriesTable(r.Partitions), nil
}

// entriesTable formats a reconciler's stuck and given-up entries, if there are any, to follow another table.
func entriesTable(p *api.PartitionsState) string {
	var rows []string
	addRow := func(key, state string, since time.Time, instance string) {
		shownKey := "(deleted or not readable)"
		if key != "" {
			shownKey = formatWord(key)
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s", shownKey, state, timeCell(since), formatWord(instance)))
	}
	for _, e := range p.Stuck {
		state := "failing"
		if e.Hung {
			state = "hung"
		}
		addRow(e.Key, state, e.Since, e.Instance)
	}
	for _, e := range p.GivenUp {
		addRow(e.Key, "given-up", e.Since, e.Instance)
	}
	if len(rows) == 0 {
		return ""
	}
	return "\n\n" + term.Table("ENTRY\tSTATE\tSINCE\tINSTANCE", rows)
}

// numberRanges formats ascending numbers, as in "0-3,7".
func numberRanges(numbers []int) string {
	var ranges []string
	for len(numbers) > 0 {
		n, text := 1, fmt.Sprint(numbers[0])
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		if n > 1 {
			text += fmt.Sprint("-", numbers[n-1])
		}
		ranges, numbers = append(ranges, text), numbers[n:]
	}
	return cmp.Or(strings.Join(ranges, ","), "-")
}
