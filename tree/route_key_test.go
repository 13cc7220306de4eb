package tree

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// routedRoom is the type of the typed filters of a routeGenerator.
type routedRoom struct {
	From    int             `json:"from"`
	To      *int            `json:"to"`
	List    []bool          `json:"list"`
	Members map[string]bool `json:"members"`
	Spec    struct {
		Flags map[string]any `json:"flags"`
	} `json:"spec"`
}

// routeGenerator makes random records and filters from few names and values, so that they often match.
type routeGenerator struct{ *rand.Rand }

func (g routeGenerator) oneOf(words ...string) string { return words[g.IntN(len(words))] }

// value returns a value for the given field of a record, or for the record itself if field is empty.
func (g routeGenerator) value(field string) Value {
	members := map[string]Value{}
	switch n := g.IntN(24); {
	case n == 0:
		return LinkValue(Path{"shared", field})
	case n == 1:
		return []Value{{}, BoolValue(true), StringValue("true"), FloatValue(1), ArrayValue(), ObjectValue(nil)}[g.IntN(6)]
	case field == "":
		for _, name := range []string{"from", "to", "list", "members", "spec"} {
			if g.IntN(8) > 0 {
				members[name] = g.value(name)
			}
		}
	case field == "from" || field == "to":
		return IntValue(g.Int64N(2))
	case field == "member":
		return BoolValue(g.IntN(4) > 0)
	case field == "spec":
		members["flags"] = g.value("members")
	case field == "list" || n == 2:
		return ArrayValue(g.value("member"), g.value("member"))
	default:
		for i := range []int{0, 0, 0, 0, 0, 20, 80, maxEntryKeys}[g.IntN(8)] {
			members[fmt.Sprint("u", i)] = BoolValue(true)
		}
		for range g.IntN(5) {
			members[g.oneOf("a", "b", "0")] = g.value("member")
		}
	}
	return ObjectValue(members)
}

// change writes or deletes a random item at or below the record at p.
func (g routeGenerator) change(t *testing.T, e *Edit, p Path) {
	field := g.oneOf("", "from", "to", "list", "members", "spec", "member", "member")
	switch field {
	case "":
	case "member":
		p = p.Child("members").Child(g.oneOf("a", "b", "0"))
	default:
		p = p.Child(field)
	}
	if parent := e.root.descend(p[:len(p)-1]); parent == nil || parent.kind() != Object {
		return
	}
	must(t, e.Delete(p))
	if field == "" || g.IntN(6) > 0 {
		must(t, e.Set(p, g.value(field)))
	}
}

// filter returns the text and the Condition of a conjunction, whose terms may include an "or" if nest is set.
func (g routeGenerator) filter(nest bool) (string, Condition) {
	var texts []string
	var terms []Condition
	for range 1 + g.IntN(3) {
		flag := g.oneOf("members.a", "members.a", "members.b", "members.0", "list.0", "spec.flags.a", "spec.flags.b")
		field, n := g.oneOf("from", "to"), g.IntN(2)
		text, term := flag+" = true", Field(flag).Equals(true)
		switch kind := g.IntN(12); {
		case kind == 0:
			text, term = flag+" = false", Field(flag).Equals(false)
		case kind == 1:
			text, term = flag+" in [true]", Field(flag).In(true)
		case kind == 2:
			text, term = fmt.Sprintf("%s in [%d, 2]", field, n), Field(field).In(n, 2)
		case kind < 5:
			text, term = fmt.Sprint(field, " = ", n), Field(field).Equals(n)
		case kind < 8 && nest:
			leftText, left := g.filter(false)
			rightText, right := g.filter(false)
			text, term = fmt.Sprintf("((%s) or (%s))", leftText, rightText), Or(left, right)
		}
		texts, terms = append(texts, text), append(terms, term)
	}
	return strings.Join(texts, " and "), And(terms...)
}

// routedFilter is a route with the condition that it was made from.
type routedFilter struct {
	*Route
	name  string
	where condition
}

