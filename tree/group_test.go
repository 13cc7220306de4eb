package tree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

type groupApp struct {
	N     int  `json:"n,omitempty"`
	Ready bool `json:"ready,omitempty"`
}

func TestGroupKeysAndPatterns(t *testing.T) {
	for _, text := range []string{"", "a.**", "a..b", "a.b*", strings.Repeat("*.", MaxDepth-1) + "*"} {
		if _, err := Internals.ParseGroup(text); !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrTooLarge) {
			t.Errorf("pattern %q: %v", text, err)
		}
	}
	g, err := Internals.ParseGroup(`tenants.*.apps`)
	must(t, err)
	for key, valid := range map[string]bool{
		`tenants.a.apps.b`: true, `tenants."a.b".apps."*"`: true,
		`tenants.a.apps`: false, `tenants.a.apps.b.c`: false, `tenants.a.keys.b`: false, `other.a.apps.b`: false, `tenants.*.apps.b`: false, ``: false,
	} {
		if path, err := g.Path(key); (err == nil) != valid || valid && path.String() != key {
			t.Errorf("key %q has the path %v and the error %v", key, path, err)
		}
	}
}

// TestGroupPagesEqualASortedList follows the cursors of random searches, with and without indexes.
func TestGroupPagesEqualASortedList(t *testing.T) {
	type entry struct {
		path Path
		app  groupApp
	}
	for seed := range tier.Pick(12, 300) {
		random := rand.New(rand.NewPCG(uint64(seed), 3))
		key := func(n int) string {
			return fmt.Sprint([]string{"", "k", "a.b", "k-"}[random.IntN(4)], random.IntN(n))
		}
		text := []string{"t.*.apps", "*.*.apps", "t.*.*", "t.k0.apps"}[seed%4]
		g, err := Internals.ParseGroup(text)
		must(t, err)
		edit, apps := New().Edit(), map[string]entry{}
		write := func(n int) *Tree {
			for range n {
				e := entry{Path{"t", key(3), []string{"apps", "apps", "keys"}[random.IntN(3)], key(30)}, groupApp{random.IntN(12), random.IntN(2) == 0}}
				value, err := ValueOf(e.app)
				must(t, err)
				_ = edit.Delete(e.path)
				must(t, edit.Set(e.path, value))
				if g.Overlaps(e.path) {
					apps[e.path.String()] = e
				}
			}
			written := edit.Tree()
			edit = written.Edit()
			return written
		}
		indexed := write(400)
		var indexes []Index
		for _, fields := range [][]string{{"n"}, {"ready", "n"}} {
			query, err := Internals.GroupIndexQueryFor[groupApp](g, fields...)
			must(t, err)
			indexes = append(indexes, IndexOf(query.Result(indexed), indexed))
		}
		now := write(seed % 3)
		for range 12 {
			n, filter := random.IntN(12), random.IntN(5)
			search := Search{OrderBy: []string{"", "n"}[random.IntN(2)], Descending: random.IntN(2) == 0, Limit: 3 + random.IntN(40)}
			search.Where = []Condition{{}, Field("n").Equals(n), Field("ready").Equals(false), Field("n").AtLeast(n), Field("$key").HasPrefix("t.k0.")}[filter]
			var want []entry
			for key, e := range apps {
				if []bool{true, e.app.N == n, !e.app.Ready, e.app.N >= n, strings.HasPrefix(key, "t.k0.")}[filter] {
					want = append(want, e)
				}
			}
			slices.SortFunc(want, func(a, b entry) int {
				sign := 1 - 2*boolOrder(search.Descending)
				if search.OrderBy == "" {
					return sign * comparePaths(a.path, b.path)
				}
				return cmp.Or(sign*(a.app.N-b.app.N), comparePaths(a.path, b.path))
			})
			for _, with := range [][]Index{nil, indexes} {
				var got []string
				for search := search; ; {
					page, next, err := Internals.FindInGroup[groupApp](now, g, search, with...)
					must(t, err)
					for _, item := range page {
						got = append(got, g.Key(item))
					}
					if search.After = next; next == "" {
						break
					}
				}
				if !slices.EqualFunc(got, want, func(key string, e entry) bool { return key == e.path.String() }) {
					t.Fatalf("seed %d, %s, filter %d, %+v, %d indexes:\n got %q\nwant %v", seed, text, filter, search, len(with), got, want)
				}
			}
		}
	}
}

