package tree

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// planned is the record of the tests of plans. The stored ones also have values that it cannot decode.
type planned struct {
	N int    `json:"n"`
	S string `json:"s"`
	X any    `json:"x"`
}

// planWorld draws the maps t.*.m, writes to them, and draws searches of them. Each kind of disorder is in a part of
// the worlds only, because some of them disable the indexes.
type planWorld struct {
	*rand.Rand
	links, otherCase bool
}

var (
	planTenants = []string{"big", "1", "a.b"}
	planGroup   = Group{at: Path{"t"}, match: pattern{{wild: anyKey}, {key: "m"}, {wild: anyKey}}, prefix: "t."}
)

func newPlanWorld(t testing.TB, seed uint64) (planWorld, *Edit) {
	w, edit := planWorld{rand.New(rand.NewPCG(seed, 11)), seed%4 == 1, seed%4 == 2}, New().Edit()
	must(t, edit.Set(Path{"target"}, ObjectValue(map[string]Value{"n": IntValue(3)})))
	for range 300 {
		w.write(t, edit)
	}
	return w, edit
}

func (w planWorld) key() string {
	return drawn(w.Rand, fmt.Sprint("k", w.IntN(200)), fmt.Sprint(w.IntN(120)), fmt.Sprint("k", w.IntN(9)), "2026-01-01T01:00:00+01:00")
}

func (w planWorld) value(field string) any {
	switch {
	case field == "$key":
		return drawn(w.Rand, w.key(), w.key(), w.key(), "2026-01-01T00:00:00Z")
	case field == "n":
		return w.IntN(drawn(w.Rand, 3, 30))
	case field == "s":
		return drawn(w.Rand, "", "a", "ab", fmt.Sprint("a", w.IntN(20)), "b", "2026-01-01T00:00:00Z", "2026-01-01T01:00:00+01:00")
	}
	return drawn[any](w.Rand, true, false, 1, 1.0, 2.5, w.IntN(9), "a", "YQ==", []byte("a"), uint64(1<<63), float64(1<<63), []int{w.IntN(2)})
}

func (w planWorld) mapPath() Path {
	return Path{"t", drawn(w.Rand, "big", "big", drawn(w.Rand, planTenants...)), "m"}
}

func (w planWorld) write(t testing.TB, edit *Edit) {
	at, fields := w.mapPath().Child(w.key()), map[string]Value{"pad": IntValue(int64(w.IntN(9)))}
	for _, name := range []string{"n", "s", "x"} {
		v, err := ValueOf(w.value(name))
		must(t, err)
		switch roll := w.IntN(100); {
		case roll < 10:
		case roll < 15:
			fields[name] = Value{}
		case roll < 17 && w.otherCase && name == "n":
			fields["N"] = v
		case roll < 16 && w.links && name == "n":
			fields[name] = LinkValue(Path{"target", "n"})
		default:
			fields[name] = v
		}
	}
	if w.links && w.IntN(4) == 0 {
		fields["to"] = LinkValue(Path{drawn(w.Rand, "target", "nowhere")})
	}
	_ = edit.Remove(at) // it may be missing
	if w.IntN(8) > 0 {
		must(t, edit.Set(at, ObjectValue(fields)))
	}
}

func (w planWorld) condition(depth int) Condition {
	name := drawn(w.Rand, "n", "n", "s", "s", "x", "$key")
	f, v := Field(name), w.value(name)
	switch roll := w.IntN(16); {
	case depth > 0 && roll < 4:
		return Or(w.condition(depth-1), w.condition(depth-1))
	case depth > 0 && roll < 6:
		return And(w.condition(depth-1), w.condition(depth-1))
	case depth > 0 && roll < 7:
		return Not(w.condition(depth - 1))
	}
	return drawn(w.Rand, f.Equals(v), f.Equals(v), f.Equals(v), f.In(v, w.value(name)), f.In(v, w.value(name), v), f.Differs(v),
		drawn(w.Rand, f.Below(v), f.AtLeast(v)), drawn(w.Rand, f.Missing(), f.Exists(), Field("s").HasPrefix(drawn(w.Rand, "a", "2026"))))
}

func (w planWorld) search() Search {
	s := Search{OrderBy: drawn(w.Rand, "", "", "n", "s"), Descending: w.IntN(2) == 0, Limit: drawn(w.Rand, 0, 3, 20)}
	if w.IntN(5) > 0 {
		s.Where = w.condition(2)
	}
	return s
}

// scope returns the group or one of its maps.
func (w planWorld) scope() Group {
	return drawn(w.Rand, planGroup, Internals.ChildrenOf(w.mapPath()), Internals.ChildrenOf(w.mapPath()))
}

