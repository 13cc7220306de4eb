package tree

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// naiveQuery is a reference evaluator of a query's JSON form on a model. It supports only
// conditions that test one operand for existence or equality.
type naiveQuery struct {
	root     *model
	followed map[string]bool // the targets of the followed links, as text
}

// target resolves links from m. It returns nil for a dangling link or a cycle. The tests have no
// chains long enough to reach the hop limit.
func (n naiveQuery) target(m *model) *model {
	seen := map[*model]bool{}
	for m != nil && m.children == nil && m.leaf.Kind() == Link {
		if seen[m] {
			return nil
		}
		seen[m] = true
		n.followed[m.leaf.Link().String()] = true
		m = n.root.at(m.leaf.Link())
	}
	return m
}

// eval evaluates q on m. It returns false if there is no result.
func (n naiveQuery) eval(m *model, q Value) (Value, bool) {
	if m = n.target(m); m == nil {
		return Value{}, false
	}
	if m.children == nil {
		return m.leaf, true
	}
	if each, ok := q.Get("_"); ok {
		return n.each(m, q, each), true
	}
	members := map[string]Value{}
	if q.Kind() == Int {
		for key, child := range m.children {
			if at := n.target(child); at != nil && at.children == nil {
				members[key] = at.leaf
			}
		}
		return ObjectValue(members), true
	}
	for key, of := range q.Members() {
		at := m.children[key]
		if key == "#" {
			at = n.root
		}
		if v, ok := n.eval(at, of); ok {
			members[key] = v
		}
	}
	return ObjectValue(members), true
}

// each evaluates the map q, whose inner shape is each, on the children of m.
func (n naiveQuery) each(m *model, q, each Value) Value {
	where, conditional := q.Get("where")
	if each.Str() == "$count" && !conditional {
		return IntValue(int64(len(m.children)))
	}
	var keys, values []Value
	for _, key := range m.keys() {
		child := m.children[key]
		if n.target(child) == nil || conditional && !n.holds(child, where) {
			continue
		}
		keys = append(keys, StringValue(key))
		if each.Str() == "" {
			v, _ := n.eval(child, each)
			values = append(values, v)
		}
	}
	switch each.Str() {
	case "$key":
		return ArrayValue(keys...)
	case "$count":
		return IntValue(int64(len(keys)))
	}
	return ArrayValue(values...)
}

// holds reports whether the condition holds for the child m.
func (n naiveQuery) holds(m *model, where Value) bool {
	for text, of := range where.Members() {
		path, _ := ParsePath(text)
		for _, key := range path {
			if m = n.target(m); m != nil {
				m = m.children[key]
			}
		}
		at := n.target(m)
		exists, _ := of.Get("exists")
		equal, compared := of.Get("=")
		switch {
		case !compared:
			return (at != nil) == exists.Bool()
		case equal.Kind() == Link:
			return m != nil && m.children == nil && m.leaf.Equal(equal)
		}
		return at != nil && at.value().Equal(equal)
	}
	return true
}

// linkGenerator generates trees and queries deterministically from a seed.
type linkGenerator struct{ *rand.Rand }

func (d linkGenerator) key() string { return []string{"a", "b", "c", "0"}[d.IntN(4)] }

func (d linkGenerator) path(most int) (p Path) {
	for range d.IntN(most + 1) {
		p = append(p, d.key())
	}
	return p
}

// value returns a random value of at most the given depth. Two thirds of its leaves are links.
func (d linkGenerator) value(levels int) Value {
	switch n := d.IntN(6); {
	case levels > 0 && n > 1:
		members := map[string]Value{}
		for range d.IntN(4) {
			members[d.key()] = d.value(levels - 1)
		}
		return ObjectValue(members)
	case n%3 == 0:
		return IntValue(int64(d.IntN(3)))
	}
	return LinkValue(d.path(3))
}

// query returns the JSON form of a random query of at most the given depth.
func (d linkGenerator) query(levels int) any {
	if levels == 0 {
		return 1
	}
	switch d.IntN(8) {
	case 0:
		return 1
	case 1:
		return d.selecting("$key")
	case 2:
		return d.selecting("$count")
	case 3, 4:
		return d.selecting(d.query(levels - 1))
	case 5:
		return map[string]any{"#": d.query(levels - 1)}
	}
	return map[string]any{d.key(): d.query(levels - 1), d.key(): d.query(levels - 1)}
}

// selecting returns the JSON form of a map, with a condition half of the time.
func (d linkGenerator) selecting(each any) any {
	q := map[string]any{"_": each}
	var of any
	switch d.IntN(6) {
	case 0:
		of = map[string]any{"exists": d.IntN(2) == 0}
	case 1:
		of = map[string]any{"=": d.IntN(3)}
	case 2:
		of = map[string]any{"=": LinkValue(d.path(2))}
	default:
		return q
	}
	q["where"] = map[string]any{d.path(2).String(): of}
	return q
}

func TestLinkQueriesMatchModel(t *testing.T) {
	for seed := range uint64(tier.Pick(1000, 5000)) {
		d := linkGenerator{rand.New(rand.NewPCG(seed, 2))}
		e := New().Edit()
		for range 4 {
			must(t, e.Set(Path{d.key()}, d.value(3)))
		}
		tr := e.Tree()
		root := modelOf(tr.Root().Value())
		q, err := NewQuery(d.query(4))
		must(t, err)
		q = q.At(d.path(2))
		must(t, e.Set(append(Path{d.key()}, d.path(2)...), d.value(2)))
		n := naiveQuery{root: root, followed: map[string]bool{}}
		want, exists := n.eval(root.at(q.at), q.shape.value())
		got, ok, followed := evalFollowing(q, tr)
		if ok != exists || !got.Equal(want) {
			t.Fatalf("seed %d: %v of %v gives %v, %v, want %v, %v", seed, q, tr.Root().Value(), got, ok, want, exists)
		}
		var texts []string
		for _, p := range followed {
			texts = append(texts, p.String())
		}
		if slices.Sort(texts); !slices.Equal(texts, slices.Sorted(maps.Keys(n.followed))) {
			t.Fatalf("seed %d: %v of %v looked up %q, want %v", seed, q, tr.Root().Value(), texts, n.followed)
		}
		checkDependence(t, q, tr, e.Tree())
	}
}

// checkDependence checks that q has equal results for two trees whenever its incremental result
// says so, or the paths that it depends on are unchanged.
func checkDependence(t testing.TB, q Query, old, new *Tree) {
	t.Helper()
	was, existed, followed := evalFollowing(q, old)
	is, exists := q.Eval(new)
	if existed == exists && was.Equal(is) {
		return
	}
	if sameResult(q, old, new) {
		t.Fatalf("query %v: kept as the same, but %v of %v is not %v of %v", q, was, old.Root().Value(), is, new.Root().Value())
	}
	if q.Result(old).untouched(old, new) {
		t.Fatalf("query %v looks up %q, where nothing changed, but %v of %v is not %v of %v",
			q, followed, was, old.Root().Value(), is, new.Root().Value())
	}
}
