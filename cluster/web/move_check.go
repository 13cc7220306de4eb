package web

import (
	"cmp"
	"context"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// checkRelocation fails if r would lose or break something, given that it writes only the value of source.
func (h *handler) checkRelocation(ctx context.Context, c *call, r relocation, t *tree.Tree, source tree.Item) error {
	err := cmp.Or(h.checkNoRecipe(c, t, r.from), h.checkNoRecipe(c, t, r.to), checkNoGaps(r.from, source))
	if err == nil && r.move {
		err = cmp.Or(h.checkNoQuota(r.from), c.checkNoLinksTo(ctx, t, r.from))
	}
	// A new lifetime changes no revision, and only a move from protocol.ProtectLevel on detects it when it is applied.
	// This check therefore comes last.
	return cmp.Or(err, nodehook.Open(h.node.Internals()).CheckNoLifetimes(r.from))
}

func notPlain(format string, args ...any) error {
	return fmt.Errorf("%w: %s", cluster.ErrWrongKind, fmt.Sprintf(format, args...))
}

// describe names what is at path, if the caller may read that path.
func (c *call) describe(what string, path tree.Path) string {
	if !c.rights(Read, path) {
		return "an item that the caller may not read"
	}
	return fmt.Sprintf("the %s %v", what, path)
}

// checkNoRecipe fails if path contains a recipe, or lies among a recipe's own items.
func (h *handler) checkNoRecipe(c *call, t *tree.Tree, path tree.Path) error {
	for d := range h.node.Declarations(cluster.DeclarationFilter{Prefix: path}) {
		return notPlain("%s is a recipe", c.describe(d.Kind, d.Path))
	}
	for n := 1; n < len(path); n++ {
		d, ok := h.node.Declared(path[:n])
		if ok && len(d.Path) == n && (!owned.HasParts(d.Kind) || owned.IsPart(d.Kind, path[n])) {
			return notPlain("%v is part of a recipe: %s", path, c.describe(d.Kind, d.Path))
		}
	}
	for d := range h.node.Declarations(cluster.DeclarationFilter{Kind: recipe.KindQueue}) {
		queue, _ := t.Get(d.Path)
		for _, store := range owned.Stores(queue) {
			if store.HasPrefix(path) || path.HasPrefix(store) {
				return notPlain("%v overlaps the dead letters of %s", path, c.describe(d.Kind, d.Path))
			}
		}
	}
	return nil
}

// checkNoGaps fails if item contains an array with gaps, because the value of such an array is an object.
func checkNoGaps(path tree.Path, item tree.Item) (err error) {
	owned.Walk(path, item, func(at tree.Path, item tree.Item) bool {
		if _, isArray := item.NextIndex(); err == nil && isArray && item.Kind() != tree.Array {
			err = notPlain("%v is an array with gaps, and would become an object", at)
		}
		return err == nil
	})
	return err
}

// checkNoQuota fails if there is a quota at or below path, or a pattern whose first wildcard is below it.
func (h *handler) checkNoQuota(path tree.Path) error {
	pattern, found := nodehook.Open(h.node.Internals()).QuotaWithin(path)
	if found {
		return notPlain("%s has a quota, which would stay behind", pattern)
	}
	return nil
}

// checkNoLinksTo fails if a link anywhere in t leads to an item at or below path.
func (c *call) checkNoLinksTo(ctx context.Context, t *tree.Tree, path tree.Path) error {
	link := findLink(ctx, t, t.Root(), path)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("looking for links to %v: %w", path, context.Cause(ctx))
	case link != nil:
		return notPlain("%s links to %v or into it, and would dangle", c.describe("item", link), path)
	}
	return nil
}

// findLink returns the path, relative to parent, of a link to an item of t at or below path. It returns nil if there
// is none, or if ctx is done. It builds no other path, because every record of a large state may have a link.
func findLink(ctx context.Context, t *tree.Tree, parent tree.Item, path tree.Path) tree.Path {
	for key, child := range parent.Children() {
		switch {
		case !child.HasLinks():
		case ctx.Err() != nil:
			return nil
		case child.IsLeaf():
			if target := child.Value().Link(); target.HasPrefix(path) {
				if _, exists := t.Get(target); exists {
					return tree.Path{key}
				}
			}
		default:
			if rest := findLink(ctx, t, child, path); rest != nil {
				return append(tree.Path{key}, rest...)
			}
		}
	}
	return nil
}
