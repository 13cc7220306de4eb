package commands

import (
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A live recipe consists of its entries. An export and an import treat the other items at its path as data.

// liveRecipes returns the live recipes of b that have entries.
func liveRecipes(b cluster.Backup) []protectedRecipe {
	declared := b.Declarations()
	recipes, index := make([]protectedRecipe, len(declared)), make(map[string]int, len(declared))
	for i, d := range declared {
		recipes[i], index[d.Path.String()] = protectedRecipe{path: d.Path, kind: d.Kind}, i
	}
	for _, item := range b.Temporary() {
		for n := len(item.Path); n > 0; n-- {
			if i, ok := index[item.Path[:n].String()]; ok {
				if declared[i].Class == cluster.ClassLive {
					recipes[i].entries = append(recipes[i].entries, item.Path)
				}
				break
			}
		}
	}
	return slices.DeleteFunc(recipes, func(r protectedRecipe) bool { return len(r.entries) == 0 })
}

// removeFrom removes the entries of r from edit, and the objects of r that they leave empty.
func (r protectedRecipe) removeFrom(edit *tree.Edit) error {
	for _, at := range r.entries {
		for empty := true; empty && len(at) >= len(r.path); {
			if err := edit.Delete(at); err != nil {
				return err
			}
			at = at[:len(at)-1]
			parent, _ := edit.Get(at)
			empty = parent.Kind() == tree.Object && parent.Len() == 0
		}
	}
	return nil
}

// findEntries returns the entries of r, whose current item is given.
func (r protectedRecipe) findEntries(ctx context.Context, nodes *client.Client, imported *tree.Tree, item tree.Item) ([]tree.Path, error) {
	entries, err := r.entriesBelow(ctx, nodes, imported, r.path, item)
	isHolder := func(at tree.Path) bool {
		key := at[len(r.path)]
		return !owned.IsPart(r.kind, key) || owned.UnitDepth(r.kind, key) > 0
	}
	if err != nil || slices.ContainsFunc(entries, isHolder) {
		return entries, err
	}
	// A live recipe has a holder. If none is where the built-in kind has them, a user's recipe has the same name.
	own, err := protectedRecipe{path: r.path}.entriesBelow(ctx, nodes, imported, r.path, item)
	return append(entries, own...), err
}

// entriesBelow returns the entries of r among the descendants of item, which is at path.
func (r protectedRecipe) entriesBelow(ctx context.Context, nodes *client.Client, imported *tree.Tree, path tree.Path, item tree.Item) (entries []tree.Path, _ error) {
	// The entries of a user's recipe can be anywhere, and reads do not show owners, so whatever the file lacks stays.
	custom := !owned.HasParts(r.kind) && r.kind != recipe.KindLock && r.kind != recipe.KindMembers
	for key, child := range item.Children() {
		at := path.Child(key)
		_, replaced := imported.Get(at)
		found := []tree.Path{at}
		if !custom || replaced {
			entry, err := r.hasEntryAt(ctx, nodes, at)
			if err == nil && !entry {
				if found = nil; custom {
					found, err = r.entriesBelow(ctx, nodes, imported, at, child)
				}
			}
			if err != nil {
				return nil, err
			}
		}
		entries = append(entries, found...)
	}
	return entries, nil
}

// hasEntryAt reports whether the item at path, which is below that of r, belongs to r.
func (r protectedRecipe) hasEntryAt(ctx context.Context, nodes *client.Client, path tree.Path) (bool, error) {
	if key := path[len(r.path)]; r.sequence || owned.HasParts(r.kind) {
		return r.sequence || owned.IsPart(r.kind, key), nil
	}
	item, err := nodes.Get(ctx, path, client.Linearizable())
	if errors.Is(err, client.ErrNotFound) {
		return false, nil
	}
	// A read shows neither an owner nor a lease that is about to expire, so the entry of a mutex is also known by its form.
	return item.TTL > 0 || r.kind == recipe.KindLock && owned.LooksLikeEntry(path[len(path)-1], string(item.Value) == "true"), err
}