// indexQueries returns some indexes of the group and of its largest map.
func (w planWorld) indexQueries(t testing.TB) (queries []Query) {
	for _, fields := range [][]string{{"n"}, {"s"}, {"x"}, {"s", "n"}} {
		for _, g := range []Group{planGroup, Internals.ChildrenOf(Path{"t", "big", "m"})} {
			q, err := Internals.GroupIndexQueryFor[planned](g, fields...)
			must(t, err)
			if w.IntN(3) > 0 {
				queries = append(queries, q)
			}
		}
	}
	return queries
}

// queries returns typed and untyped queries for a search, except those that it does not allow.
func (w planWorld) queries(g Group, search Search) (queries []Query) {
	add := func(q Query, err error) {
		if err == nil {
			queries = append(queries, q)
		}
	}
	add(Internals.SearchQueryFor[planned](g, search))
	add(Internals.CountQueryFor[planned](g, search.Where))
	for _, shape := range []MapShape{Count(), Keys(), Each(Fields("n", "to"))} {
		shape = shape.Where(search.Where).Offset(drawn(w.Rand, 0, 0, 2))
		if g.match != nil {
			shape = shape.Match(g.match.String())
		}
		if search.OrderBy != "" {
			shape = shape.OrderBy(search.OrderBy)
		} else if g.match == nil && w.IntN(3) == 0 {
			shape = shape.After(w.key())
		}
		if search.Limit > 0 {
			shape = shape.Limit(search.Limit)
		}
		add(Subtree(g.at).Select(shape))
	}
	return queries
}

// scanned evaluates q as the state machine does, which takes no shortcut.
func scanned(t testing.TB, q Query, tr *Tree) Value {
	v, _, err := q.EvalWithin(tr, 1<<30)
	must(t, err)
	return v
}

// listCache is an IndexCache without a limit.
type listCache struct{ kept []Index }

func (c *listCache) Keep(x Index) { c.kept = append(c.kept, x) }

func (c *listCache) Find(near func(Index) bool) Index {
	i := slices.IndexFunc(c.kept, near)
	if i < 0 {
		return Index{}
	}
	return c.kept[i]
}

func TestPlansMatchAScan(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(8, 400)) {
		w, edit := newPlanWorld(t, seed)
		trees := []*Tree{edit.Tree()}
		for range 3 {
			for range 1 + w.IntN(4) {
				w.write(t, edit)
			}
			trees = append(trees, edit.Tree())
		}
		var indexes []Index
		for _, q := range w.indexQueries(t) {
			indexes = append(indexes, IndexOf(q.Result(trees[2]), trees[2]))
		}
		for range 30 {
			tr, g, search := drawn(w.Rand, trees...), w.scope(), w.search()
			for range 3 {
				want, wantNext, wantErr := Internals.FindInGroup[planned](tr, g, search)
				got, next, err := Internals.FindInGroup[planned](tr, g, search, indexes...)
				if (err == nil) != (wantErr == nil) || next != wantNext || !slices.EqualFunc(got, want, func(a, b Item) bool { return a.Key() == b.Key() && a.Value().Equal(b.Value()) }) {
					t.Fatalf("seed %d: %+v at %v finds %d entries with indexes and %d without; %v", seed, search, g.at, len(got), len(want), err)
				}
				if next == "" {
					break
				}
				search.After = next
			}
			for _, q := range w.queries(g, search) {
				want := scanned(t, q, tr)
				plain, _ := q.Eval(tr)
				indexed, _ := q.EvalIndexed(tr, indexes...)
				sent := q.Evaluate(t.Context(), tr, 1<<30, Internals.ChooseIndexes(q, func() []Index { return indexes })...)
				if !plain.Equal(want) || !indexed.Equal(want) || written(t, sent) != fmt.Sprint(true, want.String()) {
					t.Fatalf("seed %d: %v\nscan    %v\nplain   %v\nindexed %v\nsent    %v", seed, q, want, plain, indexed, written(t, sent))
				}
			}
		}
	}
}

// plannedRecords returns a tree with n records in t.big.m, and 50 in each of ten other maps. n is unique in a map, and s has
// four values.
func plannedRecords(t testing.TB, n int) *Edit {
	edit := New().Edit()
	for tenant := range 11 {
		name, size := fmt.Sprint("small", tenant), 50
		if tenant == 0 {
			name, size = "big", n
		}
		members := make(map[string]Value, size)
		for i := range size {
			members[fmt.Sprint("k", i)] = ObjectValue(map[string]Value{"n": IntValue(int64(i)), "s": StringValue(fmt.Sprint("s", i%4)), "x": IntValue(int64(-i))})
		}
		must(t, edit.Set(Path{"t", name, "m"}, ObjectValue(members)))
	}
	return edit
}

