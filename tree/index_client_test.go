package tree

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// indexesOf returns an index of the item at p for each list of fields.
func indexesOf(t testing.TB, tr *Tree, p Path, lists ...[]string) func() []Index {
	var indexes []Index
	for _, fields := range lists {
		q, err := IndexQueryFor[any](p, fields...)
		must(t, err)
		indexes = append(indexes, IndexOf(q.Result(tr), tr))
	}
	return func() []Index { return indexes }
}

func written(t testing.TB, o *Output) string {
	var text strings.Builder
	_, err := o.WriteTo(&text)
	must(t, errors.Join(o.Err(), err))
	return fmt.Sprint(o.Exists(), text.String())
}

// The indexes belong to the query's own tree or to a later one. A query that passes a work limit without them also does with them.
func TestEvaluateWritesTheSameWithIndexes(t *testing.T) {
	helped := 0
	for seed := range uint64(tier.Pick(20, 400)) {
		w := resultGenerator{rand.New(rand.NewPCG(seed, 7)), seed%5 == 4}
		members := map[string]Value{}
		for range 80 {
			members[fmt.Sprint(w.key(), w.IntN(20))] = w.value(2)
		}
		edit := New().Edit()
		must(t, edit.Set(nil, ObjectValue(map[string]Value{"a": ObjectValue(members), "b": w.value(3)})))
		for range 8 {
			earlier := edit.Tree()
			w.write(edit)
			now := edit.Tree()
			all := indexesOf(t, now, Path{"a"}, []string{""}, []string{"a"}, []string{"b", "a"}, []string{"a.b"}, []string{"0"})
			for i := range 20 {
				q, tr := Query{at: Path{"a"}, shape: w.shape(2)}, []*Tree{now, earlier}[i%2]
				if i%4 > 1 {
					q = Query{shape: setWidth(&shape{form: formFields, fields: []field{{"a", q.shape}}})}
				}
				e := evaluation{root: tr.root, meter: limit(MaxAfreshWork)}
				e.capped, e.buildBudget = true, builtItems
				e.query(q)
				if e.left < 0 {
					continue
				}
				work, indexes := MaxAfreshWork-e.left, Internals.ChooseIndexes(q, all)
				want, got := written(t, q.Evaluate(t.Context(), tr, work)), q.Evaluate(t.Context(), tr, work, indexes...)
				streamed := *got
				streamed.built, streamed.indexes = false, derivedFor(tr, indexes)
				if written(t, got) != want || written(t, &streamed) != want {
					t.Fatalf("seed %d: %v of %v\nindexed  %s\nstreamed %s\nwant     %s", seed, q, tr.Root().Value(), written(t, got), written(t, &streamed), want)
				}
				if Internals.EvaluateMemory(q, tr, work, indexes...) < Internals.EvaluateMemory(q, tr, work) {
					t.Fatalf("seed %d: the indexes lower the memory bound of %v", seed, q)
				}
				helped += boolOrder(work > 0 && indexes != nil && q.Evaluate(t.Context(), tr, work/2, indexes...).Err() == nil)
			}
		}
	}
	if helped < tier.Pick(20, 400) {
		t.Errorf("an index has halved the work %d times", helped)
	}
}

// numbered returns a tree with n records under "a". The field n is unique, and the field tenth has ten values.
func numbered(t testing.TB, n int) *Tree {
	members := make(map[string]Value, n)
	for i := range n {
		members[fmt.Sprint("k", i)] = ObjectValue(map[string]Value{"n": IntValue(int64(i)), "tenth": IntValue(int64(i % 10))})
	}
	edit := New().Edit()
	must(t, edit.Set(Path{"a"}, ObjectValue(members)))
	return edit.Tree()
}

func TestChooseIndexes(t *testing.T) {
	tr := numbered(t, 20)
	all := indexesOf(t, tr, Path{"a"}, []string{"n", "tenth"})
	in := func(count int) string {
		values := make([]Value, count)
		for i := range values {
			values[i] = IntValue(int64(i))
		}
		return fmt.Sprint(`{"in":`, ArrayValue(values...), `}`)
	}
	for _, test := range []struct {
		query         string
		asked, chosen int
	}{
		{`{"a":{"_":1,"where":{"n":3}}}`, 1, 1},
		{`{"a":{"_":1,"order":"n"}}`, 1, 1},
		{`{"a":{"_":1,"where":{"n":` + in(32) + `,"tenth":` + in(32) + `}}}`, 1, 1},
		{`{"a":{"_":1,"where":{"n":` + in(32) + `,"tenth":` + in(33) + `}}}`, 1, 0},
		{`{"a":{"_":1,"where":{"tenth":3}}}`, 1, 0},
		{`{"b":{"_":1,"where":{"n":3}}}`, 1, 0},
		{`{"_":{"_":1,"where":{"n":3}}}`, 0, 0},
		{`{"a":{"_":1,"limit":3}}`, 0, 0},
		{`{"a":1}`, 0, 0},
	} {
		asked := 0
		chosen := Internals.ChooseIndexes(query(t, test.query), func() []Index { asked++; return all() })
		if asked != test.asked || len(chosen) != test.chosen {
			t.Errorf("%.60s asks %d times and chooses %d indexes, want %d and %d", test.query, asked, len(chosen), test.asked, test.chosen)
		}
	}
}

// An index returns the matches of a range in its own order, so they have to be sorted even for a query without an order.
func TestEvaluateMemoryCoversTheUseOfAnIndex(t *testing.T) {
	const records = 20_000
	tr := numbered(t, records)
	all := indexesOf(t, tr, Path{"a"}, []string{"n"})
	q := query(t, `{"a":{"_":"$key","where":{"n":{"<":4900}}}}`)
	indexes := Internals.ChooseIndexes(q, all)
	base, probe := int64(liveHeap()), &heapProbe{Context: t.Context()}
	must(t, q.Evaluate(probe, tr, records, indexes...).Err())
	added := Internals.EvaluateMemory(q, tr, records, indexes...) - Internals.EvaluateMemory(q, tr, records)
	if heap := probe.peak - base; heap < 100<<10 || heap > added {
		t.Errorf("the index adds %d bytes to the bound, and the evaluation takes %d", added, heap)
	}
	one := query(t, `{"a":{"_":1,"where":{"n":7}}}`)
	added = Internals.EvaluateMemory(one, tr, records, Internals.ChooseIndexes(one, all)...) - Internals.EvaluateMemory(one, tr, records)
	if added > 4<<10 {
		t.Errorf("the index adds %d bytes to the bound of a query with one match", added)
	}
}
