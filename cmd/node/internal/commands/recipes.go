package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// RecipeCommands returns the commands that show and control locks, queues, schedules and partitions.
func RecipeCommands() []*cobra.Command {
	return []*cobra.Command{newRecipesCommand(), newLocksCommand(), newQueuesCommand(), newSchedulesCommand(), newPartitionsCommand()}
}

func newRecipesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recipes [PATH]",
		Short: "List the locks, queues, schedules and other recipes in use",
		Long: `recipes lists the declared paths at or below PATH with their kind and state,
ordered by kind and then by path. A recipe that stores nothing, such as a free
lock, is not listed. The commands locks, queues, schedules and partitions show
more about each kind.`,
		Example: `  node recipes
  node recipes billing --kind queue
  node recipes --limit 0 --json`,
	}
	view := &recipeView{plural: "recipes", kinds: []string{""}, heading: "KIND\tSTATE", row: func(r api.Recipe) string {
		return textCell(r.Kind) + "\t" + summaryCell(r.State)
	}}
	cmd.Flags().StringVar(&view.kinds[0], "kind", "", "list only the recipes of this `kind`, such as lock or queue")
	cli.CompleteFlag(cmd, "kind", cobra.FixedCompletions([]string{
		recipe.KindBarrier, recipe.KindCounter, recipe.KindIDs, recipe.KindLock, recipe.KindMembers, recipe.KindPartitions,
		recipe.KindQueue, recipe.KindReaction, recipe.KindSchedule, recipe.KindSemaphore,
	}, cobra.ShellCompDirectiveNoFileComp))
	return view.command(cmd)
}

// recipeView describes a command that lists recipes in a table.
type recipeView struct {
	plural string
	// absence continues the sentence that says that nothing is listed.
	absence string
	// kinds are the listed kinds in ascending order. The empty kind stands for all.
	kinds []string
	// heading and row give the columns after the path.
	heading string
	row     func(api.Recipe) string
	// detail, if not nil, returns what follows the table if PATH is itself a recipe.
	detail func(ctx context.Context, nodes *client.Client, path tree.Path, r api.Recipe) (string, error)
}

// command makes cmd list the recipes, and returns it.
func (v *recipeView) command(cmd *cobra.Command) *cobra.Command {
	var flags cli.ClientFlags
	var pages paging
	if cmd.HasSubCommands() { // otherwise "list" would be taken for a path, and show nothing
		cmd.AddCommand(v.command(&cobra.Command{Use: "list [PATH]", Aliases: []string{"ls"}, Short: "List the " + v.plural + ", as without a subcommand"}))
	}
	cmd.Args = flags.WithPath(func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 && cmd.HasSubCommands() {
			return cli.UnknownCommand(cmd, args[0])
		}
		return cli.OptionalArgument("PATH")(cmd, args)
	})
	cmd.ValidArgsFunction, cmd.SuggestionsMinimumDistance, cmd.PreRun = flags.CompletePath, 2, cli.NoteSlashes
	pages.register(cmd)
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		ctx := cmd.Context()
		list, err := v.list(ctx, nodes, flags.Path, pages)
		exact := v.detail != nil && len(list.Recipes) == 1 && list.Recipes[0].Path == flags.Path.String()
		if err == nil && exact {
			list.Recipes[0], err = nodes.Recipe(ctx, flags.Path, pages.left(0), client.AtRevision(list.Revision))
			if errors.Is(err, client.ErrNotFound) { // it has ended since the listing
				list.Recipes, exact, err = list.Recipes[:0], false, nil
			}
		}
		if err != nil {
			return err
		} else if flags.JSON {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(list)
		}
		var detail string
		if exact {
			if detail, err = v.detail(ctx, nodes, flags.Path, list.Recipes[0]); err != nil {
				return err
			}
		}
		return printPage(cmd, strings.TrimSpace(v.table(flags.Path, list)+"\n\n"+detail), list.Next)
	})
	return cmd
}

// list joins as many responses as the limit asks for.
func (v *recipeView) list(ctx context.Context, nodes *client.Client, path tree.Path, pages paging) (api.Recipes, error) {
	all := api.Recipes{Recipes: []api.Recipe{}}
	for _, kind := range v.kinds {
		filter := client.RecipeFilter{Path: path, Kind: kind, After: pages.after, State: true}
		for more := true; more; more = filter.After != "" {
			// At the limit, one more recipe shows whether the list continues.
			left := pages.left(len(all.Recipes))
			page, err := nodes.Recipes(ctx, filter, max(left, 1), client.AtRevision(all.Revision))
			if err != nil {
				return all, err
			}
			if left <= 0 && len(page.Recipes) > 0 {
				last := all.Recipes[len(all.Recipes)-1]
				all.Next = last.Kind + ":" + last.Path
				return all, nil
			}
			all.Revision, all.Within = cmp.Or(all.Revision, page.Revision), page.Within
			all.Recipes, filter.After = append(all.Recipes, page.Recipes...), page.Next
		}
	}
	return all, nil
}

