package recipe

import (
	"iter"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Change is the event passed to a [Reaction]'s handler. Normally it describes one
// change to the query's result, with that change's own Revision. If Synced or Reset
// is set, it holds the whole result at Revision instead, and the handler must
// reconcile against it.
type Change struct {
	cluster.Event
	leadership *Leadership
	// root is the query's path.
	root tree.Path
}

// Token returns the active instance's fencing token. It stays the same until the
// instance loses its lease or stops, and is greater than that of every previously
// active instance.
func (c Change) Token() uint64 { return c.leadership.Token() }

// Condition returns a write condition that is true while this instance is the
// active one. Afterwards, a write with the condition fails with [ErrLost]; see
// [Held.Condition].
func (c Change) Condition() cluster.Condition { return c.leadership.Condition() }

// Children yields the key and the whole old and new value of each child of the query's
// result that was added, changed or deleted, in key order. Unlike
// [cluster.Event.Changes], it reports the first child like any other, and a change deep
// inside a child as a change of that child. If no earlier result is known, as in a
// reaction's first event, it yields every child as added.
//
// It suits [tree.Subtree] queries. If a query's result is a list, the keys are positions.
func (c Change) Children() iter.Seq2[string, tree.Delta] {
	return func(yield func(string, tree.Delta) bool) {
		current, previous := c.Results()
		now, before := childrenOf(current), childrenOf(previous)
		for _, key := range c.changedKeys(now, before) {
			delta := tree.Delta{Path: c.root.Child(key)}
			delta.Old, delta.Was = before.get(key)
			delta.New, delta.Is = now.get(key)
			if (delta.Was != delta.Is || !delta.Old.Equal(delta.New)) && !yield(key, delta) {
				return
			}
		}
	}
}

// changedKeys returns the keys of the children that may differ. While a subtree exists, that takes
// time proportional to the change.
func (c Change) changedKeys(now, before children) (keys []string) {
	whole := !now.item.Exists() || !before.item.Exists()
	if !whole {
		for _, delta := range c.Changes() {
			if whole = len(delta.Path) == len(c.root); whole {
				break
			}
			keys = append(keys, delta.Path[len(c.root)])
		}
	}
	if whole {
		keys = append(now.keys(), before.keys()...)
	}
	slices.SortFunc(keys, tree.CompareKeys)
	return slices.Compact(keys)
}

// children gives access to the children of a query's result: a subtree's item, or else a value.
type children struct {
	item  tree.Item
	value tree.Value
}

func childrenOf(result *tree.Result) (c children) {
	if result == nil {
		return c
	}
	if c.item = result.Item(); !c.item.Exists() {
		c.value, _ = result.Value()
	}
	return c
}

func (c children) get(key string) (tree.Value, bool) {
	if child, ok := c.item.Child(key); ok {
		return child.Value(), true
	}
	return c.value.Get(key)
}

func (c children) keys() (keys []string) {
	for key := range c.item.Children() {
		keys = append(keys, key)
	}
	for key := range c.value.Members() {
		keys = append(keys, key)
	}
	for i := range c.value.Elements() {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}
