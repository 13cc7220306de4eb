package commands

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

func newExportCommand() *cobra.Command {
	var flags backupFlags
	cmd := &cobra.Command{
		Use:   "export FILE|-",
		Short: "Save the state as JSON",
		Long: `export saves the state as JSON for other programs, without revisions and
quotas. Integers, floats, byte strings and links keep their types, so import
restores equal values. An array with removed elements is saved without gaps.

JSON has no lifetimes. If the state has leased or keep-while items, export
therefore exits with status 8 until --temporary says to skip them, or to keep
them as permanent items. Use backup to save them with their lifetimes.

export leaves out what describes running processes: ephemeral items, locks,
elections, semaphores, barriers, members and partitions. It saves queues,
schedules, reactions, counters and IDs. With --list-recipes, it lists their
paths under the top-level key "$recipes", from which import declares them.`,
		Example: `  node export - | jq .users
  node export monday.json --from monday.gstate`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	from := cmd.Flags().String("from", "", "read the state from this backup `file` instead of a node")
	var options exportOptions
	cmd.Flags().BoolVar(&options.listRecipes, "list-recipes", false, "add a list of the recipes, so that an import into another cluster declares them")
	cmd.Flags().BoolVar(&options.everything, "include-temporary", false, "like --temporary keep, but also export ephemeral items and recipes such as locks")
	registerTemporary(cmd, &options.temporary, "leased and keep-while items")
	cmd.Flags().BoolVar(&options.keepGaps, "keep-gaps", false, "export an array with removed elements as an object, with its indexes as keys")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if options.everything && options.temporary == api.SkipTemporary {
			return cli.Usagef(cmd, "--include-temporary cannot be combined with --temporary skip")
		}
		var exported foundBackup
		if *from != "" {
			exported, err = readBackup(cmd, *from)
		} else {
			exported.Backup, err = download(cmd, &flags.ClientFlags, flags.local, io.Discard)
		}
		if err != nil {
			return err
		}
		return export(cmd, args[0], exported.Backup, options)
	}
	return cmd
}

// recipeItems returns a test for the temporary items that belong to a recipe. They are claims and indexes, whose
// omission loses no data.
func recipeItems(recipes []cluster.Declaration) func(tree.Path) bool {
	declared := make(map[string]string, len(recipes))
	for _, d := range recipes {
		declared[d.Path.String()] = d.Kind
	}
	return func(path tree.Path) bool {
		for n := 1; n < len(path); n++ {
			kind, ok := declared[path[:n].String()]
			if ok && (!owned.HasParts(kind) || owned.IsPart(kind, path[n])) {
				return true
			}
		}
		return false
	}
}

// exportOptions has the flags that select what export writes.
type exportOptions struct {
	temporary                         api.TemporaryChoice
	everything, keepGaps, listRecipes bool
}

// selection is the part of a backup that export writes.
type selection struct {
	items *tree.Tree
	// included and omitted list the temporary items to report, and live the names of the omitted recipes.
	included, omitted []cluster.TemporaryItem
	live              []string
}

// selectItems removes from b what describes running processes, and applies choice to the other temporary items.
func selectItems(b cluster.Backup, choice api.TemporaryChoice) (s selection, err error) {
	edit := b.Tree.Edit()
	for _, r := range liveRecipes(b) {
		err = errors.Join(err, r.removeFrom(edit))
		s.live = append(s.live, recipeName(r.path, r.kind))
	}
	gone := func(item cluster.TemporaryItem) bool {
		_, remains := edit.Get(item.Path)
		return !remains
	}
	temporary := slices.DeleteFunc(b.Temporary(), func(item cluster.TemporaryItem) bool {
		// Without its pointer, an imported queue would not show its dead letters to operators.
		return gone(item) || !item.Leased && !item.Ephemeral && strings.HasPrefix(item.Path[len(item.Path)-1], owned.PointerPrefix)
	})
	inRecipe := recipeItems(b.Declarations())
	var data, ofDatabases []cluster.TemporaryItem
	for _, item := range temporary {
		switch {
		case inRecipe(item.Path):
		case item.Ephemeral:
			s.omitted = append(s.omitted, item)
		case !item.Leased && owned.DatabaseOf(item.Path) != nil: // the CouchDB API ties it to its database again
			ofDatabases = append(ofDatabases, item)
			continue
		default:
			data = append(data, item)
			continue
		}
		err = errors.Join(err, edit.Delete(item.Path))
	}
	switch data = slices.DeleteFunc(data, gone); {
	case choice == api.KeepTemporary:
		s.included = data
	case choice == api.SkipTemporary:
		s.omitted = append(s.omitted, data...)
		for _, item := range data {
			err = errors.Join(err, edit.Delete(item.Path))
		}
	case len(data) > 0:
		return s, &cli.HintedError{
			Err:  fmt.Errorf("JSON cannot hold the lifetimes of %s", temporaryText(data)),
			Hint: temporaryHint + "; backup saves them with their lifetimes", Code: cli.ExitWrongKind,
		}
	}
	for _, item := range ofDatabases {
		_, remains := edit.Get(owned.DatabaseOf(item.Path))
		if !remains {
			err = errors.Join(err, edit.Delete(item.Path))
		}
	}
	s.items = edit.Tree()
	return s, err
}

