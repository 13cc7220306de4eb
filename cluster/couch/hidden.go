package couch

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// A client sees a link that leaves the database as null, and does not see the fields that begin with an underscore.
// It cannot send either back, so its write keeps them.

// keepHidden returns the content that a client has sent for an existing document, with what the client could not see.
func (d database) keepHidden(found document, given tree.Value) (tree.Value, error) {
	members := maps.Collect(given.Members())
	for key, stored := range found.item.Children() {
		member, sent := members[key]
		switch {
		case sent:
			kept, ok := d.keepLinks(stored.Value(), member)
			if !ok {
				return tree.Value{}, forbidden("Cannot write %q: an array in its field %.60q has links to items outside the database, which read as null. "+
					"Leave the elements that have them as they are, or remove them in a write of their own.", found.id, key)
			}
			members[key] = kept
		case strings.HasPrefix(key, "_") && !slices.Contains(specialMembers, key):
			members[key] = stored.Value()
		}
	}
	return tree.ObjectValue(members), nil
}

// keepLinks returns given, with each null that stands for a link of stored replaced by that link. ok is false if
// it is unclear which nulls do.
func (d database) keepLinks(stored, given tree.Value) (kept tree.Value, ok bool) {
	switch {
	case !contains(stored, d.isOutside):
	case stored.Kind() == tree.Link && given.Kind() == tree.Null:
		return stored, true
	case stored.Kind() == tree.Array && given.Kind() == tree.Array:
		return d.keepElements(stored, given)
	case stored.Kind() == tree.Object && given.Kind() == tree.Object:
		members := maps.Collect(given.Members())
		for key, member := range stored.Members() {
			sent, exists := members[key]
			if !exists {
				continue
			}
			members[key], ok = d.keepLinks(member, sent)
			if !ok {
				return given, false
			}
		}
		return tree.ObjectValue(members), true
	}
	return given, true
}

// keepElements is keepLinks for arrays. It pairs elements only if the client sees them as equal, because a
// position does not identify an element.
func (d database) keepElements(stored, given tree.Value) (kept tree.Value, ok bool) {
	// alike has the stored elements that look the same, and the positions of the given ones that do.
	type alike struct {
		stored []tree.Value
		places []int
		hidden bool
	}
	groups := make(map[string]*alike)
	for _, element := range stored.Elements() {
		text := d.looks(element)
		if groups[text] == nil {
			groups[text] = new(alike)
		}
		g := groups[text]
		g.stored, g.hidden = append(g.stored, element), g.hidden || contains(element, d.isOutside)
	}
	var elements []tree.Value
	addsNull := false
	for i, element := range given.Elements() {
		elements = append(elements, element)
		g := groups[d.looks(element)]
		if g != nil {
			g.places = append(g.places, i)
		}
		if g == nil || len(g.places) > len(g.stored) {
			addsNull = addsNull || contains(element, func(v tree.Value) bool { return v.Kind() == tree.Null })
		}
	}
	for _, g := range groups {
		switch {
		case !g.hidden:
		case len(g.places) == len(g.stored):
			for i, place := range g.places {
				elements[place], _ = d.keepLinks(g.stored[i], elements[place]) // equal looks leave no doubt
			}
		case len(g.places) > 0 || addsNull: // a new element with a null may be an edited one
			return given, false
		}
	}
	return tree.ArrayValue(elements...), true
}

// looks returns a text that is equal for values that a JavaScript client cannot tell apart, such as 1 and 1.0.
func (d database) looks(v tree.Value) string {
	text := d.exportLinks(v).String()
	var parsed any
	err := json.Unmarshal([]byte(text), &parsed)
	if err != nil {
		return text
	}
	canonical, _ := json.Marshal(parsed) // what was JSON can be encoded
	return string(canonical)
}

func isLink(v tree.Value) bool { return v.Kind() == tree.Link }

// isOutside reports whether v is a link to an item outside the database.
func (d database) isOutside(v tree.Value) bool {
	return v.Kind() == tree.Link && !v.Link().HasPrefix(d.path)
}

// contains reports whether v or a value inside it matches.
func contains(v tree.Value, matches func(tree.Value) bool) bool {
	for _, element := range v.Elements() {
		if contains(element, matches) {
			return true
		}
	}
	for _, member := range v.Members() {
		if contains(member, matches) {
			return true
		}
	}
	return matches(v)
}
