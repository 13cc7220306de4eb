package bugs

import (
	"context"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Unguard sends fenced writes without their condition.
func Unguard(n world.Node) world.Node { return unguarded{n} }

// HideWaiters grants a lock to every new waiter.
func HideWaiters(n world.Node) world.Node {
	return recipesOn{n, func(by recipe.Node) recipe.Node { return newestOnly{by} }}
}

// NeverRefresh drops the writes with which recipes refresh their leases.
func NeverRefresh(n world.Node) world.Node {
	return recipesOn{n, func(by recipe.Node) recipe.Node { return recipeDropper{by} }}
}

// unguarded sends fenced writes without their lock's condition.
type unguarded struct{ world.Node }

func (n unguarded) Guard(op cluster.Op, _ cluster.Condition) cluster.Op { return op }

// recipesOn wraps the node that recipes use.
type recipesOn struct {
	world.Node
	wrap func(recipe.Node) recipe.Node
}

func (n recipesOn) Recipes() recipe.Node { return n.wrap(n.Node.Recipes()) }

// newestOnly hides all but the newest entry of each lock's queue, so that a waiter that has just
// joined sees nobody ahead of it.
type newestOnly struct{ recipe.Node }

func (n newestOnly) Tree() *tree.Tree {
	state := n.Node.Tree()
	var hide cluster.Transaction
	locks, _ := state.Get(tree.Path{"locks"})
	for name, queue := range locks.Children() {
		newest := uint64(0)
		for _, entry := range queue.Children() {
			newest = max(newest, entry.Created())
		}
		for key, entry := range queue.Children() {
			if entry.Created() < newest {
				hide.Then = append(hide.Then, cluster.Remove(tree.Path{"locks", name, key}))
			}
		}
	}
	if hidden, _, err := hide.Try(state); err == nil {
		return hidden
	}
	return state
}

// recipeDropper is like dropper, for recipes.
type recipeDropper struct{ recipe.Node }

func (n recipeDropper) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if len(ops) <= 2 { // a refresh also declares its recipe
		return cluster.Result{}, nil
	}
	return n.Node.Apply(ctx, ops...)
}
