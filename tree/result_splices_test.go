package tree

import (
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// spliced returns v after the splices.
func spliced(v Value, splices []Splice) Value {
	for _, s := range splices {
		v = splicedAt(v, s.Path, s)
	}
	return v
}

func splicedAt(v Value, p Path, s Splice) Value {
	switch {
	case len(p) == 0 && s.Elements:
		return arrayOf(slices.Replace(slices.Clone(v.elements()), s.Index, s.Index+s.Old.Len(), s.New.elements()...))
	case len(p) == 0 && !v.Equal(s.Old):
		return StringValue("the splice has a wrong old value")
	case len(p) == 0:
		return s.New
	case v.Kind() == Array:
		elements := slices.Clone(v.elements())
		i, _ := parseIndex(p[0])
		elements[i] = splicedAt(elements[i], p[1:], s)
		return arrayOf(elements)
	}
	members := maps.Collect(v.Members())
	if members[p[0]] = splicedAt(members[p[0]], p[1:], s); len(p) == 1 && !s.Is {
		delete(members, p[0])
	}
	return ObjectValue(members)
}

// Small results are covered by TestIncrementalResultsMatchReevaluation.
func TestSplicesOfLargeResults(t *testing.T) {
	const n = 1200
	random := rand.New(rand.NewPCG(1, 4))
	row := func() Value { return ObjectValue(map[string]Value{"a": IntValue(random.Int64N(50))}) }
	rows := make([]Value, n)
	for i := range rows {
		rows[i] = row()
	}
	edit := New().Edit()
	must(t, edit.Set(Path{"lists"}, ArrayValue(ArrayValue(rows...), ArrayValue(rows...))))
	start := edit.Tree()
	for _, text := range []string{
		`{"lists":"$value"}`,
		`{"lists":{"_":{"_":1}}}`,
		`{"lists":{"_":{"_":"$key"}}}`,
		`{"lists":{"_":{"_":1,"order":"a","offset":7,"limit":900}}}`,
		`{"lists":{"_":{"_":1,"order":"a","keyed":true}}}`,
		`{"lists":{"_":"$value","match":"*.*","where":{"a":{">":9}}}}`,
	} {
		q, before := query(t, text), start
		result := q.Result(before)
		_, err := result.WriteTo(io.Discard) // builds the inner maps, as a first event does
		must(t, err)
		for range tier.Pick(6, 40) {
			edit := before.Edit()
			first := random.IntN(n)
			for i := range 1 + random.IntN(5) {
				key := indexKey([]int{first + i, random.IntN(n)}[random.IntN(2)] % n)
				// Only maps see a gap as an array; in a whole value it changes the kind.
				if p := (Path{"lists", indexKey(random.IntN(2)), key}); random.IntN(3) == 0 && q.shape.fields[0].shape != nil {
					must(t, edit.Delete(p))
				} else {
					must(t, edit.Set(p, row()))
				}
			}
			now := edit.Tree()
			next := result.Next(before, now)
			old, _ := q.Eval(before)
			want, _ := q.Eval(now)
			splices, items := next.Splices(result), 0
			for _, s := range splices {
				items += s.Old.itemCount() + s.New.itemCount()
			}
			if !spliced(old, splices).Equal(want) || items > 100 {
				t.Fatalf("%s: wrong or large splices with %d items: %.500v", text, items, splices)
			}
			before, result = now, next
		}
	}
}
