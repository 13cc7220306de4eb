package cluster

import (
	"fmt"
	"maps"
	"strconv"

	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// mapRecipes separates the entries of a Map or a Group from the items of the recipes that are declared at or below its root.
type mapRecipes struct {
	state   fsm.State
	entries tree.Group
	root    tree.Path
	// none reports that there is no such recipe.
	none bool
}

func recipesIn(state fsm.State, entries tree.Group) mapRecipes {
	r := mapRecipes{state: state, entries: entries, root: entries.Root()}
	for range state.Declarations(DeclarationFilter{Prefix: r.root}) {
		return r
	}
	r.none = true
	return r
}

// count returns the number of recipes that can own a part of the entry at path.
func (r mapRecipes) count(path tree.Path) (n int) {
	if r.none {
		return 0
	}
	d, declared := r.state.Declared(path[:len(path)-1])
	if declared && len(d.Path) >= len(r.root) {
		n++
	}
	for range r.state.Declarations(DeclarationFilter{Prefix: path}) {
		n++
	}
	return n
}

// needsWhole reports whether only the other children can tell if an entry has data beside its recipes, because its fields have none.
func (r mapRecipes) needsWhole(path tree.Path, stored record.Record) bool {
	if !stored.Partial || r.count(path) == 0 {
		return false
	}
	_, items := r.split(path, stored.Value)
	return items.whole || stored.Value.Len() == 0
}

// recipeItems is the part of a value that belongs to recipes: the whole value, or parts of some children.
type recipeItems struct {
	whole    bool
	value    tree.Value
	children map[string]recipeItems
}

// split returns what a migration sees of the entry at path, and the items that it must not change.
func (r mapRecipes) split(path tree.Path, stored tree.Value) (tree.Value, recipeItems) {
	if r.count(path) == 0 {
		return stored, recipeItems{}
	}
	return r.splitAt(path, stored)
}

func (r mapRecipes) splitAt(path tree.Path, v tree.Value) (tree.Value, recipeItems) {
	whole := recipeItems{whole: true, value: v}
	if r.owns(path, v) {
		return tree.Value{}, whole
	}
	if !isContainer(v) {
		return v, recipeItems{}
	}
	items, members, taken := recipeItems{value: v, children: map[string]recipeItems{}}, membersOf(v), 0
	for key, child := range members {
		data, inner := r.splitAt(path.Child(key), child)
		if !inner.whole && len(inner.children) == 0 {
			continue
		}
		items.children[key], members[key] = inner, data
		if inner.whole {
			taken++
		}
		switch {
		case !inner.whole:
		case r.isSequence(path.Child(key), child): // a record may read the number as one of its fields
			members[key] = child
		case v.Kind() == tree.Object: // an element stays as null, so that the others keep their positions
			delete(members, key)
		}
	}
	switch {
	case len(items.children) == 0:
		return v, recipeItems{}
	case taken == v.Len():
		return tree.Value{}, whole
	}
	return containerOf(v.Kind(), members), items
}

// isSequence reports whether v, which a recipe owns at path, is the number of a sequence.
func (r mapRecipes) isSequence(path tree.Path, v tree.Value) bool {
	d, _ := r.state.Declared(path)
	return d.Class == ClassSequence && !isContainer(v)
}

// owns reports whether the whole item at path, which has the value v, belongs to a recipe.
func (r mapRecipes) owns(path tree.Path, v tree.Value) bool {
	d, declared := r.state.Declared(path)
	switch {
	case !declared || len(d.Path) < len(r.root):
		return false
	case d.Class == ClassData:
		// A declared collection of records, or a counter in a record, is also the user's data.
		return len(d.Path) == len(path) && (isContainer(v) || len(path) == r.entries.Depth())
	case len(d.Path) == len(path) && (!isContainer(v) || v.Len() == 0):
		return true
	case owned.HasParts(d.Kind) && owned.RecordsProgress(d.Kind) == (d.Class == ClassProgress):
		return len(path) > len(d.Path) && owned.IsPart(d.Kind, path[len(d.Path)])
	case d.Class == ClassLive && len(d.Path) < r.entries.Depth()-1:
		// The recipe is above the entry's parent, so a TTL of the entry is the user's. A wildcard may have led into one of its records.
		for length := len(d.Path) + 1; length < r.entries.Depth(); length++ {
			if r.hasLifetime(path[:length]) {
				return true
			}
		}
		return false
	case d.Class == ClassLive:
		return len(path) > len(d.Path) && r.hasLifetime(path)
	}
	return true
}

// hasLifetime reports whether the item at path has a TTL or an owner.
func (r mapRecipes) hasLifetime(path tree.Path) bool {
	_, leased := r.state.Lease(path)
	ephemeral, dependent := r.state.Owners(path)
	return leased || ephemeral || dependent
}

// errNoPlaceForRecipe means that a migrated entry lacks the object or the array element that holds a recipe.
var errNoPlaceForRecipe = fmt.Errorf("%w: the result has no place for a recipe inside the entry", ErrWrongKind)

// joined returns data with the items at their former paths.
func (items recipeItems) joined(data tree.Value) (tree.Value, error) {
	switch {
	case items.whole:
		return items.value, nil
	case len(items.children) == 0:
		return data, nil
	case data.Kind() != items.value.Kind() && (data.Kind() != tree.Null || items.value.Kind() == tree.Array):
		return tree.Value{}, errNoPlaceForRecipe
	}
	members := membersOf(data)
	for key, inner := range items.children {
		member, exists := members[key]
		if !exists && data.Kind() == tree.Array {
			return tree.Value{}, errNoPlaceForRecipe
		}
		var err error
		if members[key], err = inner.joined(member); err != nil {
			return tree.Value{}, err
		}
	}
	return containerOf(items.value.Kind(), members), nil
}

func isContainer(v tree.Value) bool { return v.Kind() == tree.Object || v.Kind() == tree.Array }

// membersOf returns the children of an object or an array by their keys.
func membersOf(v tree.Value) map[string]tree.Value {
	members := maps.Collect(v.Members())
	for i, element := range v.Elements() {
		members[strconv.Itoa(i)] = element
	}
	return members
}

// containerOf is the inverse of membersOf.
func containerOf(kind tree.Kind, members map[string]tree.Value) tree.Value {
	if kind == tree.Object {
		return tree.ObjectValue(members)
	}
	elements := make([]tree.Value, len(members))
	for i := range elements {
		elements[i] = members[strconv.Itoa(i)]
	}
	return tree.ArrayValue(elements...)
}
