package tree

import (
	"fmt"
	"reflect"
	"slices"
)

// narrowed returns the shape that selects by asked from what s selects. It fails if asked needs something that
// s omits, or if the two have no clear combination.
func (s *shape) narrowed(asked *shape) (*shape, error) {
	switch {
	case s == nil:
		return asked, nil
	case asked == nil:
		return s, nil
	case s.form == formTyped:
		return s.narrowedTyped(asked)
	case s.form == formLeaves && asked.form == formLeaves:
		return s, nil
	case s.form == formFields && asked.form == formFields:
		return asked.withinFields(func(key string) (*shape, bool) {
			i := slices.IndexFunc(s.fields, func(f field) bool { return f.key == key })
			if i < 0 {
				return nil, false
			}
			return s.fields[i].shape, true
		})
	case s.isMap() && !asked.isMap():
		return nil, errNotNarrower("the query selects children; to choose their fields, use Each(Fields(...))")
	case s.isMap() && (s.form == formEach || asked.form == s.form || asked.form == formCount):
		err := s.each.checkOperands(asked.selection)
		if err != nil {
			return nil, err
		}
		which, err := s.selection.narrowed(asked.selection)
		if err != nil {
			return nil, err
		}
		if which != nil && s.each != nil && s.each.form == formTyped {
			which = which.spelledFor(s.each.plan)
		} else if s.selection.hasSpelling() { // an earlier Select has replaced the typed shape
			which = which.spelledFor(s.selection.recordType())
		}
		if which.hasRows() && (asked.form != formEach || which.keyed) {
			which.rows = nil // which is a copy
		}
		m, err := asked.withinMap(which, s.each)
		if err != nil {
			return nil, err
		}
		return m, m.checkCursors()
	}
	return nil, errNotNarrower("the shape can return more than the query's own")
}

// isMap reports whether s has a selection, which may be nil.
func (s *shape) isMap() bool { return s.form == formEach || s.form == formKeys || s.form == formCount }

// narrowedTyped implements narrowed for a typed shape.
func (s *shape) narrowedTyped(asked *shape) (*shape, error) {
	switch kind := s.plan.kind; {
	case asked.form == formLeaves:
		return &shape{form: formTyped, plan: s.plan, onlyLeaves: true}, nil
	case s.onlyLeaves:
	case asked.form == formFields && kind == reflect.Struct && s.isMarshaled():
		return asked.withinFields(s.marshaledKey)
	case asked.form == formFields:
		return asked.withinFields(func(key string) (*shape, bool) {
			_, exact := s.plan.byName[key] // decoding ignores case, but a query would find nothing
			inner, read := s.typedKey(key)
			return inner, read && (exact || kind != reflect.Struct || s.plan.fieldFor(key) < 0)
		})
	case (kind == reflect.Map || kind == reflect.Slice) && (asked.selection == nil || asked.selection.match == nil):
		each := s.plan.elem.typedShape()
		err := each.checkOperands(asked.selection)
		if err != nil {
			return nil, err
		}
		return asked.withinMap(asked.selection, each)
	}
	return nil, errNotNarrower(fmt.Sprintf("the shape can return more than the query reads of a %v", s.plan.typ))
}

// checkOperands fails if s is typed, and which filters or sorts by a field that the type lacks. Such a field is
// always missing, so a filter that should exclude records would admit them all. Either may be nil.
func (s *shape) checkOperands(which *selection) error {
	if s == nil || s.form != formTyped || which == nil {
		return nil
	}
	for _, o := range which.operands() {
		_, err := fieldOf(s.plan, o.String())
		if err != nil {
			return err
		}
	}
	return nil
}

// withinFields narrows each field of s to the shape that allowed returns for its key.
func (s *shape) withinFields(allowed func(key string) (*shape, bool)) (*shape, error) {
	fields := make([]field, len(s.fields))
	for i, f := range s.fields {
		inner, ok := allowed(f.key)
		if !ok {
			return nil, errNested("query", f.key, errNotNarrower("the query omits this field"))
		}
		inner, err := inner.narrowed(f.shape)
		if err != nil {
			return nil, errNested("query", f.key, err)
		}
		fields[i] = field{f.key, inner}
	}
	return setWidth(&shape{form: formFields, fields: fields}), nil
}

// withinMap returns the map s with another selection, and with its inner shape narrowed to allowed.
func (s *shape) withinMap(which *selection, allowed *shape) (*shape, error) {
	m := &shape{form: s.form, selection: which}
	if s.form == formEach {
		var err error
		m.each, err = allowed.narrowed(s.each)
		if err != nil {
			return nil, errNested("query", mapKey, err)
		}
	}
	return setWidth(m), nil
}

// narrowed returns the selection that selects by asked from the children that s selects. Either may be nil.
func (s *selection) narrowed(asked *selection) (*selection, error) {
	none := &selection{limit: noLimit}
	if s == nil {
		s = none
	}
	if asked == nil {
		asked = none
	}
	if asked.match != nil && !slices.Equal(asked.match, s.match) {
		return nil, errNotNarrower("the shape has another pattern than the query")
	}
	both := *s
	both.keyed = asked.keyed
	if both.limit == noLimit || asked.limit != noLimit && asked.limit < both.limit {
		both.limit = asked.limit
	}
	switch {
	case asked.where == nil && asked.order == nil && asked.after == nil && asked.offset == 0:
		return both.orNone(), nil
	case s.typed != nil:
		return nil, queryError("the query comes from SearchQuery or CountQuery, so the shape can add only a limit; pass the filter, order and cursor to that call")
	case s.windowed() || s.after != nil:
		// One selection filters and sorts before it counts, so it would reach children outside the page.
		return nil, errNotNarrower("the query has a limit, an offset or a cursor, so the shape can add only a limit")
	}
	if asked.where != nil {
		both.where = allOf(s.where, asked.where)
	}
	if asked.order != nil {
		both.order, both.sortBy, both.repeated = asked.order, asked.sortBy, asked.repeated
	}
	both.offset, both.after = asked.offset, slices.Clone(asked.after)
	err := both.resolveCursor()
	if err != nil {
		return nil, errNested("query", selectAfter, err)
	}
	return &both, nil
}

func errNotNarrower(reason string) error {
	return queryError(reason + "; Select only narrows a query, so begin with Subtree to replace its shape")
}
