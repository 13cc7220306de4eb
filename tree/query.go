package tree

import "slices"

// Query describes which part of a tree to read and the shape of the result. It is
// immutable and is validated when it is built, so [Query.Eval] cannot fail. The
// zero Query reads the whole tree.
//
// Build a query from JSON ([ParseQuery], which lists all forms), from text
// ([ParseQueryText]), from Go maps ([NewQuery]) or with [Subtree] and
// [Query.Select].
type Query struct {
	at    Path   // the item that the query is about
	shape *shape // nil: the whole value
}

// shape is what a query wants of one item. It is immutable.
type shape struct {
	form   shapeForm
	each   *shape     // of formEach: what is wanted of every child
	fields []field    // of formFields: sorted by key
	which  *selection // of formKeys, formEach and formCount: of which children
	width  int        // an upper bound on the steps for one item; see measured
}

// shapeForm tells the forms of a shape apart.
type shapeForm uint8

const (
	formLeaves shapeForm = iota // 1 or {}: the children that are leaves
	formKeys                    // {"_": "$key"}: the keys of the children
	formCount                   // {"_": "$count"}: how many children there are
	formEach                    // {"_": shape}: all children, as an array
	formFields                  // {"key": shape, ...}: some children
)

// field is one child that a shape asks for. The key "#" stands for the root of
// the tree.
type field struct {
	key   string
	shape *shape
}

// Subtree returns the query that reads the whole value at p. It copies p.
func Subtree(p Path) Query { return Query{at: slices.Clone(p)} }

// At returns a query with the shape of q that is evaluated at p instead of at the
// path of q. The key "#" still refers to the root of the tree. At copies p.
func (q Query) At(p Path) Query {
	q.at = slices.Clone(p)
	return q
}

// Path returns a copy of the path at which q is evaluated.
func (q Query) Path() Path { return slices.Clone(q.at) }

// Eval evaluates q against t and reports whether there is a result. There is none
// if the query's path does not exist, or if a shape is applied to a dangling link
// there. A leaf is returned as it is, whatever shape was requested. Missing
// children and dangling links are omitted from the result.
//
// The cost, in items visited, is:
//
//	a path or key         1
//	1 or {}               every child
//	"$count"              1; every child with where, order or after
//	"$key", a map         every child, plus the inner shape for each one selected
//	where                 for each child, the subtree at each tested path (1 if
//	                      missing), and 1 for each further test of the same path
//	order                 as where, plus n log n comparisons for n selected; a
//	                      repeated field counts once
//	limit without order   stops at the last child in the result
//	with an Index         the children within the bounds on the indexed field; with
//	                      an order by that field and a limit, stops at the last one
//	match                 1 for a key, every child for *, every descendant for **;
//	                      each matching item then costs as a child does
//	a whole value         every item in it
//	a link                1 per link in a chain, plus the shape at the target
//	"#"                   the shape at the root: evaluated once, but counted as
//	                      work each time it appears in the result
//
// Eval has no limit, and some queries take exponential time. If n children of an
// item link back to it, d nested maps visit n^d items. With ** in the patterns of d
// nested maps, an item at depth n is visited about C(n, d) times. Use
// [Query.EvalWithin] for untrusted queries.
//
// A result that contains the key "#" cannot be written to a tree.
func (q Query) Eval(t *Tree) (Value, bool) { return q.eval(t.root) }

func (q Query) eval(root *record) (Value, bool) {
	e := evaluation{root: root}
	return e.query(q)
}

// evaluation is one run of a query over one tree.
type evaluation struct {
	root    *record
	anchors map[*shape]anchored // what the shapes under "#" gave; made when first needed
	meter

	indexes  []Index
	followed *[]Path // where links led, if that is asked for
}

// anchored is what a shape under "#" gave, and the work that it took.
type anchored struct {
	value Value
	work  int
}

// query returns what q reads; it is false when nothing is there.
func (e *evaluation) query(q Query) (Value, bool) {
	r := e.root.descend(q.at)
	if r == nil {
		return Value{}, false
	}
	return e.shape(r, q.shape)
}

