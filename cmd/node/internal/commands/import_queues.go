package commands

import (
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// An import under a prefix replaces the queues and schedules there. Like a restore, it keeps their pauses, which are
// an operator's orders. It also keeps the dead letters of the queues that it does not replace.

// keepPauses adds the current pauses of recipes to edit, and returns the recipes that have one. It omits
// a pause whose place has another use in the file.
func keepPauses(edit *tree.Edit, current *tree.Tree, recipes []protectedRecipe) (kept []protectedRecipe) {
	for _, r := range recipes {
		at := r.path.Child(fsm.PausedKey)
		if pause, _ := current.Get(at); pause.Kind() == tree.Int && addIfVacant(edit, at, pause) {
			r.detail = "the pause"
			kept = append(kept, r)
		}
	}
	return kept
}

// keepLetters adds the current dead letters of the queues that outside accepts to edit, and returns the queues that have any.
// An import at the letters' own path replaces them.
func keepLetters(edit *tree.Edit, current *tree.Tree, prefix tree.Path, outside func(tree.Path) bool) (kept []protectedRecipe) {
	item, _ := current.Get(prefix)
	owned.Letters(prefix, item, func(at tree.Path, letter tree.Item, queue tree.Path) {
		if len(at) > len(prefix)+1 && outside != nil && outside(queue) && addIfVacant(edit, at, letter) &&
			!slices.ContainsFunc(kept, func(r protectedRecipe) bool { return r.path.Equal(queue) }) {
			kept = append(kept, protectedRecipe{path: queue, kind: recipe.KindQueue, detail: "the dead letters"})
		}
	})
	return kept
}

// queuesOutside returns a test for the paths of the queues outside prefix, or nil if there are none. If the caller may not
// list those, the test accepts any path outside prefix.
func queuesOutside(ctx context.Context, nodes *client.Client, prefix tree.Path) (func(tree.Path) bool, error) {
	queues := map[string]bool{}
	for filter := (client.RecipeFilter{Kind: recipe.KindQueue}); ; {
		page, err := nodes.Recipes(ctx, filter, api.MaxListed, client.Linearizable())
		if errors.Is(err, client.ErrForbidden) {
			return func(path tree.Path) bool { return !path.HasPrefix(prefix) }, nil
		} else if err != nil {
			return nil, err
		}
		for _, r := range page.Recipes {
			if at, err := tree.ParsePath(r.Path); err == nil && !at.HasPrefix(prefix) {
				queues[at.String()] = true
			}
		}
		if filter.After = page.Next; page.Next == "" {
			break
		}
	}
	if len(queues) == 0 {
		return nil, nil
	}
	return func(path tree.Path) bool { return queues[path.String()] }, nil
}

// addIfVacant adds item to edit, unless that would displace an item of the file.
func addIfVacant(edit *tree.Edit, path tree.Path, item tree.Item) bool {
	for n := 1; n <= len(path); n++ {
		if other, exists := edit.Get(path[:n]); exists && (n == len(path) || other.Kind() != tree.Object) {
			return false
		}
	}
	return edit.Set(path, item.Value()) == nil
}
