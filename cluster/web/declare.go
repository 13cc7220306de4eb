package web

import (
	"cmp"
	"context"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
)

// requireDeclare returns an error unless the caller may make the declarations of t. It also asks for
// Admin, because a Rights function that compares levels does not know that Admin includes Declare.
func (c *call) requireDeclare(t cluster.Transaction) error {
	for _, d := range t.Declarations() {
		if err := c.require(Declare, d.Path); err != nil && !c.rights(Admin, d.Path) {
			return err
		}
	}
	return nil
}

func recipeOf(d cluster.Declaration) api.Recipe {
	return api.Recipe{Path: d.Path.String(), Kind: d.Kind, Class: d.Class.String()}
}

// recipes serves one page of the declared paths at or below a path.
func (h *handler) recipes(ctx context.Context, c *call) error {
	path := c.pathOrRoot()
	if err := c.require(Read, path); err != nil {
		return err
	} else if c.limit == 0 {
		return requestparse.Invalid("parameter limit must be from 1 to %d", MaxListed)
	}
	t, err := h.read(ctx, c.options)
	if err != nil {
		return err
	}
	page := api.Recipes{Revision: t.Revision(), Recipes: []api.Recipe{}}
	var states statePage
	if text := cmp.Or(c.r.URL.Query().Get("state"), "false"); text == "true" {
		states.in = h.inspector(c)
	} else if text != "false" {
		return requestparse.Invalid("state %.40q is neither true nor false", text)
	}
	if d, ok := h.node.Declared(path); ok && len(d.Path) < len(path) && c.rights(Read, d.Path) {
		page.Within = new(recipeOf(d))
	}
	size := 0
	list := h.node.Declarations
	if states.in != nil {
		list = nodehook.Open(h.node.Internals()).RecentDeclarations
	}
	for d := range list(cluster.DeclarationFilter{Kind: c.kind, Prefix: path, After: c.after}) {
		if n := len(page.Recipes); n == c.limit || size > maxRecipeListBytes || states.full() {
			page.Next = page.Recipes[n-1].Kind + ":" + page.Recipes[n-1].Path
			break
		}
		listed := recipeOf(d)
		page.Recipes, size = append(page.Recipes, listed), size+len(listed.Path)
		if states.in != nil {
			states.add(d, listedEntries)
		}
	}
	if err := states.fill(ctx, c, page.Recipes); err != nil {
		return err
	}
	h.addRates(page.Recipes)
	return respond(c.w, http.StatusOK, page)
}

// maxRecipeListBytes ends a list of recipes with long paths early, so that the response stays small.
const maxRecipeListBytes = 64 << 10

// keptReasons says why a revert leaves a recipe of each class alone.
var keptReasons = map[cluster.Class]string{
	cluster.ClassLive:     "it describes running processes; reverting its own path takes back its permanent items",
	cluster.ClassProgress: "it records finished work; reverting its own path takes it back",
	cluster.ClassSequence: "its number never decreases",
}

// keptRecipes describes the first recipes that a revert leaves alone, and counts the others.
func keptRecipes(kept []cluster.Declaration) (listed []api.KeptRecipe, omitted int) {
	size := 0
	for _, d := range kept {
		if len(listed) == defaultListed || size > maxRecipeListBytes {
			break
		}
		r := api.KeptRecipe{Recipe: recipeOf(d), Reason: keptReasons[d.Class]}
		listed, size = append(listed, r), size+len(r.Path)
	}
	return listed, len(kept) - len(listed)
}

// checkRecipe fails if the path of r has another use in the node's local state.
func (h *handler) checkRecipe(c *call, r cluster.Recipe) error {
	return c.rights.Redact(h.node.CheckRecipe(r))
}

// confirmRecipe is like checkRecipe, but fails only after a linearizable read, as a write would.
func (h *handler) confirmRecipe(ctx context.Context, c *call, r cluster.Recipe) error {
	if h.checkRecipe(c, r) == nil {
		return nil
	}
	_, err := h.node.Read(ctx)
	return cmp.Or(err, h.checkRecipe(c, r))
}