func (v *recipeView) table(path tree.Path, list api.Recipes) string {
	var rows []string
	for _, r := range list.Recipes {
		rows = append(rows, term.Path(r.Path)+"\t"+v.row(r))
	}
	switch {
	case len(rows) > 0:
		return term.Table("PATH\t"+v.heading, rows)
	case list.Within != nil:
		return fmt.Sprintf("%s is part of the %s at %s", term.Path(path.String()), textCell(list.Within.Kind), term.Path(list.Within.Path))
	case len(path) > 0:
		return fmt.Sprintf("no %s are in use at or below %s%s", v.plural, term.Path(path.String()), v.absence)
	}
	return fmt.Sprintf("no %s are in use%s", v.plural, v.absence)
}

// stateRow is the row of a recipe whose items the node could not interpret.
func stateRow(heading string, r api.Recipe) string {
	return strings.Repeat("-\t", strings.Count(heading, "\t")) + textCell(r.State)
}

// paging holds the flags that select a part of a listing.
type paging struct {
	limit int
	after string
}

func (p *paging) register(cmd *cobra.Command) {
	cmd.Flags().IntVar(&p.limit, "limit", 100, "list at most this `number` of rows; 0 lists all")
	cmd.Flags().StringVar(&p.after, "after", "", "continue a listing at this `cursor`, which --json prints as \"next\"")
	cmd.Args = cobra.MatchAll(cmd.Args, func(cmd *cobra.Command, _ []string) error {
		if p.limit < 0 {
			return cli.Usagef(cmd, "--limit %d: want 0 or more", p.limit)
		}
		p.after = parseWord(p.after)
		return nil
	})
}

// left returns how many rows may follow those that are listed.
func (p paging) left(listed int) int { return cmp.Or(p.limit, math.MaxInt) - listed }

// printPage prints a listing, and says on stderr how to continue it unless next is empty.
func printPage(cmd *cobra.Command, text, next string) error {
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	if next != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "there are more: use --limit 0, or continue with --after '%s'\n", formatWord(next))
	}
	return err
}

// formatWord prints a key or a cursor so that parseWord accepts it, and that it is safe within a shell's single quotes.
// Unusual text becomes a JSON string.
func formatWord(text string) string {
	if text != "" && !slices.Contains([]byte(`"-`), text[0]) && !strings.ContainsAny(text, " '\n") && term.EscapeUnprintable(text) == text {
		return text
	}
	return strings.ReplaceAll(term.EscapeUnprintable(tree.StringValue(text).String()), "'", `\u0027`)
}

func parseWord(text string) (word string) {
	if strings.HasPrefix(text, `"`) && json.Unmarshal([]byte(text), &word) == nil {
		return word
	}
	return text
}

// textCell formats untrusted text for a table.
func textCell(text string) string {
	const width = 60
	return cmp.Or(term.FitToWidth(text, width), "-")
}

// summaryCell formats a recipe's summary for the last column of a table. Each summary that a node composes fits,
// because a reconciler's ends with the counts that matter most.
func summaryCell(summary string) string {
	const width = 250
	return cmp.Or(term.FitToWidth(summary, width), "-")
}

// textBlock formats all of an untrusted text. Each line is indented, so that none can pass for the program's own.
func textBlock(text string) string {
	return "  " + strings.ReplaceAll(term.EscapeUnprintable(strings.ReplaceAll(strings.TrimSpace(text), "\t", "    ")), "\n", "\n  ")
}

// secondsCell formats a duration for a table.
func secondsCell(seconds float64) string {
	const day = 24 * 60 * 60
	if seconds >= 3*day {
		return fmt.Sprintf("%.0f days", seconds/day)
	}
	return (time.Duration(math.Round(seconds)) * time.Second).String()
}

// timeCell formats a time with its distance from now.
func timeCell(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	text, ahead := t.Local().Format(time.RFC3339), float64(t.Unix()-time.Now().Unix())
	if ahead > 0 {
		return fmt.Sprintf("%s (in %s)", text, secondsCell(ahead))
	}
	return fmt.Sprintf("%s (%s ago)", text, secondsCell(-ahead))
}
