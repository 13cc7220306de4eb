package tree

import (
	"math"
	"reflect"
)

// FindReads returns what the page and the cursor of [Find] depend on, in a form that can be checked without T. If
// subtrees is empty, the page has the same keys and values in every tree in which query has the same result as in t.
// Otherwise that holds for every tree with the same subtrees, and query is unused. That is the case if the search
// fails, follows a link or meets a field in another case, or if the item at p is not an object.
//
// The query can select more children than the page has. It omits the tests that only T can evaluate, such as those
// that need a Compare method. FindReads takes as long as Find.
func (internals) FindReads[T any](t *Tree, p Path, search Search, indexes ...Index) (query Query, subtrees []Path) {
	return findReads(reflect.TypeFor[T](), t, p, search, indexes)
}

func findReads(typ reflect.Type, t *Tree, p Path, search Search, indexes []Index) (query Query, subtrees []Path) {
	if search.Limit > 0 && search.Limit < math.MaxInt32 {
		search.Limit++ // the child after the page decides whether there is a cursor
	}
	of, e := planOf(typ), &evaluation{root: t.root, followed: &subtrees}
	page, _, err := search.run(e, of, Group{at: p}, indexes)
	if item, _ := t.Get(p); err != nil || len(subtrees) > 0 || item.Kind() != Object {
		return Query{}, distinctPaths(append(subtrees, p))
	}
	s, _ := search.selection(of, Group{at: p}) // run has accepted it
	if s.meetsRespelled(&evaluation{root: t.root}, t.root.descend(p)) {
		return Query{}, []Path{p}
	}
	full := search.Limit > 0 && len(page) == search.Limit
	if full && s.ordered() {
		s.where = append(s.where, s.order[0].upTo(e, page[len(page)-1].rec)...)
	}
	where, exact := s.where.untyped(true)
	shape := Each(Whole()).Keyed().Where(where)
	if !s.ordered() && !s.backwards {
		if s.after != nil {
			shape = shape.After(s.last.record.key)
		}
		if full && exact {
			shape = shape.Limit(len(page))
		}
	}
	if query, err = Subtree(p).Select(shape); err != nil {
		return Query{}, []Path{p}
	}
	return query, nil
}

// upTo returns a typed condition that holds for last and for all children that sort before it.
func (o ordering) upTo(e *evaluation, last *record) condition {
	// For other values, an inequality also compares across kinds, and can then disagree with the sort.
	v := o.by.find(e, last).value
	if !(v.Kind() == Int || v.Kind() == Float && v.Float() < 1<<63 || v.Kind() == String && !v.IsNumber()) {
		return nil
	}
	operator := ">"
	if o.descending {
		operator = "<"
	}
	beyond, _ := newTest(operator, v) // accepts these kinds
	return not(condition{{word: o.by.String(), operand: o.by, tests: []test{beyond}}})
}

// untyped translates a typed condition for a query. Unless the translation is exact, it holds for more
// children than c if wider is set, and for fewer otherwise.
func (c condition) untyped(wider bool) (_ Condition, exact bool) {
	if len(c) == 0 {
		return Condition{}, true
	}
	all, exact := untypedList(c, wider, conjunct.untyped)
	return And(all...), exact
}

func untypedList[C any](list []C, wider bool, translate func(C, bool) (Condition, bool)) (all []Condition, exact bool) {
	exact = true
	for _, c := range list {
		one, same := translate(c, wider)
		all, exact = append(all, one), exact && same
	}
	return all, exact
}

func (t conjunct) untyped(wider bool) (_ Condition, exact bool) {
	switch t.word {
	case wordNot:
		inner, exact := t.of[0].untyped(!wider)
		return Not(inner), exact
	case wordOr:
		if len(t.of) == 0 { // a query has no empty "$or"
			return Not(Condition{}), true
		}
		all, exact := untypedList(t.of, wider, condition.untyped)
		return Or(all...), exact
	}
	view, only, field := t.operand.view, t.tests[0], Field(t.word) // a typed conjunct has one test
	if parsed, err := literal(only.value); view.convert != nil || view.order != nil || err != nil || !parsed.Equal(only.value) {
		if wider {
			return Condition{}, false
		}
		return Not(Condition{}), false
	}
	stored := field.test(only.operator, only.value)
	if only.operator == "in" {
		stored.values = []any{}
		for _, v := range only.value.elements() {
			stored.values = append(stored.values, v)
		}
	}
	holds := func(v Value, exists bool) bool {
		return operators[only.operator](operandValue{value: v, exists: exists, order: chronological}, only)
	}
	// The typed test reads a field that is missing or null as its zero value.
	switch forZero, absent := holds(view.zero, true), Or(field.Missing(), field.Equals(nil)); {
	case holds(Value{}, false) == forZero && holds(Value{}, true) == forZero:
		return stored, true
	case forZero:
		return Or(stored, absent), true
	default:
		return And(stored, Not(absent)), true
	}
}