// routes returns the routes of a random filter: as a query of children, as one with a pattern, and as a typed filter.
func (g routeGenerator) routes(t *testing.T) []routedFilter {
	text, where := g.filter(true)
	var routes []routedFilter
	for _, format := range []string{"rooms[%s]", ".[%s match rooms.*]"} {
		q, err := ParseQueryText(fmt.Sprintf(format, text))
		must(t, err)
		routes = append(routes, routedFilter{Internals.RouteOf(q), fmt.Sprintf(format, text), q.shape.selection.where})
	}
	rooms := Internals.ChildrenOf(Path{"rooms"})
	s, err := Search{Where: where}.selection(planOf(reflect.TypeFor[routedRoom]()), rooms)
	must(t, err)
	routes = append(routes, routedFilter{Internals.RouteFor[routedRoom](rooms, where), "typed " + text, s.where})
	return slices.DeleteFunc(routes, func(r routedFilter) bool { return r.Route == nil })
}

// checkEntry compares the keys of an entry of tr with the filter, and reports whether the entry passes it.
// axis is the first route with the axis of r, whose keys a router would use.
func (r routedFilter) checkEntry(t *testing.T, axis *Route, tr *Tree, entry *record) (passes bool) {
	if r.typed {
		tr = noItems
	}
	passes = r.where.holds(&evaluation{root: tr.root}, entry)
	keys, large := r.allKeys(nil, newKeyEvaluation(), entry)
	sliced, routed := r.has(r.keyOf(newKeyEvaluation(), entry)), slices.ContainsFunc(keys, r.has)
	if passes && !sliced || sliced && !routed || routed && !sliced && !large {
		t.Fatalf("%s on %.300s: passes %v, by keyOf %v, by allKeys %v", r.name, entry.wholeValue(), passes, sliced, routed)
	}
	if shared, _ := axis.allKeys(nil, newKeyEvaluation(), entry); !slices.Equal(shared, keys) {
		t.Fatalf("%s on %.300s: another route of the axis has other keys", r.name, entry.wholeValue())
	}
	return passes
}

func TestRouteKeysAgreeWithTheFilter(t *testing.T) {
	tier.Long(t)
	seen := map[string]int{}
	for seed := range uint64(60) {
		g, e := routeGenerator{rand.New(rand.NewPCG(seed, 0))}, New().Edit()
		if seed%4 == 0 {
			Internals.PackOnlyLeaves(e)
		}
		for _, field := range []string{"", "from", "to", "list", "members", "spec", "member"} {
			must(t, e.Set(Path{"shared", field}, g.value(field)))
		}
		var routes []routedFilter
		axes := map[string]*Route{}
		for range 12 {
			routes = append(routes, g.routes(t)...)
		}
		for _, r := range slices.Backward(routes) {
			axes[r.Axis] = r.Route
		}
		must(t, e.Set(Path{"rooms"}, ObjectValue(map[string]Value{"0": g.value(""), "1": g.value(""), "2": g.value("")})))
		for old, step := noItems, 0; step < 30; step++ {
			e.Commit()
			tr := e.Tree()
			for _, r := range routes {
				r.differences(old, tr, func(_ Path, x, y *record) {
					if r.checkEntry(t, axes[r.Axis], tr, y) {
						seen[fmt.Sprint("passes, packed ", y.isPacked())]++
						seen[fmt.Sprint("passes, links ", y.hasLinks())]++
					}
					if !r.sameFields(newKeyEvaluation(), x, y) {
						return
					}
					from, wasLarge := r.allKeys(nil, newKeyEvaluation(), x)
					to, large := r.allKeys(nil, newKeyEvaluation(), y)
					if !slices.Equal(from, to) || large != wasLarge {
						t.Fatalf("seed %d: %s: the keys of %.300s and %.300s differ", seed, r.name, x.wholeValue(), y.wholeValue())
					}
					seen[fmt.Sprint("same fields, large ", large)]++
				})
			}
			old = tr
			g.change(t, e, Path{"rooms", g.oneOf("0", "1", "2")})
		}
	}
	if len(seen) != 6 {
		t.Errorf("the seeds cover only %v", seen)
	}
}
