package client

import (
	"context"
	"net/http"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Recipe describes a recipe to [Declare] and [Consume].
type Recipe struct {
	// Path is where the recipe stores its items.
	Path tree.Path
	// Kind names the recipe, with 1 to 64 lowercase letters, digits, dots and hyphens.
	Kind string
	// Class is one of the classes in package api, such as [api.ClassLive]. The default is [api.ClassData].
	Class string
	// Adopt accepts an undeclared item at Path as the recipe's own, for example after an import.
	Adopt bool
}

// Declare declares the path of r until the item there is deleted. Add it to each transaction that may create
// that item. It needs the permission "declare" on the path. The transaction fails with [ErrWrongKind] if
// the path holds undeclared data and r.Adopt is false, if it has another kind, or if it lies among
// another recipe's own items.
func Declare(r Recipe) Op { return r.op("declare") }

// Consume is like [Declare], and also gives the transaction the bounded room that consumers have beyond
// quotas and the limits on memory and disk space. A transaction with an else branch gets no room.
func Consume(r Recipe) Op { return r.op("consume") }

func (r Recipe) op(name string) Op {
	fields := clause{name: keys(r.Path), "kind": r.Kind}
	if r.Class != "" {
		fields["class"] = r.Class
	}
	if r.Adopt {
		fields["adopt"] = true
	}
	return Op{fields}
}

// RecipeFilter selects the recipes that [Client.Recipes] lists. The zero value selects all.
type RecipeFilter struct {
	// Path selects the recipes at or below it. The caller needs read permission on it.
	Path tree.Path
	// Kind, if not empty, is the only kind selected.
	Kind string
	// After is [api.Recipes].Next of the previous page, or empty for the first page.
	After string
	// State asks for the state of each recipe.
	State bool
}

// Recipes returns one page of at most limit declared paths, ordered by kind and then by path. limit is at
// least 1, and is capped at [api.MaxListed].
func (c *Client) Recipes(ctx context.Context, filter RecipeFilter, limit int, options ...Option) (api.Recipes, error) {
	r := request{caller: "Recipes", method: http.MethodGet, path: "/v1/recipes"}.with(options).at(filter.Path)
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	r.set("kind", filter.Kind)
	r.set("after", filter.After)
	if filter.State {
		r.set("state", "true")
	}
	return decode[api.Recipes](ctx, c, r, nil)
}
