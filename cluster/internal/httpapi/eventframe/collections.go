package eventframe

import (
	"encoding/json"
	"maps"

	"example.com/gstate/tree"
)

// collections locates the parts of a query's result that select from a collection. A feed sends a collection that
// does not exist as an empty one. Its caller would otherwise learn when any other caller stores the first record.
// A nil *collections has no such part.
type collections struct {
	// empty stands for this part if it is missing. It is null if the part then stays missing.
	empty tree.Value
	// fields is for the named fields of this part, and each for all of its children.
	fields map[string]*collections
	each   *collections
}

// shapeOf returns the decoded JSON form of the query's shape, or nil if the query reads a whole value.
// The part of a shape that a Go type describes has no filter, so it counts as a whole value.
func shapeOf(query tree.Query) any {
	var form any
	_ = json.Unmarshal([]byte(tree.Internals.Untyped(query).String()), &form) // that text is always JSON
	if at, _ := form.(map[string]any); at["_"] == "$at" {
		return at["query"]
	}
	return form
}

// collectionsOf returns the collections of a shape. top reports that it is the whole shape of a query. Below the top, only a
// filter or a pattern counts, because the first record of any other collection is part of the result anyway.
func collectionsOf(shape any, top bool) *collections {
	form, _ := shape.(map[string]any)
	inner, isMap := form["_"]
	if !isMap {
		return collectionsOfFields(form)
	}
	c := &collections{each: collectionsOf(inner, false)}
	switch selects := top || form["where"] != nil || form["match"] != nil; {
	case !selects && c.each == nil:
		return nil
	case !selects:
	case inner == "$count":
		c.empty = tree.IntValue(0)
	case form["keyed"] == true:
		c.empty = tree.ObjectValue(nil)
	default:
		c.empty = tree.ArrayValue()
	}
	return c
}

func collectionsOfFields(form map[string]any) *collections {
	c := &collections{fields: map[string]*collections{}}
	for name, shape := range form {
		field := collectionsOf(shape, false)
		if field != nil {
			c.fields[name] = field
		}
	}
	if len(c.fields) == 0 {
		return nil
	}
	// The first record also creates the parents of its collection.
	if filled := c.fill(tree.ObjectValue(nil)); filled.Len() > 0 {
		c.empty = filled
	}
	return c
}

// hidesAbsence reports whether a missing part is sent as empty.
func (c *collections) hidesAbsence() bool { return c != nil && c.empty.Kind() != tree.Null }

// nested reports whether there are collections below the top of this part.
func (c *collections) nested() bool { return c != nil && (c.fields != nil || c.each != nil) }

// fill returns the existing part v with the missing collections below it added.
func (c *collections) fill(v tree.Value) tree.Value {
	switch {
	case !c.nested():
	case v.Kind() == tree.Array && c.each != nil:
		elements := elementsOf(v)
		for i := range elements {
			elements[i] = c.each.fill(elements[i])
		}
		return tree.ArrayValue(elements...)
	case v.Kind() == tree.Object:
		members := maps.Collect(v.Members())
		for key, member := range members {
			members[key] = c.each.fill(c.fields[key].fill(member))
		}
		for name, field := range c.fields {
			if _, exists := members[name]; !exists && field.hidesAbsence() {
				members[name] = field.empty
			}
		}
		return tree.ObjectValue(members)
	}
	return v
}
