package tree

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// pageText returns the keys, values and cursor that a search finds.
func pageText(t *testing.T, tr *Tree, search Search) string {
	items, text, err := Find[hook](tr, hooksPath, search)
	must(t, err)
	for _, item := range items {
		text += fmt.Sprint(" ", item.Key(), item.Value())
	}
	return text
}

// changeHook writes one of 16 hooks. If odd is set, it may store a link or a key in another case.
func changeHook(t *testing.T, r *rand.Rand, tr *Tree, odd bool) *Tree {
	edit, at := tr.Edit(), hooksPath.Child(fmt.Sprint(r.IntN(16)))
	value, err := ValueOf(randomHook(r))
	must(t, err)
	switch kind := r.IntN(9); {
	case kind == 0:
		must(t, edit.Set(at.Child(drawn(r, "tenant", "size", "retry", "created")), Value{}))
	case kind == 1:
		must(t, edit.Delete(at))
	case kind == 2 && odd:
		must(t, edit.Delete(at))
		must(t, edit.Set(at.Child("Tenant"), StringValue(randomHook(r).Tenant)))
		must(t, edit.Set(at.Child("retry", "WEIGHT"), IntValue(r.Int64N(7)-3)))
	case kind == 3 && odd:
		must(t, edit.Set(at.Child("tenant"), LinkValue(hooksPath.Child(fmt.Sprint(r.IntN(16)), "tenant"))))
	default:
		must(t, edit.Delete(at))
		must(t, edit.Set(at, value))
	}
	return edit.Tree()
}

// The page itself is the oracle for safety. The validation by FindReads is the oracle for needless conflicts.
func TestSearchCheckAgreesWithRepeatingTheSearch(t *testing.T) {
	held, compared, rounds := 0, 0, tier.Pick(400, 20_000)
	for seed := range rounds {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		odd, base := seed%2 == 1, New()
		for i := range 20 {
			base = changeHook(t, r, base, odd && i > 16)
		}
		where, _ := randomFilter(r, hookFields, r.IntN(3))
		search := Search{
			Where:   drawn(r, where, where, Not(where), Field("tenant").Exists(), Field("size").Missing(), Field("tenant").In()),
			OrderBy: drawn(r, "", drawn(r, hookFields...).name), Descending: r.IntN(2) == 0, Limit: r.IntN(4),
		}
		if r.IntN(3) == 0 {
			_, search.After, _ = Find[hook](base, hooksPath, search)
		}
		searched, ok := Internals.SearchedBy[hook](base, hooksPath, search)
		if !ok {
			if !odd {
				t.Fatalf("seed %d: %+v has no Searched", seed, search)
			}
			continue
		}
		var err error
		searched.Filter, err = ParseQuery([]byte(searched.Filter.String())) // as the members get it
		must(t, err)
		query, _ := Internals.FindReads[hook](base, hooksPath, search)
		result, _ := query.Eval(base)
		page := pageText(t, base, search)
		for range 10 {
			later, writes := base, 1+r.IntN(3)
			for range writes {
				later = changeHook(t, r, later, odd)
			}
			if r.IntN(4) == 0 {
				restored := base.Edit()
				restored.Restore(later)
				later = restored.Tree()
			}
			check := SearchCheck{Work: math.MaxInt32}
			if check.Unchanged(later.Edit(), hooksPath, &searched, base.Revision()) {
				held++
				after := pageText(t, later, search)
				if after != page {
					t.Fatalf("seed %d: %+v misses the change of %+v from\n%s to\n%s", seed, searched, search, page, after)
				}
				continue
			}
			// A revision, unlike a result, also shows a change that was undone.
			if odd || writes > 1 || later.Root().Value().Equal(base.Root().Value()) {
				continue
			}
			compared++
			now, _ := query.Eval(later)
			if now.Equal(result) {
				t.Fatalf("seed %d: %+v has a conflict, but %v has the same result", seed, search, query)
			}
		}
	}
	if held < 2*rounds || compared < rounds/4 {
		t.Errorf("in %d rounds, only %d checks held and %d conflicts were compared", rounds, held, compared)
	}
}

