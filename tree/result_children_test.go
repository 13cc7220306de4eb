package tree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// TestChildrenFollowRandomWrites compares DiffChildren and DeltasByChild with the values of random queries.
func TestChildrenFollowRandomWrites(t *testing.T) {
	tier.Long(t)
	for seed := range tier.Pick(120, 1000) {
		w := resultGenerator{rand.New(rand.NewPCG(uint64(seed), 2)), seed%2 == 1}
		before := New()
		results := make([]*Result, 10)
		for i := range results {
			results[i] = w.query().Result(before)
		}
		for range 30 {
			edit := before.Edit()
			for range 1 + w.IntN(3) {
				w.write(edit)
			}
			now := edit.Tree()
			for i, old := range results {
				fail := func(text string, args ...any) {
					t.Helper()
					t.Fatalf("seed %d: %v\nfrom %v\nto   %v\n%s", seed, old.query, before.Root().Value(), now.Root().Value(), fmt.Sprintf(text, args...))
				}
				results[i] = old.Next(before, now)
				checkDiffChildren(fail, old, results[i], before, now)
				checkDiffChildren(fail, nil, results[i], nil, now)
				checkDiffChildren(fail, old, nil, before, nil)
				checkDeltasByChild(fail, old, results[i], now)
			}
			before = now
		}
	}
}

func childValues(r *Result) map[string]Value {
	if r == nil {
		return nil
	}
	v, _ := r.Value()
	return maps.Collect(v.children())
}

func checkDiffChildren(fail func(string, ...any), old, new *Result, before, now *Tree) {
	was, is := childValues(old), childValues(new)
	var want, got []string
	for _, key := range slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is))) {
		x, had := was[key]
		if y, has := is[key]; had != has || !x.Equal(y) {
			want = append(want, key)
		}
	}
	slices.SortFunc(want, CompareKeys)
	for child := range DiffChildren(old, new) {
		got = append(got, child.Key)
		d := child.Delta()
		x, had := was[child.Key]
		if y, has := is[child.Key]; d.Was != had || d.Is != has || !d.Old.Equal(x) || !d.New.Equal(y) {
			fail("child %q is %v, want %v to %v", child.Key, d, x, y)
		}
		if d.Is {
			checkChildPath(fail, new, now, d.Path, d.New)
		} else {
			checkChildPath(fail, old, before, d.Path, d.Old)
		}
	}
	if want = slices.Compact(want); !slices.Equal(got, want) {
		fail("changed children %q, want %q", got, want)
	}
	for range DiffChildren(old, new) {
		break // the iterator panics if it continues
	}
}

// checkChildPath checks that a child of r, the result for t, was read from the item at path.
func checkChildPath(fail func(string, ...any), r *Result, t *Tree, path Path, value Value) {
	s, at := r.query.shape, r.query.at
	if t.root.descend(at).isLink() || s.anchored() {
		return // paths do not follow links
	}
	source := Query{at: path}
	switch {
	case s == nil:
	case s.form == formKeys:
		if name := value.Str(); name != path[len(at):].String() && name != path[len(path)-1] {
			fail("the key %q has the path %v", name, path)
		}
		return
	case s.form == formLeaves:
		source.shape = s
	case s.form == formFields:
		source.shape = s.fields[slices.IndexFunc(s.fields, func(f field) bool { return f.key == path[len(at)] })].shape
	default:
		source.shape = s.each
	}
	if got, exists := source.Eval(t); !exists || !got.Equal(value) {
		fail("the child %v has the path %v, which gives %v", value, path, got)
	}
}

// checkDeltasByChild checks that the deltas lead from the pieces of one first event to those of another.
func checkDeltasByChild(fail func(string, ...any), old, new *Result, now *Tree) {
	byPath := func(r *Result) map[string]Value {
		pieces := map[string]Value{}
		for _, d := range Internals.DeltasByChild(r, nil) {
			pieces[d.Path.String()] = d.New
		}
		return pieces
	}
	pieces, want := byPath(old), byPath(new)
	got := byPath(&Result{query: new.query, full: newFullResult(new.query, now.root, MaxAfreshWork)})
	if !maps.EqualFunc(got, want, Value.Equal) {
		fail("a result that is not incremental has the pieces %v, want %v", got, want)
	}
	for _, d := range Internals.DeltasByChild(new, old) {
		key := d.Path.String()
		was, had := pieces[key]
		if _, has := want[key]; !had && !has { // a change inside a whole value
			outer := d.Path
			for ; !has && len(outer) > 0; _, has = want[outer.String()] {
				outer = outer[:len(outer)-1]
			}
			if _, had = pieces[outer.String()]; !has || !had {
				fail("%v is in no piece", d)
			}
			pieces[outer.String()] = want[outer.String()]
			continue
		}
		if d.Was != had || !d.Old.Equal(was) {
			fail("%v follows the piece %v", d, was)
		}
		delete(pieces, key)
		if d.Is {
			pieces[key] = d.New
		}
	}
	if !maps.EqualFunc(pieces, want, Value.Equal) {
		fail("the deltas %v lead to %v, want %v", Internals.DeltasByChild(new, old), pieces, want)
	}
}

func TestChildrenCostFollowsTheChange(t *testing.T) {
	edit := New().Edit()
	for i := range 20_000 {
		must(t, edit.Set(Path{"tenants", fmt.Sprint("t", i/100), "apps", fmt.Sprint("a", i%100), "n"}, IntValue(int64(i))))
		must(t, edit.Set(Path{"flat", fmt.Sprint("a", i), "n"}, IntValue(int64(i))))
	}
	before := edit.Tree()
	edit = before.Edit()
	must(t, edit.Set(Path{"tenants", "t1", "apps", "a7", "m"}, IntValue(1)))
	must(t, edit.Set(Path{"flat", "a7", "m"}, IntValue(1)))
	now := edit.Tree()
	for text, want := range map[string]string{
		`tenants[match *.apps.* keyed] $value`: "t1.apps.a7 tenants.t1.apps.a7",
		`tenants[match *.apps.*] $value`:       "167 tenants.t1.apps.a7",
		`flat`:                                 "a7 flat.a7",
		`flat[keyed] {m}`:                      "a7 flat.a7",
		`flat[] {m}`:                           "16667 flat.a7",
		`flat[n >= 0 order n] {m}`:             "7 flat.a7",
		`flat[n >= 0 order -n keyed] {m}`:      "a7 flat.a7",
	} {
		query, err := ParseQueryText(text)
		must(t, err)
		old := query.Result(before)
		new := old.Next(before, now)
		var got []string
		allocations := testing.AllocsPerRun(1, func() {
			got = nil
			for child := range DiffChildren(old, new) {
				got = append(got, child.Key+" "+child.Delta().Path.String())
			}
		})
		if !slices.Equal(got, []string{want}) || allocations > 40 {
			t.Errorf("%s: children %q with %v allocations, want %q with at most 40", text, got, allocations, want)
		}
	}
}
