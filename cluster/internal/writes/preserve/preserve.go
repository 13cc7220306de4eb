// Package preserve applies a change that was made through a Go type to the stored value, without
// losing what the type cannot represent: the fields of another release, links, and the difference
// between an absent field and a zero one.
//
// It is a three-way merge of stored, known (stored after a round trip through the type) and written
// (known after the change). DESIGN.md explains how it handles marshal methods and arrays.
package preserve

import (
	"strings"

	"example.com/gstate/tree"
)

// Merge returns stored with the differences between known and written applied to it.
//
// The differences alone may fail t.ReadsBack, for example if an unmarshal method would upgrade the
// record again and undo the change. Merge then returns the result or the error of Rewrite, without
// the conversions and absent fields that the check does not need.
//
// Merge fails with ErrAmbiguous if it could misplace or drop what the type lacks of an array's elements.
func Merge(stored, known, written tree.Value, t Type) (tree.Value, error) {
	if stored.Equal(known) {
		return written, nil // there is nothing to preserve
	}
	p := newPairing(stored, known, t)
	merged, ok, err := p.differences(stored, known, written)
	if ok || err != nil {
		return merged, err
	}
	r := rewriter{stored: stored, known: known, written: written, pairing: p}
	err = r.keepUnknown()
	if err != nil {
		return tree.Value{}, err
	}
	r.maximize(&r.leave, baseTrials)
	return r.best, nil
}

// Differences is like Merge, but returns false if the differences alone are ambiguous or fail t.ReadsBack.
func Differences(stored, known, written tree.Value, t Type) (tree.Value, bool) {
	merged, ok, _ := newPairing(stored, known, t).differences(stored, known, written)
	return merged, ok
}

func (p *pairing) differences(stored, known, written tree.Value) (merged tree.Value, ok bool, err error) {
	err = p.check(stored, known, written, false)
	if err != nil {
		return tree.Value{}, false, err
	}
	for _, m := range []merger{{keepOmitted: true, pairing: p}, {pairing: p}} {
		merged = m.value(stored, known, written)
		if p.ReadsBack(merged) {
			return merged, true, nil
		}
	}
	return tree.Value{}, false, nil
}

type merger struct {
	// keepOmitted assumes that an object that has disappeared is a struct that became zero under
	// omitzero, and keeps its unknown fields. Otherwise it was deleted, as a map's entry can be.
	keepOmitted bool
	pairing     *pairing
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
		other, ok := spellings[strings.ToLower(key)]
		if ok && other != key && !m.pairing.StrictNames[key] {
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
	old, elements := children(known), children(written)
	sources := m.pairing.sourcesOf(stored, old)
	for i, origin := range m.pairing.origins(old, elements) {
		switch {
		case origin == none:
		case m.pairing.Reorders: // a list in the element may have another order
			elements[i] = m.value(sources.of[origin], old[origin], elements[i])
		default:
			elements[i] = sources.of[origin]
		}
	}
	return tree.ArrayValue(sources.withUnseen(elements)...)
}

// children returns the elements of an array, which is an object if it has gaps.
func children(v tree.Value) []tree.Value {
	if !isParent(v) {
		return nil
	}
	list := make([]tree.Value, 0, v.Len())
	for _, element := range v.Elements() {
		list = append(list, element)
	}
	for _, element := range v.Members() {
		list = append(list, element)
	}
	return list
}
