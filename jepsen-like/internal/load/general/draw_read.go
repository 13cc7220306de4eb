package general

import (
	"slices"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

// read draws a read of any kind and consistency level.
func (g *generator) read(s oracle.State, known uint64) Read {
	r := Read{Path: pick(g, g.path(s), g.existing(s), g.data(), g.root)}
	switch kind := g.IntN(12); {
	case kind < 2 && addressable(r.Path):
		r.Children = g.oneIn(2)
	case kind < 4:
		keys := s.Get(r.Path).Keys()
		r.Page = &oracle.Page{Offset: g.IntN(2) * g.IntN(len(keys)+2), Limit: pick(g, 0, 1, 2, 5, 70), Depth: g.IntN(4)}
		if g.oneIn(2) {
			r.Page.From = new(pick(g, append(keys, g.key(), wideKey(g.IntN(2*g.width+1)))...))
		}
	case kind == 4 && g.oneIn(2):
		r.Search, r.Page = pick(g, "a", "B", "1", ".0", "É", "e", "nul"), &oracle.Page{Limit: pick(g, 1, 3, 100)}
	default:
		q := g.query(s)
		r.Query, r.Path, r.Shape = true, q.Path, q.Shape
	}
	switch g.IntN(6) {
	case 0:
		r.Linearizable, r.AtLeast = true, pick(g, 0, known)
	case 1, 2:
		r.AtLeast = known
	}
	return r
}

// pastRead draws a read of the revision of one of the episode's changes, or of the one before.
func (g *generator) pastRead(t *timeline) Read {
	revision := pick(g, t.changes...).revision
	if revision > t.changes[0].revision && g.oneIn(2) {
		revision--
	}
	r := g.read(t.at(revision), 0)
	r.Linearizable, r.Exactly = false, revision
	return r
}

// query draws a query. Most queries with an empty result are drawn again.
func (g *generator) query(s oracle.State) oracle.Query {
	for {
		q := oracle.Query{Path: pick(g, g.data(), g.data(), g.data(), g.root, g.existing(s), g.path(s))}
		q.Shape = g.shape(s, q.Path, pick(g, 1, 2, 2, 3), 2)
		if g.width == deepWidth || g.oneIn(3) {
			return q
		}
		result, _ := s.Eval(q)
		if !slices.ContainsFunc([]any{nil, int64(0), []any{}, map[string]any{}}, func(empty any) bool { return oracle.Equal(result, empty) }) {
			return q
		}
	}
}

// shape draws a shape for the item at a path, with at most so many levels, of which
// at most so many are maps.
func (g *generator) shape(s oracle.State, path oracle.Path, depth, maps int) *oracle.Shape {
	child := func() string { return pick(g, append(s.Get(path).Keys(), g.key())...) }
	form := pick(g, "", oracle.Leaves, oracle.Fields, oracle.Fields, oracle.Keys, oracle.Count, oracle.Each, oracle.Each, oracle.Each, oracle.Each)
	if depth == 0 || maps == 0 && form != oracle.Fields {
		form = pick(g, "", oracle.Leaves)
	}
	shape := &oracle.Shape{Form: form}
	switch form {
	case "":
		return nil
	case oracle.Leaves:
		return shape
	case oracle.Fields:
		shape.Fields = map[string]*oracle.Shape{}
		for _, key := range several(g, 1, 3, child) {
			shape.Fields[key] = g.shape(s, path.Child(key), depth-1, maps)
		}
		if g.width == 0 && g.oneIn(8) {
			anchored := g.shape(s, g.data(), depth-1, maps)
			for _, key := range slices.Backward(g.data()) {
				anchored = &oracle.Shape{Form: oracle.Fields, Fields: map[string]*oracle.Shape{key: anchored}}
			}
			shape.Fields[oracle.Anchor] = anchored
		}
		return shape
	case oracle.Each:
		shape.Each = g.shape(s, path.Child(child()), depth-1, maps-1)
	}
	if !g.oneIn(4) {
		shape.Select = g.selection(s, path, form)
	}
	return shape
}

func (g *generator) selection(s oracle.State, path oracle.Path, form oracle.Form) *oracle.Selection {
	// Values for comparisons come from a child, so that equality occurs.
	child := func() oracle.Path { return path.Child(pick(g, append(s.Get(path).Keys(), g.key())...)) }
	selection := &oracle.Selection{Keyed: form == oracle.Each && g.oneIn(3)}
	if g.oneIn(4) {
		pattern := several(g, 1, 3, func() string { return pick(g, "*", "*", "**", g.key()) })
		if !slices.Equal(pattern, []string{"*"}) {
			selection.Match = pattern
		}
	}
	if g.oneIn(2) {
		selection.Where = new(g.filter(s, child, 2))
	}
	if g.oneIn(2) {
		selection.Order = several(g, 1, 2, func() oracle.Ordering { return oracle.Ordering{By: g.operand(), Descending: g.oneIn(2)} })
	}
	if g.oneIn(5) {
		at := child()
		selection.After = &oracle.Cursor{Path: at[len(path):]}
		if selection.Match != nil && g.oneIn(2) {
			selection.After.Path = selection.After.Path.Child(g.key())
		}
		for _, ordering := range selection.Order {
			selection.After.Values = append(selection.After.Values, oracle.Value{V: g.operandValue(s, at, ordering.By, []any{})})
		}
	}
	if g.oneIn(4) {
		selection.Offset = 1 + g.IntN(2+g.width/2)
	}
	if g.oneIn(3) || oracle.Equal(*selection, oracle.Selection{}) {
		selection.Limit = new(pick(g, g.IntN(5), 1+g.IntN(3+min(g.width, 100))))
	}
	return selection
}

func (g *generator) operand() oracle.Operand {
	return pick(g, oracle.Operand{Key: true}, oracle.Operand{}, oracle.Operand{Path: oracle.Path{"a"}}, oracle.Operand{Path: oracle.Path{"a"}},
		oracle.Operand{Path: oracle.Path{g.key()}}, oracle.Operand{Path: several(g, 1, 2, g.key)})
}

// operandValue returns the operand of the child at a path, or missing.
func (g *generator) operandValue(s oracle.State, child oracle.Path, o oracle.Operand, missing any) any {
	if o.Key {
		return child[len(child)-1]
	}
	if item := s.Get(child.Child(o.Path...)); item != nil && len(item.Keys()) < 10 {
		return item.Value()
	}
	return missing
}

func (g *generator) filter(s oracle.State, child func() oracle.Path, depth int) oracle.Filter {
	if depth > 0 && g.oneIn(3) {
		f := oracle.Filter{Operator: pick(g, "$and", "$and", "$or", "$not")}
		f.Of = several(g, 1, 3, func() oracle.Filter { return g.filter(s, child, depth-1) })
		if f.Operator == "$not" {
			f.Of = f.Of[:1]
		}
		return f
	}
	f := oracle.Filter{Operator: pick(g, "=", "!=", "<", "<=", ">", ">=", "in", "prefix", "exists"), Operand: g.operand()}
	given := func() any {
		v := g.operandValue(s, child(), f.Operand, g.leaf())
		if g.oneIn(4) {
			v = g.variant(v)
		}
		return v
	}
	switch f.Value.V = given(); f.Operator {
	case "=", "!=":
	case "in":
		f.Value.V = several(g, 0, 4, given)
	case "prefix":
		f.Value.V = pick(g, "", "a", "ab", "b", "k00", "1")
	case "exists":
		f.Value.V = g.oneIn(2)
	default:
		switch f.Value.V.(type) {
		case nil, []any, map[string]any:
			f.Value.V = pick[any](g, int64(1), 1.5, "a", true)
		}
	}
	return f
}

// watch draws the options of a watcher.
func (g *generator) watch(s oracle.State) Options {
	o := Options{
		Query:    g.query(s),
		Delivery: pick(g, "", "", "every", "every", "end-when-slow"),
		Content:  pick(g, "", "changes", "changes", "changes", "only-changes", "delta"),
	}
	if g.oneIn(6) {
		o.Query = oracle.Query{Path: pick(g, g.root, g.path(s))}
		o.Content = pick(g, o.Content, o.Content, "only-revisions")
	}
	return o
}
