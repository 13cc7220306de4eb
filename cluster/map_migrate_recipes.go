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

// mapRecipes separates the entries of a map from the items of the recipes that are declared at or below its path.
type mapRecipes struct {
	state fsm.State
	path  tree.Path
	// none reports that there is no such recipe.
	none bool
}

func recipesIn(state fsm.State, path tree.Path) mapRecipes {
	for range state.Declarations(DeclarationFilter{Prefix: path}) {
		return mapRecipes{state: state, path: path}
	}
	return mapRecipes{state: state, path: path, none: true}
}

// count returns the number of recipes that can own a part of the entry with the given key.
func (r mapRecipes) count(key string) (n int) {
	if r.none {
		return 0
	}
	if d, ok := r.state.Declared(r.path); ok && len(d.Path) == len(r.path) {
		n++
	}
	for range r.state.Declarations(DeclarationFilter{Prefix: r.path.Child(key)}) {
		n++
	}
	return n
}

// needsWhole reports whether only the other children can tell if an entry has data beside its recipes, because its fields have none.
func (r mapRecipes) needsWhole(key string, stored record.Record) bool {
	if !stored.Partial || r.count(key) == 0 {
		return false
	}
	_, items := r.split(key, stored.Value)
	return items.whole || stored.Value.Len() == 0
}

// recipeItems is the part of a value that belongs to recipes: the whole value, or parts of some children.
type recipeItems struct {
	whole    bool
	value    tree.Value
	children map[string]recipeItems
}

// split returns what a migration sees of the entry with the given key, and the items that it must not change.
func (r mapRecipes) split(key string, stored tree.Value) (tree.Value, recipeItems) {
	if r.count(key) == 0 {
		return stored, recipeItems{}
	}
	return r.splitAt(r.path.Child(key), stored)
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
	case !declared || len(d.Path) < len(r.path):
		return false
	case d.Class == ClassData:
		// A declared collection of records, or a counter in a record, is also the user's data.
		return len(d.Path) == len(path) && (isContainer(v) || len(path) == len(r.path)+1)
	case len(d.Path) == len(path) && (!isContainer(v) || v.Len() == 0):
		return true
	case owned.HasParts(d.Kind) && owned.RecordsProgress(d.Kind) == (d.Class == ClassProgress):
		return len(path) > len(d.Path) && owned.IsPart(d.Kind, path[len(d.Path)])
	case d.Class == ClassLive:
		_, leased := r.state.Lease(path)
		ephemeral, dependent := r.state.Owners(path)
		return len(path) > len(d.Path) && (leased || ephemeral || dependent)
	}
	return true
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
