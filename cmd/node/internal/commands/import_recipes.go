package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// An import replaces data. It must not change a live recipe, whose holders rely on their entries, or lower
// a sequence, whose numbers would repeat. This file puts their current items into the imported tree.

// protectedRecipe is a recipe that an import must respect. It is live unless it is a sequence or has a detail.
type protectedRecipe struct {
	path     tree.Path
	kind     string
	sequence bool
	// entries lists the items of a live recipe.
	entries []tree.Path
	// detail names what the import has kept of a queue or a schedule.
	detail string
}

// protectedRecipes lists the live recipes and sequences at or below path, and separately those that record progress.
// It fails if path is within their items.
func protectedRecipes(ctx context.Context, nodes *client.Client, path tree.Path) (found, progress []protectedRecipe, _ error) {
	protected := func(r api.Recipe) bool { return r.Class == api.ClassLive || r.Class == api.ClassSequence }
	for filter := (client.RecipeFilter{Path: path}); ; {
		page, err := nodes.Recipes(ctx, filter, api.MaxListed, client.Linearizable())
		if err != nil {
			return nil, nil, err
		} else if page.Within != nil && protected(*page.Within) {
			if err := checkOutside(ctx, nodes, path, *page.Within); err != nil {
				return nil, nil, err
			}
		}
		for _, r := range page.Recipes {
			at, err := tree.ParsePath(r.Path)
			if err != nil {
				return nil, nil, err
			} else if protected(r) {
				found = append(found, protectedRecipe{path: at, kind: r.Kind, sequence: r.Class == api.ClassSequence})
			} else if r.Class == api.ClassProgress {
				progress = append(progress, protectedRecipe{path: at, kind: r.Kind})
			}
		}
		if filter.After = page.Next; page.Next == "" {
			return found, progress, nil
		}
	}
}

// checkOutside fails if path is within an item of the recipe above it.
func checkOutside(ctx context.Context, nodes *client.Client, path tree.Path, above api.Recipe) error {
	at, err := tree.ParsePath(above.Path)
	r, within := protectedRecipe{path: at, kind: above.Kind, sequence: above.Class == api.ClassSequence}, false
	for n := len(at) + 1; n <= len(path) && err == nil && !within; n++ {
		within, err = r.hasEntryAt(ctx, nodes, path[:n])
	}
	if !within {
		return err
	}
	return &cli.HintedError{Err: fmt.Errorf("%s is within the recipe at %s (%s), which an import must not change", path, above.Path, above.Kind),
		Hint: "choose another --prefix", Code: cli.ExitWrongKind}
}

// itemsIn returns the paths at which the file's items give way to those of r. next is the file's item at its path.
func (r protectedRecipe) itemsIn(next tree.Item) []tree.Path {
	if r.sequence {
		return []tree.Path{r.path}
	}
	items := slices.Clip(r.entries)
	for key, child := range next.Children() {
		// An exported entry would never expire.
		if owned.IsPart(r.kind, key) || r.kind == recipe.KindLock && owned.LooksLikeEntry(key, child.IsLeaf()) {
			items = append(items, r.path.Child(key))
		}
	}
	return items
}

// keepRecipes returns imported with the recipes as they are in current, except for the sequences that
// imported raises. It also returns the recipes that it has kept.
func keepRecipes(imported, current *tree.Tree, recipes []protectedRecipe) (_ *tree.Tree, kept []protectedRecipe, _ error) {
	edit := imported.Edit()
	for _, r := range recipes {
		for n := range r.path {
			if above, ok := imported.Get(r.path[:n]); ok && above.Kind() != tree.Object {
				return nil, nil, &cli.HintedError{Err: fmt.Errorf("the imported %s is not an object, so it would remove the recipe at %s (%s)", r.path[:n], r.path, r.kind),
					Hint: "leave it out of the file, or remove the recipe first; nothing was changed", Code: cli.ExitWrongKind}
			}
		}
		next, _ := imported.Get(r.path)
		now, _ := current.Get(r.path)
		if r.sequence && next.Kind() == tree.Int && next.Value().Int() >= now.Value().Int() {
			continue
		}
		var err error
		if next.Exists() && next.Kind() != tree.Object {
			err = edit.Delete(r.path)
		}
		r.entries = r.itemsIn(next)
		err = errors.Join(err, r.removeFrom(edit))
		for _, at := range r.entries {
			if item, exists := current.Get(at); exists {
				err = errors.Join(err, edit.Set(at, item.Value()))
			}
		}
		if err != nil {
			return nil, nil, err
		}
		kept = append(kept, r)
	}
	return edit.Tree(), kept, nil
}