func TestSearchCheckRefusesWhatItCannotDecide(t *testing.T) {
	ofTenant := Search{Where: Field("tenant").Equals("a")}
	for name, test := range map[string]struct {
		path  Path
		value Value
		ahead uint64
		work  int
		want  bool
	}{
		"another tenant":            {Path{"hooks", "y", "tenant"}, StringValue("c"), 0, 10, true},
		"another field's case":      {Path{"hooks", "y", "Size"}, IntValue(1), 0, 10, true},
		"no work for no change":     {Path{"other"}, IntValue(1), 0, 0, true},
		"too little work":           {Path{"hooks", "y", "tenant"}, StringValue("c"), 0, 1, false},
		"the filter's case":         {Path{"hooks", "z", "TENANT"}, StringValue("a"), 0, 10, false},
		"a link":                    {Path{"hooks", "y", "tenant"}, LinkValue(Path{"name"}), 0, 10, false},
		"a link as the entry":       {Path{"hooks", "y"}, LinkValue(Path{"name"}), 0, 10, false},
		"a link in another field":   {Path{"hooks", "y", "size"}, LinkValue(Path{"name"}), 0, 10, true},
		"a leaf instead of the map": {Path{"hooks"}, IntValue(1), 0, 10, false},
		"a future revision":         {Path{"other"}, IntValue(1), 2, 10, false},
	} {
		edit := New().Edit()
		must(t, edit.Set(Path{"hooks", "y", "tenant"}, StringValue("b")))
		base := edit.Tree()
		searched, _ := Internals.SearchedBy[hook](base, hooksPath, ofTenant)
		must(t, edit.Set(test.path, test.value))
		edit.Commit()
		check := SearchCheck{Work: test.work}
		got := check.Unchanged(edit, hooksPath, &searched, base.Revision()+test.ahead)
		if got != test.want {
			t.Errorf("%s: unchanged is %t, want %t", name, got, test.want)
		}
	}
}

func TestSearchedByRefusesAMapWithALink(t *testing.T) {
	edit := New().Edit()
	must(t, edit.Set(Path{"hooks", "y", "tenant"}, LinkValue(Path{"name"})))
	_, ok := Internals.SearchedBy[hook](edit.Tree(), hooksPath, Search{Where: Field("tenant").Equals("a")})
	if ok {
		t.Error("a write to the link's target would make the entry match without changing it")
	}
}

func putTenant(t testing.TB, e *Edit, key, tenant int) {
	err := e.Set(hooksPath.Child(fmt.Sprint(key), "tenant"), StringValue(fmt.Sprint(tenant)))
	if err != nil {
		t.Fatal(err)
	}
	e.Commit()
}

func TestSearchCheckDoesNotDependOnTheLayout(t *testing.T) {
	for _, size := range []int{6, 60, tier.Pick(300, 6000)} { // in a block, in one page and in several levels
		r, live := rand.New(rand.NewPCG(uint64(size), 0)), New().Edit()
		for i := range size {
			putTenant(t, live, i, i)
		}
		held, rounds := 0, tier.Pick(100, 400)
		for round := range rounds {
			base := live.Tree()
			searched, _ := Internals.SearchedBy[hook](base, hooksPath, Search{Where: Field("tenant").Equals(fmt.Sprint(r.IntN(300)))})
			for range r.IntN(80) {
				switch key := r.IntN(size * 3 / 2); r.IntN(8) {
				case 0:
					live.Tree()
				case 1:
					mark := live.Mark()
					putTenant(t, live, key, -1)
					live.Rollback(mark)
				case 2, 3, 4:
					must(t, live.Delete(hooksPath.Child(fmt.Sprint(key))))
					live.Commit()
				default:
					putTenant(t, live, key, r.IntN(300))
				}
			}
			budget := r.IntN(2 * min(size, 80))
			outcome := func(e *Edit) string {
				check := SearchCheck{Work: budget}
				first := check.Unchanged(e, hooksPath, &searched, base.Revision())
				left := check.Work
				cached := check.Unchanged(e, hooksPath, &searched, base.Revision())
				uncached := SearchCheck{Work: left}
				if uncached.Unchanged(e, hooksPath, &searched, base.Revision()) != cached || uncached.Work != check.Work {
					t.Fatalf("size %d, round %d: the cache changes the second check", size, round)
				}
				return fmt.Sprint(first, left)
			}
			unpublished := outcome(live)
			var snapshot bytes.Buffer
			must(t, live.Tree().Encode(&snapshot))
			loaded, err := Decode(&snapshot)
			must(t, err)
			others := []string{outcome(live.Tree().Edit()), outcome(loaded.Edit())}
			if !slices.Equal(others, []string{unpublished, unpublished}) {
				t.Fatalf("size %d, round %d: a draft gives %q, but its tree and its snapshot give %q", size, round, unpublished, others)
			}
			if unpublished[0] == 't' {
				held++
			}
		}
		if held < rounds/10 || held > rounds*9/10 {
			t.Errorf("size %d: %d of %d searches were unchanged, so one outcome is too rare", size, held, rounds)
		}
	}
}

// BenchmarkSearchCheck measures a member's check of a search, after ten other writes.
func BenchmarkSearchCheck(b *testing.B) {
	for _, size := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("entries=", size), func(b *testing.B) {
			edit := New().Edit()
			for i := range size {
				putTenant(b, edit, i, i)
			}
			base := edit.Tree()
			searched, _ := Internals.SearchedBy[hook](base, hooksPath, Search{Where: Field("tenant").Equals("new")})
			for i := range 10 {
				putTenant(b, edit, i*79_199%size, -1)
			}
			edit.Tree()
			for b.Loop() {
				check := SearchCheck{Work: 1000}
				if !check.Unchanged(edit, hooksPath, &searched, base.Revision()) {
					b.Fatal("conflict")
				}
			}
		})
	}
}
