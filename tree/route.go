package tree

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Route is the equality terms of a filter on the entries of a collection. Only an entry whose fields have the required
// values can pass the filter, so the old and new values of a changed entry tell which filters the change can concern.
// Such an entry is on the route. A Route is immutable.
//
// A route also covers an "or" of equalities, and the test for a member of a set, such as members.anna = true.
// That test requires the value "anna" of the field members, so it shares its axis with members.bert = true.
//
// It is exported for gstate's own packages.
type Route struct {
	// Axis is equal for routes that test the same fields of the same entries in the same way. Among those, Values is
	// equal for routes that require the same values.
	Axis, Values string
	// Keys has the keys of the entries on the route, sorted; see [Route.Changes]. All routes have the same first
	// key, which is that of an entry whose values depend on the target of a link.
	Keys []uint64
	// ManyKeys reports that the axis has a set or an "or", so that an entry can have several keys; see [Route.KeyChanges].
	ManyKeys bool

	at Path
	// terms has the pattern, and one conjunct with one test for each field outside an "or". The indexes use it.
	terms selection
	// An entry is on the route if it satisfies one of the alternatives. They are sorted by axis.
	alternatives []alternative
	// typed filters follow no links.
	typed bool
}

const (
	// maxRouteKeys limits the combinations of values in "in" terms. A term that would exceed it is left to the filter.
	maxRouteKeys = 1024
	// memberKeys is the factor by which a test for a member multiplies the keys of a route: the member, and any large set.
	memberKeys = 2
	// maxAlternatives limits the arguments of an "or". A longer one is left to the filter.
	maxAlternatives = 8
	// sampledEntries is the number of entries that Route.KeysPerEntry reads.
	sampledEntries = 64
)

// noItems is the tree in which the links of a route's fields are resolved. It is immutable.
var noItems = New()

// RouteOf returns the route of a query that filters the children or matches at its path, or nil if it has none.
func (internals) RouteOf(q Query) *Route {
	s := q.shape
	if s == nil || s.selection == nil || s.selection.match.hasAnyKeys() || s.width > freeWidth || !s.incremental(nil) {
		return nil
	}
	return newRoute(q.at, s.selection, false)
}

// RouteFor returns the route of the filter of Internals.FilterFor, or nil if it has none or is invalid.
func (internals) RouteFor[T any](g Group, where Condition) *Route {
	return routeFor(reflect.TypeFor[T](), g, where)
}

func routeFor(typ reflect.Type, g Group, where Condition) *Route {
	s, err := Search{Where: where}.selection(planOf(typ), g)
	if err != nil {
		return nil
	}
	return newRoute(g.at, s, true)
}

// newRoute uses all equalities together, because it cannot know which of them tells the watches apart.
func newRoute(at Path, s *selection, typed bool) *Route {
	common, combinations := s.where.routable(maxRouteKeys)
	branches := s.where.branches(maxRouteKeys / combinations)
	// The path of a nested field can differ for each watch, as in roles.anna = "editor". Each would then
	// have an axis of its own, and the common equalities would route nothing.
	if common != nil && slices.ContainsFunc(branches, condition.hasNestedField) {
		branches = nil
	}
	r := &Route{
		Keys: []uint64{linkedEntry}, ManyKeys: branches != nil,
		at: at, terms: selection{match: s.match, where: common, limit: noLimit}, typed: typed,
	}
	if branches == nil {
		if common == nil {
			return nil
		}
		branches = []condition{nil}
	}
	for _, branch := range branches {
		r.alternatives = append(r.alternatives, newAlternative(slices.Concat(common, branch)))
	}
	slices.SortStableFunc(r.alternatives, func(a, b alternative) int { return strings.Compare(a.axis, b.axis) })
	axis, values := appendString(fmt.Append(Internals.AppendPath(nil, at), typed, r.ManyKeys), s.match.String()), []byte(nil)
	for i, a := range r.alternatives {
		if !r.repeatsAxis(i) {
			axis = appendString(axis, a.axis)
		}
		values = binary.AppendUvarint(values, uint64(len(axis))) // tells which part of the axis the values belong to
		for _, t := range a.terms {
			r.ManyKeys = r.ManyKeys || t.set
			values = binary.AppendUvarint(values, uint64(len(t.required)))
			for _, v := range t.required {
				values = Internals.AppendValue(values, v)
			}
		}
		r.Keys = a.appendRequiredKeys(r.Keys)
	}
	r.Axis, r.Values, r.Keys = string(axis), string(values), sortedKeys(r.Keys)
	return r
}

// repeatsAxis reports whether alternative i tests the same fields as the one before it, and so gives an entry the same keys.
func (r *Route) repeatsAxis(i int) bool {
	return i > 0 && r.alternatives[i].axis == r.alternatives[i-1].axis
}