// shape returns what s wants of r; it is false when r is a link that leads
// nowhere. Only a whole value has links in it.
func (e *evaluation) shape(r *record, s *shape) (Value, bool) {
	if s == nil {
		return e.whole(r), true
	}
	if r = e.target(r); r == nil {
		return Value{}, false
	}
	return e.form(r, s), true
}

// whole returns the value of r, as far as the work allows.
func (e *evaluation) whole(r *record) Value {
	if !e.spendOn(r) || !e.keeps(r.size()) {
		return Value{}
	}
	return r.content()
}

// form returns what s wants of r, which is no link.
func (e *evaluation) form(r *record, s *shape) Value {
	if r.isLeaf() {
		return e.whole(r)
	}
	switch s.form {
	case formLeaves:
		return e.leaves(r)
	case formKeys:
		return e.keys(r, s.which)
	case formCount:
		return e.count(r, s.which)
	case formEach:
		return e.each(r, s)
	default:
		return e.fields(r, s.fields)
	}
}

// leaves returns an object of the children of r that are leaves.
func (e *evaluation) leaves(r *record) Value {
	var members []member
	for kid := range r.kids.all() {
		if !e.spend(1) {
			break
		}
		if at := e.target(kid); at != nil && at.isLeaf() && e.weigh(kid.key, at.value) && e.keeps(1) {
			members = append(members, member{kid.key, at.value})
		}
	}
	return objectOf(members)
}

// keys returns an array of the keys of children of r.
func (e *evaluation) keys(r *record, which *selection) Value {
	var keys []Value
	for kid := range which.of(e, r) {
		if !e.spend(1) {
			break
		}
		if e.target(kid) != nil && e.weigh(kid.key, Value{}) && e.keeps(1) {
			keys = append(keys, StringValue(kid.key))
		}
	}
	return arrayOf(keys)
}

// count returns how many children of r there are.
func (e *evaluation) count(r *record, which *selection) Value {
	if which == nil {
		return IntValue(int64(r.kids.length))
	}
	n := int64(0)
	for range which.of(e, r) {
		n++
	}
	return IntValue(n)
}

// each returns an array of what s wants of children of r, or an object of it by
// their keys.
func (e *evaluation) each(r *record, s *shape) Value {
	var members []member
	for kid := range s.which.of(e, r) {
		if !e.spend(1) {
			break
		}
		if v, exists := e.shape(kid, s.each); exists && e.weigh(kid.key, Value{}) && e.keeps(1) {
			members = append(members, member{kid.key, v})
		}
	}
	return s.which.valueOf(members)
}

// fields returns an object of what is wanted of some children of r.
func (e *evaluation) fields(r *record, fields []field) Value {
	var members []member
	if e.keeps(0) {
		members = make([]member, 0, min(len(fields), r.kids.length))
	}
	for _, f := range fields {
		if !e.spend(1) || !e.step(keySteps(f.key)) {
			break
		}
		// No item has the anchor's key, so it cannot hide a child.
		if f.key == anchorKey {
			if v := e.anchor(f.shape); e.keeps(1) {
				members = append(members, member{f.key, v})
			}
		} else if kid := r.kids.get(f.key); kid != nil {
			if v, exists := e.shape(kid, f.shape); exists && e.weigh(f.key, Value{}) && e.keeps(1) {
				members = append(members, member{f.key, v})
			}
		}
	}
	return objectOf(members)
}

// anchor returns the result of s at the root, for the key "#". The result is
// cached, because nested maps with anchors would otherwise take time exponential in
// the query's length. The work is charged on every use, because the serialized
// result does have that size.
func (e *evaluation) anchor(s *shape) Value {
	if a, done := e.anchors[s]; done {
		e.spend(a.work)
		e.keeps(a.work)
		return a.value
	}
	left := e.left
	v, _ := e.shape(e.root, s) // the root is no link
	if e.anchors == nil {
		e.anchors = make(map[*shape]anchored)
	}
	e.anchors[s] = anchored{v, left - e.left}
	return v
}
