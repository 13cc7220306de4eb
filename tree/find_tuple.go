package tree

import (
	"fmt"
	"reflect"
	"slices"
)

// Tuple is a list of fields of a record type. It finds the records that agree with a given one in all of them.
//
// It is exported for gstate's own packages.
type Tuple struct {
	of     *typePlan
	names  []string
	fields []typedField
}

// TupleOf returns the tuple of the fields of typ with the given names, in the syntax of [Field]. The error wraps [ErrInvalid]
// if there is no name, if one is "$key", or if typ is not known to store a field. It wraps [ErrTooLarge] for an oversized name.
func (internals) TupleOf(typ reflect.Type, names ...string) (Tuple, error) {
	if len(names) == 0 {
		return Tuple{}, fmt.Errorf("expected at least one field: %w", ErrInvalid)
	}
	t := Tuple{of: planOf(typ), names: slices.Clone(names)}
	for _, name := range names {
		f, err := fieldOf(t.of, name)
		switch {
		case err != nil:
			return Tuple{}, err
		case f.stored.key:
			return Tuple{}, fmt.Errorf("$key is not a field: %w", ErrInvalid)
		case f.marshaled != nil && f.marshaled.unknown != nil: // no record would have a misspelled field, so all would differ
			return Tuple{}, fmt.Errorf("the MarshalJSON method of %v is not known to store the field %q: %w", typ, name, ErrInvalid)
		}
		t.fields = append(t.fields, f)
	}
	return t, nil
}

// Names returns the names of the fields. The caller must not modify them.
//
// It is exported for gstate's own packages.
func (t Tuple) Names() []string { return t.names }

// IndexQuery is [IndexQueryFor] for the fields of t.
//
// It is exported for gstate's own packages.
func (t Tuple) IndexQuery(p Path) (Query, error) { return indexQueryFor(t.of.typ, p, t.names) }

// Matching returns the filter with which [Find] selects the records that store the same fields as v. It reports false if a field
// of v is missing, null or empty. The error wraps [ErrInvalid] if a field is a link, or if Find could not select v itself.
//
// It is exported for gstate's own packages.
func (t Tuple) Matching(v Value) (where Condition, ok bool, err error) {
	built := writer{owner: new(owner)}.build("", v)
	all := make([]Condition, 0, len(t.fields))
	for i, f := range t.fields {
		item := Item{rec: built}
		for _, key := range f.stored.storedPath(built) {
			if item.Kind() != Link {
				item, _ = item.Child(key)
			}
		}
		stored := item.Value()
		if stored.Kind() == Link {
			return Condition{}, false, fmt.Errorf("field %q is a link, whose target can change; store the target's key instead: %w", t.names[i], ErrInvalid)
		}
		if isEmpty(stored) {
			return Condition{}, false, nil
		}
		field := Field(t.names[i])
		equal := field.Equals(f.decoded(stored))
		if !t.holds(equal, built) {
			return Condition{}, false, fmt.Errorf("field %q does not read back as it is stored, so a search cannot find it: %w", t.names[i], ErrInvalid)
		}
		all = append(all, equal)
		if t.holds(equal, newRoot()) { // Find reads a missing field as its zero value
			all = append(all, field.Exists())
		}
	}
	return And(all...), true, nil
}

// isEmpty reports whether v is null, or a string, bytes, array or object of length 0.
func isEmpty(v Value) bool {
	return v.Kind() == Null || v.Equal(StringValue("")) || v.Equal(BytesValue(nil)) || !v.isLeaf() && v.Len() == 0
}

// decoded returns the Go value of a stored field. It returns stored itself if the field has no static type or cannot hold it.
func (f typedField) decoded(stored Value) any {
	p := f.plan.pointee()
	v := reflect.New(p.typ)
	if p.isDynamic() {
		return stored
	}
	err := valueSource(stored).decodeField(&fieldPlan{plan: p, quoted: f.quoted}, v.Elem(), 0)
	if err != nil {
		return stored
	}
	return v.Interface()
}

// holds reports whether where is a valid filter that r passes without following a link.
func (t Tuple) holds(where Condition, r *record) bool {
	c, err := where.typed(t.of)
	return err == nil && c.holds(&evaluation{root: newRoot()}, r)
}

// MatchedAt returns the paths within item of the fields by which it passes a filter from [Tuple.Matching].
// It returns none if item is missing or does not pass.
//
// It is exported for gstate's own packages.
func (t Tuple) MatchedAt(item Item, where Condition) (paths []Path) {
	r := item.record()
	if r == nil || !t.holds(where, r) {
		return nil
	}
	for _, f := range t.fields {
		paths = append(paths, f.stored.storedPath(r))
	}
	return paths
}
