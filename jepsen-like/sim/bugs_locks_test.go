package sim

import (
	"context"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func unguard(n node) node { return unguarded{n} }

func seeNobody(n node) node {
	return recipesOn{n, func(by recipe.Node) recipe.Node { return emptyTree{by} }}
}

func neverRefresh(n node) node {
	return recipesOn{n, func(by recipe.Node) recipe.Node { return recipeDropper{by} }}
}

// unguarded sends fenced writes without their lock's condition.
type unguarded struct{ node }

func (n unguarded) Guard(op cluster.Op, _ cluster.Condition) cluster.Op { return op }

// recipesOn wraps the node that recipes use.
type recipesOn struct {
	node
	wrap func(recipe.Node) recipe.Node
}

func (n recipesOn) Recipes() recipe.Node { return n.wrap(n.node.Recipes()) }

// emptyTree returns an empty tree, so that a waiter sees nobody ahead in the queue.
type emptyTree struct{ recipe.Node }

func (n emptyTree) Tree() *tree.Tree { return tree.New() }

// recipeDropper is like dropper, for recipes.
type recipeDropper struct{ recipe.Node }

func (n recipeDropper) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if len(ops) == 1 {
		return cluster.Result{}, nil
	}
	return n.Node.Apply(ctx, ops...)
}
