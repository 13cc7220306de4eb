package tree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// bytesAllocated returns the number of bytes that f allocates.
func bytesAllocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// joined returns n copies of format, separated by commas, with # replaced by a counter.
func joined(n int, format string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(format, "#", indexKey(i))
	}
	return strings.Join(parts, ",")
}

var deepPath = slices.Repeat(Path{"d"}, MaxDepth-4)

// costlyTree has n children of each kind that can make a query expensive.
func costlyTree(t *testing.T, n int) *Tree {
	edit := New().Edit()
	for i := range n {
		key := indexKey(i)
		must(t, edit.Set(Path{"rows", key}, ObjectValue(map[string]Value{"a": IntValue(int64(i * 7 % n))})))
		must(t, edit.Set(Path{"long", strings.Repeat("7", MaxKeyBytes-8) + key}, Value{}))
		must(t, edit.Set(Path{"loops", key}, LinkValue(Path{"loops"})))
		must(t, edit.Set(Path{"far", key}, LinkValue(deepPath)))
		must(t, edit.Set(Path{"wide", key}, LinkValue(Path{"rows"})))
		must(t, edit.Set(deepPath.Child(key), IntValue(1)))
	}
	return edit.Tree()
}

// costlyClauses returns clauses that take at least n steps for each child.
func costlyClauses(n int) map[string]string {
	return map[string]string{
		"keys in $or":       `"where":{"$or":[` + joined(n, `{"$key":"x#"}`) + `]}`,
		"empty conditions":  `"where":{"$or":[` + joined(n, `{"$not":{}}`) + `]}`,
		"keys in $not":      `"where":{"$and":[` + joined(n, `{"$not":{"$key":"x#"}}`) + `]}`,
		"tests of a field":  `"where":{"$and":[` + joined(n, `{"a":{"!=":"x#"}}`) + `]}`,
		"distinct order":    `"order":[` + joined(n, `"x#"`) + `]`,
		"repeats in cursor": `"order":[` + joined(n, `"x"`) + `],"after":[` + joined(n, `[]`) + `,""]`,
	}
}

func TestEveryOperandCostsWork(t *testing.T) {
	const n = 200
	tr := costlyTree(t, n)
	queries := map[string]string{
		"long link targets": `{"far":{"_":"$key"}}`,
		"long keys":         `{"long":{"_":"$count","order":"$key"}}`,
		"large comparisons": `{"_":"$count","where":{"$key":"rows","$not":{"$and":[` + joined(n/2, `{"":{"!=":[`+joined(n, "#")+`]}}`) + `]}}}`,
	}
	for name, clauses := range costlyClauses(n) {
		queries[name] = `{"rows":{"_":"$count",` + clauses + `}}`
	}
	for name, text := range queries {
		if _, _, err := query(t, text).EvalWithin(tr, 7*n); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: error %v, want ErrTooLarge", name, err)
		}
	}
}

func TestRepeatedSortFieldsCostNothing(t *testing.T) {
	const n = 1000
	edit := costlyTree(t, n).Edit()
	plain := query(t, `{"rows":{"_":"$key","order":{"desc":"$key"}}}`)
	repeated := query(t, `{"rows":{"_":"$key","order":[{"desc":"$key"},`+joined(1000, `"$key"`)+`]}}`)
	want, _ := edit.Eval(plain)
	for _, eval := range []func(*Edit, Query, *int) (Value, bool, error){Internals.EvalWithinItems, Internals.EvalWithin, Internals.EvalBounded} {
		work := 3 * n
		allocated := bytesAllocated(func() {
			if got, _, err := eval(edit, repeated, &work); err != nil || !got.Equal(want) {
				t.Errorf("result %.40s, error %v, want %.40s", got, err, want)
			}
		})
		if work != n-1 || allocated > 1000*n {
			t.Errorf("%d units left and %d bytes allocated, want %d and at most %d", work, allocated, n-1, 1000*n)
		}
	}
}

// costlyShape returns a random nest of maps, each with expensive clauses.
func costlyShape(random *rand.Rand, levels int) string {
	n := 1 << random.IntN(9)
	clauses := []string{
		`"order":[` + joined(n, `"$key"`) + `]`,
		`"order":["",` + joined(n, `{"desc":"a"}`) + `],"limit":300`,
		`"where":{"$not":{"":{"in":[` + joined(8, `{"a":[`+joined(n, "#")+`]}`) + `]}}}`,
		`"where":{"":{"exists":true}}`,
		`"match":"**"`,
		`"match":"` + strings.Repeat("**.d.", 20) + `**","order":""`,
		`"offset":1`,
	}
	named := costlyClauses(n)
	for _, name := range []string{"keys in $or", "empty conditions", "keys in $not", "tests of a field", "distinct order", "repeats in cursor"} {
		clauses = append(clauses, named[name])
	}
	inner := []string{`1`, `"$value"`, `"$key"`, `"$count"`, `{` + joined(n, `"#":1`) + `}`}[random.IntN(5)]
	if levels > 0 {
		inner = fmt.Sprintf([]string{`%s`, `{"#":%s}`}[random.IntN(2)], costlyShape(random, levels-1))
	}
	return `{"_":` + inner + `,` + clauses[random.IntN(len(clauses))] + `}`
}