func plannedIndexes(t testing.TB, tr *Tree, g Group) (indexes []Index) {
	for _, field := range []string{"n", "s", "x"} {
		q, err := Internals.GroupIndexQueryFor[planned](g, field)
		must(t, err)
		indexes = append(indexes, IndexOf(q.Result(tr), tr))
	}
	return indexes
}

// planCases are queries of t.big.m whose cost must not depend on its size.
var planCases = []struct{ name, shape string }{
	{"or", `{"_":1,"where":{"$or":[{"n":7},{"x":-9}]}}`},
	{"or-and", `{"_":1,"where":{"s":"s3","$or":[{"n":7},{"$key":"k11"}]}}`},
	{"keys", `{"_":1,"where":{"$key":{"in":["k7","k1234","none"]}}}`},
	{"count", `{"_":"$count","where":{"s":"s1"}}`},
	{"count-range", `{"_":"$count","where":{"n":{">=":100}}}`},
	{"count-not", `{"_":"$count","where":{"$not":{"s":"s1"}}}`},
	{"newest", `{"_":1,"order":{"desc":"n"},"limit":20}`},
}

func TestPlansNeedLittleWork(t *testing.T) {
	const records, work = 4000, 400
	tr, big := plannedRecords(t, records).Tree(), Path{"t", "big", "m"}
	for _, g := range []Group{Internals.ChildrenOf(big), planGroup} {
		indexes := plannedIndexes(t, tr, g)
		for _, test := range planCases {
			if g.match != nil && (test.name == "count-range" || test.name == "count-not") {
				continue // the entries of all maps are mixed in such a range
			}
			q := query(t, test.shape).At(big)
			got := q.Evaluate(t.Context(), tr, work, Internals.ChooseIndexes(q, func() []Index { return indexes })...)
			if got.Err() != nil || !got.value.Equal(scanned(t, q, tr)) {
				t.Errorf("%s with the indexes of %v: %v, %v", test.name, g.at, got.value, got.Err())
			}
			_, _, err := q.EvalWithin(tr, records-1)
			if err == nil {
				t.Errorf("%s takes a shortcut in the state machine", test.name)
			}
		}
	}
}

// agedRecords returns a tree of plannedRecords, and one after some writes.
func agedRecords(t testing.TB, n, writes int) (old, now *Tree) {
	edit := plannedRecords(t, n)
	old = edit.Tree()
	for i := range writes {
		must(t, edit.Set(Path{"t", "big", "m", fmt.Sprint("k", i*(n/writes)), "n"}, IntValue(int64(n+i))))
	}
	return old, edit.Tree()
}

func TestIndexOfAnOldTreeIsDerivedOnce(t *testing.T) {
	old, now := agedRecords(t, 4000, 200)
	big := Path{"t", "big", "m"}
	for _, g := range []Group{Internals.ChildrenOf(big), planGroup} {
		cache, current := new(listCache), plannedIndexes(t, now, g)[0]
		for i := range int64(3) {
			page, _, err := Find[planned](old, big, Search{Where: Field("n").Equals(i * 20)}, Internals.WithCache(current, cache))
			if err != nil || len(page) != 1 || len(cache.kept) != 1 {
				t.Fatalf("search %d finds %d entries and leaves %d versions: %v", i, len(page), len(cache.kept), err)
			}
		}
		bytes, worthwhile := Internals.MemoryBeside(cache.kept[0], current)
		if !worthwhile || bytes < 200*entryMemory || bytes > 3*current.state.size.structure {
			t.Errorf("the version takes %d bytes, and the index %d", bytes, current.state.size.structure)
		}
	}
}

// BenchmarkPlan runs each query among 100,000 records as a scan, with the map's indexes, and with those of its group.
func BenchmarkPlan(b *testing.B) {
	old, now := agedRecords(b, 100_000, 2500)
	big := Path{"t", "big", "m"}
	own, group := plannedIndexes(b, now, Internals.ChildrenOf(big)), plannedIndexes(b, now, planGroup)
	run := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
		})
	}
	for _, test := range planCases {
		q := query(b, test.shape).At(big)
		run(test.name+"/scan", func() { scanned(b, q, now) })
		run(test.name+"/indexed", func() { q.EvalIndexed(now, own...) })
		run(test.name+"/group", func() { q.EvalIndexed(now, group...) })
	}
	q, cached := query(b, `{"_":1,"where":{"n":7}}`).At(big), Internals.WithCache(own[0], new(listCache))
	run("old-tree/scan", func() { q.Eval(old) })
	run("old-tree/first", func() { q.EvalIndexed(old, own[0]) })
	run("old-tree/again", func() { q.EvalIndexed(old, cached) })
}