// alternative is equalities that must all hold.
type alternative struct {
	terms []routeTerm
	// axis describes the fields of the terms. Its hash, first, begins each key.
	axis  string
	first keySum
}

// routeTerm is a field that must have one of the required values. The values of a set are the names of its members,
// and a term requires exactly one of those.
type routeTerm struct {
	field    operand
	required []Value
	// If field is a set, member is the required child of it.
	set    bool
	member operand
}

func newAlternative(equalities condition) alternative {
	a, axis := alternative{first: emptyKeySum}, []byte(nil)
	for _, equality := range equalities {
		t := equality.routeTerm(equalities)
		axis = t.field.spelling.appendKey(fmt.Append(appendString(axis, t.field.String()), t.set))
		if t.field.view != nil {
			axis = Internals.AppendEquivalenceKey(t.field.view.zero, axis)
		}
		a.terms = append(a.terms, t)
	}
	a.axis, a.first = string(axis), a.first.withBytes(axis)
	return a
}

// routeTerm returns the term of t, which is one of the equalities.
func (t conjunct) routeTerm(equalities condition) routeTerm {
	if !t.testsMember(equalities) {
		return routeTerm{field: t.operand, required: t.tests[0].required()}
	}
	path, spelling := t.operand.path, t.operand.spelling
	return routeTerm{
		field: operand{path: t.flagParent(), spelling: spelling}, required: []Value{StringValue(path[len(path)-1])},
		set: true, member: operand{path: path, spelling: spelling},
	}
}

// testsMember reports whether t is the only one of the equalities that requires a child of its object to be true.
// Several such tests are ordinary equalities, because an entry would need a key for each combination of members.
func (t conjunct) testsMember(equalities condition) bool {
	parent := t.flagParent()
	return parent != nil && !slices.ContainsFunc(equalities, func(other conjunct) bool {
		return parent.Equal(other.flagParent()) && !other.operand.path.Equal(t.operand.path)
	})
}

// flagParent returns the path of an object if the first test of t requires one of its children to be true, and otherwise nil.
func (t conjunct) flagParent() Path {
	required, path, view := t.tests[0].required(), t.operand.path, t.operand.view
	// The fields of a struct are no set: decoding finds them under keys in any case.
	if s := t.operand.spelling; s != nil && s.structs[len(path)-1] != nil {
		return nil
	}
	if len(path) < 2 || len(required) > 1 || !isTrue(required[0]) || view != nil && isTrue(view.zero) {
		return nil
	}
	return path[:len(path)-1]
}

// hasNestedField reports whether one of the equalities c tests a field or a set that is not a child of the entry.
func (c condition) hasNestedField() bool {
	return slices.ContainsFunc(c, func(t conjunct) bool { return len(t.routeTerm(c).field.path) > 1 })
}

func isTrue(v Value) bool { return v.Kind() == Bool && v.Bool() }

// branches returns the equalities in each argument of the first "or" of c that has some in all its arguments, or nil
// if there is no such "or". Together they have at most limit keys.
func (c condition) branches(limit int) []condition {
	for _, t := range c {
		if t.word != wordOr || len(t.of) == 0 || len(t.of) > maxAlternatives {
			continue
		}
		var branches []condition
		for _, argument := range t.of {
			if equalities, _ := argument.routable(limit / len(t.of)); equalities != nil {
				branches = append(branches, equalities)
			}
		}
		if len(branches) == len(t.of) {
			return branches
		}
	}
	return nil
}

// routable returns the equalities of c that compare a stored leaf, sorted by field, and the number of their keys.
// It omits an equality with which that number would exceed limit, beginning with the tests for a member.
func (c condition) routable(limit int) (terms condition, combinations int) {
	combinations = 1
	var flags condition
	for _, t := range c {
		if view := t.operand.view; view != nil && (view.convert != nil || view.order != nil) {
			continue
		}
		i := slices.IndexFunc(t.tests, func(t test) bool {
			values := t.required()
			return len(values) > 0 && len(values) <= limit/combinations &&
				!slices.ContainsFunc(values, func(v Value) bool { return v.Kind() >= Link })
		})
		if i < 0 {
			continue
		}
		t.tests = t.tests[i : i+1]
		if t.flagParent() != nil {
			flags = append(flags, t)
		} else {
			terms, combinations = append(terms, t), combinations*len(t.tests[0].required())
		}
	}
	for _, t := range flags {
		if !t.testsMember(flags) {
			terms = append(terms, t)
		} else if memberKeys <= limit/combinations {
			terms, combinations = append(terms, t), combinations*memberKeys
		}
	}
	slices.SortStableFunc(terms, func(a, b conjunct) int { return strings.Compare(a.word, b.word) })
	return terms, combinations
}

// required returns the values of which the operand must equal one, or nil if t is no such test.
func (t test) required() []Value {
	if t.operator == "=" {
		return []Value{t.value}
	}
	return t.sorted
}