// export writes the items of b to the named output.
func export(cmd *cobra.Command, name string, b cluster.Backup, options exportOptions) error {
	selected := selection{items: b.Tree, included: b.Temporary()}
	if !options.everything {
		var err error
		selected, err = selectItems(b, options.temporary)
		if err != nil {
			return err
		}
	}
	items, live := selected.items, selected.live
	edit := items.Edit()
	if !options.keepGaps {
		closed, err := closeGaps(edit, items, items.Root(), nil)
		if err != nil {
			return err
		}
		if closed > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "renumbered %s with gaps, and any links to their elements\n", term.Count(closed, "array"))
		}
	}
	if options.listRecipes {
		if err := addRecipeList(cmd, edit, items, b.Declarations(), options.keepGaps); err != nil {
			return err
		}
	}
	if err := writeFile(cmd.Context(), name, 0o600, cmd.OutOrStdout(), edit.Tree().Root().WriteJSON); err != nil {
		return err
	}
	if len(selected.included) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "included %s; an import makes them permanent\n", temporaryText(selected.included))
	}
	if len(selected.omitted) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "left out %s\n", temporaryText(selected.omitted))
	}
	if len(live) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "left out %s of running processes: %s\n", term.Count(len(live), "recipe"), firstNames(live))
	}
	if isStdout(name) {
		return nil
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "revision %d, %s, digest %v\n", b.Tree.Revision(), term.Count(items.Len(), "item"), items.Digest())
	return err
}

// temporaryText counts temporary items by kind, and names the first few.
func temporaryText(items []cluster.TemporaryItem) string {
	var leased, ephemeral, dependent int
	paths := make([]tree.Path, len(items))
	for i, item := range items {
		switch paths[i] = item.Path; {
		case item.Leased:
			leased++
		case item.Ephemeral:
			ephemeral++
		default:
			dependent++
		}
	}
	slices.SortFunc(paths, func(a, b tree.Path) int { return slices.CompareFunc(a, b, tree.CompareKeys) })
	var names []string
	for _, path := range paths {
		names = append(names, term.Path(path.String()))
	}
	return fmt.Sprintf("%d leased, %d ephemeral and %s (%s)", leased, ephemeral, term.Count(dependent, "keep-while item"), firstNames(names))
}

// hasGaps reports whether item is an array from which an inner element was removed.
func hasGaps(item tree.Item) bool {
	_, isArray := item.NextIndex()
	return isArray && item.Kind() != tree.Array
}

// closeGaps renumbers the arrays with gaps at and below item, which is at path in t, and the links
// into such arrays. It writes to edit, and returns the number of arrays. JSON could express a gap
// only as an object, which the array operations would reject after an import.
func closeGaps(edit *tree.Edit, t *tree.Tree, item tree.Item, path tree.Path) (closed int, err error) {
	if item.Kind() == tree.Link {
		return 0, edit.Replace(path, tree.LinkValue(renumbered(t, item.Value().Link())))
	}
	for key, child := range item.Children() {
		n, failed := closeGaps(edit, t, child, append(path, key))
		closed, err = closed+n, errors.Join(err, failed)
	}
	if err != nil || !hasGaps(item) {
		return closed, err
	}
	var elements []tree.Value
	array, _ := edit.Get(path)
	for _, element := range array.Children() {
		elements = append(elements, element.Value())
	}
	return closed + 1, edit.Replace(path, tree.ArrayValue(elements...))
}

// renumbered returns where a link's target is once the gaps in t are closed. A link into a gap
// must not come to name the next element, so it gets a key that no element has.
func renumbered(t *tree.Tree, target tree.Path) tree.Path {
	target, parent := slices.Clone(target), t.Root()
	for i, key := range target {
		child, exists := parent.Child(key)
		if hasGaps(parent) {
			if target[i] = strconv.Itoa(parent.Position(key)); !exists {
				target[i] = "removed"
			}
		}
		parent = child
	}
	return target
}