// Time is measured in polls of the context, which every charge and every comparison of
// a sort makes.
func TestWorkBoundsTheCostOfEveryQuery(t *testing.T) {
	const (
		work                       = 5000
		bytesPerUnit, pollsPerUnit = 700, 16
	)
	tr := costlyTree(t, 600)
	for seed := range uint64(tier.Pick(60, 1500)) {
		random := rand.New(rand.NewPCG(seed, 2))
		at := []Path{nil, {"rows"}, {"long"}, {"loops"}, {"far"}, {"wide"}, {"d"}}[random.IntN(7)]
		q := query(t, costlyShape(random, random.IntN(3))).At(at)
		e := evaluation{root: tr.root, meter: limit(work)}
		e.ctx = t.Context()
		var result Value
		allocated := bytesAllocated(func() { result, _, _ = e.limitedQuery(q) })
		size, _ := result.WriteTo(io.Discard)
		units := work - max(e.left, 0) + 50 // covers what is allocated once per query
		if allocated > bytesPerUnit*units || int(e.polls) > pollsPerUnit*units || int(size) > 2*itemBytes*units {
			t.Errorf("seed %d: %d units: %d bytes allocated, %d polls, %d bytes of JSON: %.200s", seed, units, allocated, e.polls, size, q)
		}
	}
}

// expiring is a context that is done after a number of checks.
type expiring struct {
	context.Context
	checks int
}

func (c *expiring) Err() error {
	if c.checks--; c.checks < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

func TestEvaluateStopsWithItsContext(t *testing.T) {
	tr := costlyTree(t, 600)
	for text, checks := range map[string]int{
		`{"loops":{"_":{"_":{"_":{"_":{"_":{"_":1}}}}}}}`:                   10,
		`{"rows":{"_":"$count",` + costlyClauses(500)["keys in $or"] + `}}`: 10,
		`{"rows":{"_":"$count","order":"a"}}`:                               8, // during the sort
	} {
		err := query(t, text).Evaluate(&expiring{context.Background(), checks}, tr, math.MaxInt).Err()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%.60s: error %v, want DeadlineExceeded", text, err)
		}
	}
}

func TestSortingWithALimitEqualsAFullSort(t *testing.T) {
	tr := costlyTree(t, 1400) // values of "a" repeat
	for _, clauses := range []string{`"order":"a"`, `"order":{"desc":""},"match":"**"`} {
		all, _ := query(t, `{"_":"$key",`+clauses+`}`).At(Path{"rows"}).Eval(tr)
		window, _ := query(t, `{"_":"$key","offset":5,"limit":30,`+clauses+`}`).At(Path{"rows"}).Eval(tr)
		if want := arrayOf(all.elements()[5:35]); !window.Equal(want) {
			t.Errorf("%s: got %s, want %s", clauses, window, want)
		}
	}
}

// A watch can begin on an empty tree, where every query is cheap.
func TestWideResultsAreLimited(t *testing.T) {
	empty, grown := New(), costlyTree(t, 1000)
	q := query(t, `{"rows":{"_":"$key",`+costlyClauses(2000)["distinct order"]+`}}`)
	if err := q.Result(empty).Next(empty, grown).Err(); !errors.Is(err, ErrTooLarge) {
		t.Errorf("error %v, want ErrTooLarge", err)
	}
	small := costlyTree(t, 10)
	if r := q.Result(small); r.full != nil {
		t.Error("a wide query over few children is not incremental")
	}
}

func TestManyFieldsAtADeepPathAreWatchedAsOne(t *testing.T) {
	r := query(t, `{`+joined(5000, `"#":1`)+`}`).At(deepPath).Result(New())
	if points := r.readPaths(); len(points) != 1 || !points[0].deep || !points[0].path.Equal(deepPath) {
		t.Errorf("%d points, want one for the whole item", len(points))
	}
}

func TestOutputWritesTheResultOfEval(t *testing.T) {
	for seed := range uint64(tier.Pick(30, 600)) {
		d := queryGenerator{rand.New(rand.NewPCG(seed, 3))}
		tr := d.tree(t).Tree()
		for range 10 {
			q := query(t, d.shape(2)).At(Path{d.key()}[:d.IntN(2)])
			want, exists, err := q.EvalWithin(tr, 2000)
			out := q.Evaluate(t.Context(), tr, 2000)
			if out.Exists() != exists || (out.Err() == nil) != (err == nil) {
				t.Fatalf("seed %d: %s: exists %t with error %v, want %t with %v", seed, q, out.Exists(), out.Err(), exists, err)
			}
			for _, built := range []bool{out.built, false} {
				var got strings.Builder
				out.built = built
				if n, err := out.WriteTo(&got); err != nil || int(n) != got.Len() || got.String() != want.String() {
					t.Fatalf("seed %d: %s: wrote %d bytes, %s, with error %v, want %s", seed, q, n, &got, err, want)
				}
			}
		}
	}
}
