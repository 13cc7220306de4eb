package world

import (
	"context"
	"iter"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Node is the part of cluster.Node that clients use. Bugs are injected by wrapping it.
type Node interface {
	Transact(ctx context.Context, run func(View) error) (cluster.Result, error)
	Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error)
	Read(ctx context.Context) (*tree.Tree, error)
	ReadWithin(ctx context.Context, staleness time.Duration) (*tree.Tree, error)
	Tree() *tree.Tree
	Status() cluster.Status
	Outcome(ctx context.Context, id cluster.WriteID) (cluster.Result, error)
	Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error]
	TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error)
	History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error]
	PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*cluster.RevertPlan, error)
	Audit(before uint64) (iter.Seq[cluster.AuditRecord], error)
	// Since wraps cluster.Since.
	Since(revision uint64) cluster.WatchOption
	// Expire wraps cluster.Expire.
	Expire(path tree.Path, ttl time.Duration) cluster.Op
	// Guard fences an operation with an owner's condition.
	Guard(op cluster.Op, held cluster.Condition) cluster.Op
	// Recipes returns the node for recipes.
	Recipes() recipe.Node
}

// View is the interface of a transaction.
type View interface {
	List(path tree.Path) []int
	Append(path tree.Path, element int) error
	Set(path tree.Path, list []int) error
	// Keys returns the keys of an item's children, using a query if byQuery is set.
	Keys(path tree.Path, byQuery bool) []string
	Insert(path tree.Path) error
	Remove(path tree.Path) error
}

// Bug wraps a node with a faulty implementation.
type Bug func(Node) Node

// NoBug is the Bug that leaves a node correct.
func NoBug(n Node) Node { return n }

// Wrap returns a node as the clients see it, with the injected bug.
func (w *World) Wrap(n *cluster.Node) Node { return w.Bug(correct{n}) }

// correct is a node without an injected bug.
type correct struct{ *cluster.Node }

func (s correct) Transact(ctx context.Context, run func(View) error) (cluster.Result, error) {
	return s.Node.Transact(ctx, func(tx *cluster.Tx) error { return run(correctView{tx}) })
}

func (s correct) Expire(path tree.Path, ttl time.Duration) cluster.Op {
	return cluster.Expire(path, ttl)
}

func (s correct) Since(revision uint64) cluster.WatchOption { return cluster.Since(revision) }

func (s correct) Guard(op cluster.Op, held cluster.Condition) cluster.Op { return op.If(held) }

func (s correct) Recipes() recipe.Node { return s.Node }

type correctView struct{ tx *cluster.Tx }

func (v correctView) List(path tree.Path) []int {
	value, _ := v.tx.Get(path)
	return Elements(value)
}

func (v correctView) Append(path tree.Path, element int) error {
	return v.tx.Do(cluster.Append(path, element))
}

func (v correctView) Set(path tree.Path, list []int) error {
	return v.tx.Do(cluster.Set(path, list))
}

func (v correctView) Keys(path tree.Path, byQuery bool) []string {
	if !byQuery {
		return v.tx.Keys(path)
	}
	query, err := tree.Subtree(path).Select(tree.Keys())
	if err != nil {
		panic(err) // the query is constant
	}
	var keys []string
	found, _ := v.tx.Query(query)
	for _, key := range found.Elements() {
		keys = append(keys, key.Str())
	}
	return keys
}

func (v correctView) Insert(path tree.Path) error { return v.tx.Do(cluster.Insert(path, true)) }

func (v correctView) Remove(path tree.Path) error { return v.tx.Do(cluster.Remove(path)) }

// Elements returns the elements of an array of integers.
func Elements(value tree.Value) []int {
	list := make([]int, 0, value.Len())
	for _, element := range value.Elements() {
		list = append(list, int(element.Int()))
	}
	return list
}