// keepRecipesBelow is keepRecipes for an import at prefix.
func keepRecipesBelow(ctx context.Context, nodes *client.Client, prefix tree.Path, imported *tree.Tree) (_ *tree.Tree, kept []protectedRecipe, _ error) {
	recipes, progress, err := protectedRecipes(ctx, nodes, prefix)
	if err != nil {
		return nil, nil, err
	}
	outside, err := queuesOutside(ctx, nodes, prefix)
	if err != nil || len(recipes)+len(progress) == 0 && outside == nil {
		return imported, nil, err
	}
	current, err := readItem(ctx, nodes, prefix, client.Linearizable())
	if errors.Is(err, client.ErrNotFound) || len(recipes) == 0 && errors.Is(err, client.ErrTooLarge) { // an item too large to read can still be replaced
		return imported, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	for i, r := range recipes {
		item, _ := current.Get(r.path)
		if recipes[i].entries, err = r.findEntries(ctx, nodes, imported, item); err != nil {
			return nil, nil, err
		}
	}
	recipes = slices.DeleteFunc(recipes, func(r protectedRecipe) bool { return !r.sequence && len(r.entries) == 0 })
	merged, kept, err := keepRecipes(imported, current, recipes)
	if err != nil {
		return nil, nil, err
	}
	edit := merged.Edit()
	kept = slices.Concat(kept, keepPauses(edit, current, progress), keepLetters(edit, current, prefix, outside))
	return edit.Tree(), kept, nil
}

// stateWithRecipes downloads the cluster's state if that has any recipe, and otherwise returns an empty one.
func (r *restoreFlags) stateWithRecipes(cmd *cobra.Command) (cluster.Backup, error) {
	nodes, err := r.Client(cmd)
	if err != nil {
		return cluster.Backup{}, err
	}
	defer nodes.Close()
	if page, err := nodes.Recipes(cmd.Context(), client.RecipeFilter{}, 1, client.Linearizable()); err != nil || len(page.Recipes) == 0 {
		return cluster.Backup{Tree: tree.New()}, err
	}
	return download(cmd, &r.ClientFlags, false, io.Discard)
}

// replacedRecipes returns the durable recipes of current for which imported has an item of the same type.
func replacedRecipes(imported *tree.Tree, current cluster.Backup) []cluster.Declaration {
	return slices.DeleteFunc(current.Declarations(), func(d cluster.Declaration) bool {
		now, _ := current.Tree.Get(d.Path)
		next, exists := imported.Get(d.Path)
		return d.Class == cluster.ClassLive || !exists || next.Kind() != now.Kind()
	})
}

// keepAllRecipes is keepRecipes for an import that replaces the state. The restore itself preserves temporary
// items and raises sequences, atomically, so b gets only the permanent items.
func keepAllRecipes(b, current cluster.Backup) (_ cluster.Backup, kept []protectedRecipe, err error) {
	recipes, permanent := liveRecipes(current), current.Tree.Edit()
	for _, r := range recipes {
		err = errors.Join(err, r.removeFrom(permanent))
	}
	for _, item := range current.Temporary() {
		err = errors.Join(err, permanent.Delete(item.Path))
	}
	for _, d := range current.Declarations() {
		if d.Class == cluster.ClassSequence {
			recipes = append(recipes, protectedRecipe{path: d.Path, kind: d.Kind, sequence: true})
		}
	}
	if err != nil {
		return b, nil, err
	}
	if b.Tree, kept, err = keepRecipes(b.Tree, permanent.Tree(), recipes); err != nil {
		return b, nil, err
	}
	b, err = withLiveDeclarations(b, current)
	return b, kept, err
}

// withLiveDeclarations gives b, which has no lifetimes, the declarations of the live recipes whose items it has taken
// from current. A backup exposes its lifetimes only in its encoding, so they pass through that without the items.
func withLiveDeclarations(b, current cluster.Backup) (cluster.Backup, error) {
	var encoded bytes.Buffer
	current.Tree = tree.New()
	_, _ = current.WriteTo(&encoded) // a buffer does not fail
	decoded, err := fsm.DecodeBackup(&encoded)
	if err != nil {
		return b, err
	}
	decoded.Lives = owned.DeclarationsFor(b.Tree, decoded.Lives, cluster.ClassLive)
	_ = decoded.Encode(&encoded)
	declared, err := cluster.ReadBackup(&encoded)
	declared.Cluster, declared.Time, declared.Tree = b.Cluster, b.Time, b.Tree
	return declared, err
}

// reportKept tells the user which recipes the import leaves alone.
func reportKept(cmd *cobra.Command, kept []protectedRecipe) {
	var live, sequences, details []string
	for _, r := range kept {
		if name := recipeName(r.path, r.kind); r.sequence {
			sequences = append(sequences, name)
		} else if r.detail != "" {
			details = append(details, r.detail+" of "+name)
		} else {
			live = append(live, name)
		}
	}
	var parts []string
	if len(live) > 0 {
		parts = append(parts, term.Count(len(live), "recipe")+" of running processes: "+firstNames(live))
	}
	if len(sequences) > 0 {
		parts = append(parts, term.Count(len(sequences), "sequence")+" that must not decrease: "+firstNames(sequences))
	}
	if len(details) > 0 {
		parts = append(parts, firstNames(details))
	}
	if len(parts) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "left alone", strings.Join(parts, "; "))
	}
}

func recipeName(path tree.Path, kind string) string {
	return term.Path(path.String()) + " (" + kind + ")"
}

// firstNames lists the first few names.
func firstNames(names []string) string {
	const shown = 3
	if len(names) > shown {
		names = append(slices.Clip(names[:shown]), "...")
	}
	return strings.Join(names, ", ")
}
