package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// classNames has the name of each cluster.Class at its number.
var classNames = []string{
	cluster.ClassData: api.ClassData, cluster.ClassLive: api.ClassLive, cluster.ClassProgress: api.ClassProgress, cluster.ClassSequence: api.ClassSequence,
}

// declareForm returns the form of the operations "declare" and "consume".
func declareForm(declare func(cluster.Recipe) cluster.Op) form[cluster.Op] {
	return form[cluster.Op]{required: "kind", optional: []string{"class", "adopt"}, read: func(clause fields, name string) (cluster.Op, error) {
		r, err := readRecipe(clause, name)
		return declare(r), err
	}}
}

// readRecipe parses the recipe whose path is in the named field. The write validates the kind.
func readRecipe(clause fields, name string) (r cluster.Recipe, err error) {
	if r.Path, err = clause.path(name); err != nil {
		return r, err
	} else if len(r.Path) == 0 {
		return r, invalid("%s: the root cannot be a recipe", name)
	}
	kind, err := clause.value("kind")
	if r.Kind = kind.Str(); err != nil || kind.Kind() != tree.String {
		return r, invalid("kind %.40s is not a string", clause["kind"].text)
	}
	if clause.has("class") {
		text, _ := clause.value("class")
		class := slices.Index(classNames, text.Str())
		if class < 0 {
			return r, invalid("class %.40s is not one of %q", clause["class"].text, classNames)
		}
		r.Class = cluster.Class(class)
	}
	if clause.has("adopt") {
		adopt, err := clause.value("adopt")
		if err != nil || adopt.Kind() != tree.Bool {
			return r, invalid("adopt %.40s is neither true nor false", clause["adopt"].text)
		} else if adopt.Bool() {
			r.Accepts = func(cluster.Existing) bool { return true }
		}
	}
	return r, nil
}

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
		return invalid("parameter limit must be from 1 to %d", MaxListed)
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
		return invalid("state %.40q is neither true nor false", text)
	}
	if d, ok := h.node.Declared(path); ok && len(d.Path) < len(path) && c.rights(Read, d.Path) {
		page.Within = new(recipeOf(d))
	}
	size := 0
	list := h.node.Declarations
	if states.in != nil {
		list = h.node.RecentDeclarations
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

// parseRecipeCursor parses api.Recipes.Next. The empty text starts a listing.
func parseRecipeCursor(text string) (cluster.Declaration, error) {
	kind, rest, _ := strings.Cut(text, ":")
	path, err := tree.ParsePath(rest)
	if text != "" && (err != nil || kind == "" || len(path) == 0) {
		return cluster.Declaration{}, invalid(`after %.40q is not KIND:PATH, as in the field "next" of the previous page`, text)
	}
	return cluster.Declaration{Kind: kind, Path: path}, nil
}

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
