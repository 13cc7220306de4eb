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

// keepElements is like keepLinks, for arrays. The client may have reordered the array, so a position does not identify
// an element. Instead, the elements are grouped by how they appear to the client. For each group that has hidden links:
//
//   - If the client has sent as many elements as are stored, they are paired in order, and get their links back.
//   - If it has sent none, it has removed them. But if it has also added an element with a null, that may be
//     one of them after an edit, so ok is false.
//   - If it has sent any other number, it is unclear which elements remain, so ok is false.
func (d database) keepElements(stored, given tree.Value) (kept tree.Value, ok bool) {
	groups := make(map[string]*elementGroup)
	for _, element := range stored.Elements() {
		key := d.appearance(element)
		group := groups[key]
		if group == nil {
			group = new(elementGroup)
			groups[key] = group
		}
		group.stored = append(group.stored, element)
		group.hasHiddenLinks = group.hasHiddenLinks || contains(element, d.isOutside)
	}
	var elements []tree.Value
	addedNull := false // whether an element without a stored counterpart contains a null
	for i, element := range given.Elements() {
		elements = append(elements, element)
		group := groups[d.appearance(element)]
		if group != nil {
			group.givenAt = append(group.givenAt, i)
		}
		added := group == nil || len(group.givenAt) > len(group.stored)
		addedNull = addedNull || added && contains(element, isNull)
	}
	for _, group := range groups {
		removed := len(group.givenAt) == 0 && !addedNull
		if !group.hasHiddenLinks || removed {
			continue
		}
		if len(group.givenAt) != len(group.stored) {
			return given, false
		}
		for i, at := range group.givenAt {
			elements[at], _ = d.keepLinks(group.stored[i], elements[at]) // cannot fail, because both appear the same
		}
	}
	return tree.ArrayValue(elements...), true
}

// elementGroup holds the elements of an array that appear the same to a client.
type elementGroup struct {
	stored []tree.Value
	// givenAt holds the indexes of the group's elements in the array that the client has sent.
	givenAt []int
	// hasHiddenLinks reports whether a stored element contains a link to an item outside the database.
	hasHiddenLinks bool
}

// appearance returns a text that is equal for values that a JavaScript client cannot tell apart, such as 1 and 1.0.
func (d database) appearance(v tree.Value) string {
	text := d.exportLinks(v).String()
	var parsed any
	err := json.Unmarshal([]byte(text), &parsed)
	if err != nil {
		return text
	}
	canonical, _ := json.Marshal(parsed) // what was JSON can be encoded
	return string(canonical)
}

func isNull(v tree.Value) bool { return v.Kind() == tree.Null }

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
