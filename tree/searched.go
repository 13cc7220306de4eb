package tree

import (
	"math"
	"reflect"
)

// Searched is what a page of [Find] depends on in a map without links. The page and its cursor stay the same while
// the entries in Found are unchanged, and no changed entry between Low and High satisfies Filter; see [SearchCheck].
//
// It is exported for gstate's own packages.
type Searched struct {
	// Filter is a query of which only the "where" and "match" clauses count. It can accept more entries than the search,
	// which may need a Go type. With a pattern, the entries are its matches, and Found, Low and High are not set.
	Filter Query
	// Found has the keys of the page, and of the match after it.
	Found []string
	// Low and High are exclusive bounds on the keys. Nil means no bound.
	Low, High *string
	// OnlySpelling makes a changed entry count only if it has a key of one of Filter's fields in another case.
	OnlySpelling bool
}

// SearchedBy returns what [Find] depends on, and takes as long as Find. It returns false if the search fails, if the
// item at p is not an object, or if that item has a link, through which an entry can come to match without changing.
func (internals) SearchedBy[T any](t *Tree, p Path, search Search, indexes ...Index) (Searched, bool) {
	return searchedBy(reflect.TypeFor[T](), t, p, search, indexes)
}

func searchedBy(typ reflect.Type, t *Tree, p Path, search Search, indexes []Index) (searched Searched, ok bool) {
	entries, _ := t.Get(p)
	if entries.Kind() != Object || entries.HasLinks() {
		return Searched{}, false
	}
	if search.Limit > 0 && search.Limit < math.MaxInt32 {
		search.Limit++ // the child after the page decides whether there is a cursor
	}
	of, e := planOf(typ), &evaluation{root: t.root}
	page, _, err := search.run(e, of, Group{at: p}, indexes)
	if err != nil {
		return Searched{}, false
	}
	for _, item := range page {
		searched.Found = append(searched.Found, item.Key())
	}
	s, _ := search.selection(of, Group{at: p}) // run has accepted it
	full := search.Limit > 0 && len(page) == search.Limit
	switch {
	case s.ordered() && full:
		s.where = append(s.where, s.order[0].upTo(e, page[len(page)-1].rec)...)
	case !s.ordered():
		if s.after != nil {
			searched.Low = new(s.last.record.key)
		}
		if full {
			searched.High = new(page[len(page)-1].Key())
		}
		if s.backwards {
			searched.Low, searched.High = searched.High, searched.Low
		}
	}
	where, _ := s.where.untyped(true)
	searched.Filter, err = Subtree(nil).Select(Count().Where(where))
	return searched, err == nil
}

// SearchedFields returns a Searched that tests the same fields as the filter and order of q, but that no entry satisfies. So
// its check fails only for a changed entry that q may read differently than a Go type does.
func (internals) SearchedFields(q Query) (Searched, error) {
	which := q.outermost()
	return searchedFields(which.operands(), which.match)
}

// SearchedSpelling returns a Searched whose check fails only if a changed entry of q has a field of its filter or order under
// a key in another case. It applies to the path of q without its last up keys, so the item of q need not exist.
func (internals) SearchedSpelling(q Query, up int) (Searched, error) {
	which := q.outermost()
	var fields []operand
	for _, o := range which.operands() {
		if o.spelling == nil {
			continue
		}
		for len(o.path) > 0 && o.spelling.structs[len(o.path)-1] == nil { // the case of a map's key matters
			o.path = o.path[:len(o.path)-1]
		}
		fields = append(fields, o)
	}
	var entries pattern
	for _, key := range q.at[len(q.at)-up:] {
		entries = append(entries, segment{key: key})
	}
	if up > 0 && which.match == nil {
		entries = append(entries, segment{wild: anyKey})
	}
	searched, err := searchedFields(fields, append(entries, which.match...))
	searched.OnlySpelling = true
	return searched, err
}

// searchedFields returns a Searched that tests fields in the matches of entries, or in the children if that is empty.
func searchedFields(fields []operand, entries pattern) (Searched, error) {
	never := []Condition{Not(Condition{})} // a query has no empty "$or"
	seen := map[string]bool{}
	for _, o := range fields {
		name := o.String()
		if !seen[name] {
			seen[name], never = true, append(never, Field(name).In())
		}
	}
	shape := Count().Where(Or(never...))
	if len(entries) > 0 {
		shape = shape.Match(entries.String())
	}
	filter, err := Subtree(nil).Select(shape)
	return Searched{Filter: filter}, err
}

// covers reports whether key is between the bounds of s.
func (s *Searched) covers(key string) bool {
	return (s.Low == nil || CompareKeys(key, *s.Low) > 0) && (s.High == nil || CompareKeys(key, *s.High) < 0)
}

// outermost returns the outermost selection of q, or an empty one if it has none.
func (q Query) outermost() *selection {
	if q.shape == nil || q.shape.selection == nil {
		return &selection{limit: noLimit}
	}
	return q.shape.selection
}