// parent returns the collection's item if it has entries, and otherwise nil. A typed map rejects an array.
func (r *Route) parent(item *record) *record {
	if item == nil || item.isLeaf() || r.typed && r.terms.match == nil && item.kind() == Array {
		return nil
	}
	return item
}

// appendPath appends the absolute path of an entry, given what selection.items or selection.pairs has yielded.
func (r *Route) appendPath(dst, relative Path, key string) Path {
	if dst = append(dst, r.at...); relative == nil {
		return append(dst, key)
	}
	return append(dst, relative...)
}

// Changes calls yield for each entry that differs between two trees, whether or not it is on r. The path is valid only
// during the call. from and to are the entry's old and new key: a hash of its values on the axis of r, or 0 if it is missing.
// Of several keys, Changes yields one that is in r.Keys if the entry is on r, and otherwise one that is not.
//
// replaced reports that the collection's item has changed, and is missing or is no collection in one of the trees.
// Such a change concerns all routes.
func (r *Route) Changes(old, new *Tree, yield func(entry Path, from, to uint64)) (replaced bool) {
	e := newKeyEvaluation()
	return r.differences(old, new, func(entry Path, x, y *record) { yield(entry, r.keyOf(e, x), r.keyOf(e, y)) })
}

// KeyChanges is like [Route.Changes], but yields all keys of an entry, sorted, and none for a missing entry. They are the same
// for all routes of the axis, and valid only during the call. An entry that is on a route has one of that route's Keys.
//
// A set that is too large for a key for each member counts as one value, which every test for a member accepts.
// large reports that the old entry has such a set. The entry may then have left a route although it has kept its keys.
func (r *Route) KeyChanges(old, new *Tree, yield func(entry Path, from, to []uint64, large bool)) (replaced bool) {
	e := newKeyEvaluation()
	var from, to []uint64
	return r.differences(old, new, func(entry Path, x, y *record) {
		var large bool
		from, large = r.allKeys(from, e, x)
		if r.ManyKeys && r.sameFields(e, x, y) { // most writes leave a set alone, and its keys are costly
			yield(entry, from, from, large)
			return
		}
		to, _ = r.allKeys(to, e, y)
		yield(entry, from, to, large)
	})
}

// KeysPerEntry estimates how many keys an entry of t has on the axis of r, from the first entries. It returns 0 if there are none.
func (r *Route) KeysPerEntry(t *Tree) int {
	parent := r.parent(t.root.descend(r.at))
	if parent == nil {
		return 0
	}
	var keys []uint64
	e, entries, total := newKeyEvaluation(), 0, 0
	for _, entry := range r.terms.items(nil, parent) {
		keys, _ = r.allKeys(keys, e, entry)
		entries, total = entries+1, total+len(keys)
		if entries == sampledEntries {
			break
		}
	}
	return total / max(entries, 1)
}

// differences implements [Route.Changes]. It yields the old and the new record of each entry, of which one may be nil.
func (r *Route) differences(old, new *Tree, yield func(entry Path, x, y *record)) (replaced bool) {
	a, b := old.root.descend(r.at), new.root.descend(r.at)
	if sameRecord(a, b) {
		return false
	}
	a, b = r.parent(a), r.parent(b)
	var path Path
	r.terms.pairs(a, b, func(relative Path, x, y *record) bool {
		path = r.appendPath(path[:0], relative, keyOf(x, y))
		yield(path, x, y)
		return true
	})
	return a == nil || b == nil
}

// IndexQuery returns the query of an [Index] that serves all routes with the axis of r. An index has each entry once,
// so if ManyKeys is set, it serves only r, and only by the terms outside an "or".
func (r *Route) IndexQuery() Query {
	var order []ordering
	for _, t := range r.terms.where {
		order = append(order, ordering{by: operand{key: t.operand.key, path: t.operand.path}})
	}
	which := &selection{match: r.terms.match, limit: noLimit}
	which.setOrder(order)
	return Query{at: r.at, shape: &shape{form: formKeys, selection: which}}
}

// Indexed reports whether one of the indexes finds the entries on r in t much faster than a scan.
func (r *Route) Indexed(t *Tree, indexes []Index) bool {
	return r.narrowest(t.root.descend(r.at), indexes).items != nil
}

// narrowest returns the shortest scan of parent that includes the entries on r, or the zero scan if no index makes it short.
func (r *Route) narrowest(parent *record, indexes []Index) scan {
	if parent == nil || parent.isLeaf() {
		return scan{}
	}
	e := &evaluation{indexes: r.terms.usable(r.at, parent, indexes)}
	if e.indexes == nil {
		return scan{}
	}
	p := r.terms.plan(e, parent)
	best := p.inOrder.narrower(p.narrowest)
	if best.size > p.total/indexGain {
		return scan{}
	}
	return best
}
