// Package preserve applies a change that was made through a Go type to the stored value, without
// losing what the type cannot represent: the fields of another release, links, and the difference
// between an absent field and a zero one.
//
// It is a three-way merge of stored, known (stored after a round trip through the type) and written
// (known after the change). DESIGN.md explains how it handles marshal methods and arrays.
package preserve

import (
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// Merge returns stored with the differences between known and written applied to it.
//
// The differences alone may fail t.ReadsBack, for example if an unmarshal method would upgrade the
// record again and undo the change. Merge then returns the result or the error of Rewrite, without
// the conversions and absent fields that the check does not need.
func Merge(stored, known, written tree.Value, t Type) (tree.Value, error) {
	if merged, ok := Differences(stored, known, written, t); ok {
		return merged, nil
	}
	r := rewriter{stored: stored, known: known, written: written, typ: t}
	if err := r.keepUnknown(); err != nil {
		return tree.Value{}, err
	}
	r.maximize(&r.leave, baseTrials)
	return r.best, nil
}

// Differences is like Merge, but returns false if the differences alone fail t.ReadsBack.
func Differences(stored, known, written tree.Value, t Type) (tree.Value, bool) {
	for _, m := range []merger{{keepOmitted: true, typ: t}, {typ: t}} {
		if merged := m.value(stored, known, written); t.ReadsBack(merged) {
			return merged, true
		}
	}
	return tree.Value{}, false
}

type merger struct {
	// keepOmitted assumes that an object that has disappeared is a struct that became zero under
	// omitzero, and keeps its unknown fields. Otherwise it was deleted, as a map's entry can be.
	keepOmitted bool
	typ         Type
}

// value merges one value. An absent stored or known value is null.
func (m merger) value(stored, known, written tree.Value) tree.Value {
	switch {
	case written.Equal(known):
		return stored
	case written.Kind() == tree.Array && known.Kind() == tree.Array:
		return m.array(stored, known, written)
	case written.Kind() != tree.Object:
		return written
	case stored.Kind() == tree.Object, stored.Kind() == tree.Null && known.Kind() == tree.Object:
		return m.object(stored, known, written)
	}
	return written
}

func (m merger) object(stored, known, written tree.Value) tree.Value {
	members := make(map[string]tree.Value, max(stored.Len(), written.Len()))
	// Field names match regardless of case, so a stored key may be a known field in another spelling.
	spellings := make(map[string]string)
	for key, value := range stored.Members() {
		members[key] = value
		if _, knows := known.Get(key); !knows {
			spellings[strings.ToLower(key)] = key
		}
	}
	// take removes the stored form of a changed field, and returns it with its key.
	take := func(key string) (string, tree.Value) {
		value, exists := members[key]
		delete(members, key)
		if other, ok := spellings[strings.ToLower(key)]; ok && other != key {
			if !exists {
				key, value = other, members[other]
			}
			delete(members, other)
		}
		return key, value
	}
	for key, old := range known.Members() {
		if _, remains := written.Get(key); remains {
			continue
		}
		if key, was := take(key); m.keepOmitted && was.Kind() == tree.Object && old.Kind() == tree.Object {
			if rest := m.object(was, old, tree.Value{}); rest.Len() > 0 {
				members[key] = rest
			}
		}
	}
	for key, value := range written.Members() {
		old, knows := known.Get(key)
		switch {
		case knows && value.Equal(old):
		case !knows && value.Kind() == tree.Null:
			key, _ := take(key)
			members[key] = value
		default:
			key, was := take(key)
			members[key] = m.value(was, old, value)
		}
	}
	return tree.ObjectValue(members)
}

func (m merger) array(stored, known, written tree.Value) tree.Value {
	was, old, elements := children(stored), children(known), children(written)
	var sourcesGuessed bool
	if m.typ.Reorders {
		was, sourcesGuessed = inKnownOrder(was, old)
	}
	if len(was) < len(old) {
		// A Go array is padded with zeros.
		was = append(was, old[len(was):]...)
	}
	from, guessed := origins(old, elements, m.typ.Reorders)
	m.typ.noteGuess(old, func(j int) tree.Value { return was[j] }, guessed, sourcesGuessed)
	for i, origin := range from {
		if origin != none {
			elements[i] = m.value(was[origin], old[origin], elements[i])
		}
	}
	// A Go array that is too short has not seen the last elements.
	return tree.ArrayValue(append(elements, was[len(old):]...)...)
}

// inKnownOrder returns the stored elements in the order of known, which a method may have sorted or filtered.
// It returns stored if an element of known has no source. guessed is that of sourcesOf.
func inKnownOrder(stored, known []tree.Value) (ordered []tree.Value, guessed bool) {
	if slices.EqualFunc(stored, known, extends) {
		return stored, false // the usual case, which needs no reduced copies
	}
	sources, guessed := sourcesOf(stored, known, true)
	if len(sources) == 0 || slices.Contains(sources, none) {
		return stored, guessed
	}
	ordered = make([]tree.Value, len(known))
	for i, source := range sources {
		ordered[i] = stored[source]
	}
	if slices.Max(sources) >= len(known) {
		return ordered, guessed
	}
	return append(ordered, stored[len(known):]...), guessed
}

// extends reports whether stored equals known, apart from additional fields and absent zero ones.
func extends(stored, known tree.Value) bool {
	if stored.Equal(known) || stored.Kind() == tree.Null && isZero(known) {
		return true
	}
	if known.Kind() == tree.Array {
		return slices.EqualFunc(children(stored), children(known), extends)
	}
	for key, member := range known.Members() {
		if was, _ := stored.Get(key); !extends(was, member) {
			return false
		}
	}
	return known.Kind() == tree.Object
}

// children returns the elements of an array, which is an object if it has gaps.
func children(v tree.Value) (list []tree.Value) {
	for _, element := range v.Elements() {
		list = append(list, element)
	}
	for _, element := range v.Members() {
		list = append(list, element)
	}
	return list
}