// appsTree has n apps below tenants, a hundred for each tenant.
func appsTree(t testing.TB, n int) *Tree {
	edit := New().Edit()
	for i := range n {
		app := ObjectValue(map[string]Value{"n": IntValue(int64(i))})
		must(t, edit.Set(Path{"tenants", fmt.Sprint(i / 100), "apps", fmt.Sprint(i % 100)}, app))
	}
	return edit.Tree()
}

func TestCursorOfAPatternSeeksExceptInTheLog(t *testing.T) {
	tr := appsTree(t, 5000)
	query, err := ParseQueryText(`tenants[match *.apps.* after ["48.apps.98"] limit 2] $key`)
	must(t, err)
	var written strings.Builder
	output := query.Evaluate(context.Background(), tr, 100)
	must(t, output.Err())
	_, err = output.WriteTo(&written)
	must(t, err)
	if want := `["48.apps.99","49.apps.0"]`; written.String() != want {
		t.Errorf("the page is %s, want %s", &written, want)
	}
	if _, _, err := query.EvalWithin(tr, 4000); !errors.Is(err, ErrTooLarge) {
		t.Errorf("the evaluation that replicas make no longer counts the items before the cursor: %v", err)
	}
}

func TestIndexOfAGroupBoundsAPage(t *testing.T) {
	tr := appsTree(t, 5000)
	g, err := Internals.ParseGroup("tenants.*.apps")
	must(t, err)
	query, err := Internals.GroupIndexQueryFor[groupApp](g, "n")
	must(t, err)
	index := IndexOf(query.Result(tr), tr)
	for _, search := range []Search{{Where: Field("n").Equals(4900), Limit: 5}, {OrderBy: "n", Descending: true, Limit: 5}, {Where: Field("n").AtLeast(4990), Limit: 5}} {
		allocations := testing.AllocsPerRun(1, func() {
			if page, _, err := Internals.FindInGroup[groupApp](tr, g, search, index); err != nil || len(page) == 0 {
				t.Errorf("%+v: %d entries, error %v", search, len(page), err)
			}
		})
		if allocations > 400 {
			t.Errorf("%+v makes %v allocations, as a scan does", search, allocations)
		}
	}
}

func TestOnlyALinkInTheFieldDisablesTheIndexOfAGroup(t *testing.T) {
	g, err := Internals.ParseGroup("tenants.*.apps")
	must(t, err)
	query, err := Internals.GroupIndexQueryFor[groupApp](g, "n")
	must(t, err)
	before := appsTree(t, 300)
	for at, reached := range map[string]bool{
		"tenants.1.owner": false, "tenants.9": false, "tenants.9.apps": false, "tenants.1.apps.x": true, "tenants.1.apps.7.owner": false,
		"tenants.1.apps.8.n": true,
	} {
		path, err := ParsePath(at)
		must(t, err)
		edit := before.Edit()
		must(t, edit.Set(path, LinkValue(Path{"tenants", "0", "apps"})))
		now := edit.Tree()
		index := IndexOf(query.Result(before).Next(before, now), now)
		if (index.record == nil) != reached {
			t.Errorf("with a link at %s, the index is disabled: %v", at, !reached)
		}
		if page, _, err := Internals.FindInGroup[groupApp](now, g, Search{Where: Field("n").Equals(7)}, index); err != nil || len(page) != 1 {
			t.Errorf("with a link at %s: %d entries, error %v", at, len(page), err)
		}
	}
}
