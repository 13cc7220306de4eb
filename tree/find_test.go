package tree

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

type hook struct {
	Tenant   string        `json:"tenant,omitempty"`
	Created  time.Time     `json:"created,omitzero"`
	Disabled bool          `json:"disabled,omitempty"`
	Serial   int64         `json:"serial,string,omitempty"`
	Size     uint64        `json:"size"`
	Every    time.Duration `json:"every,omitempty"`
	Level    slog.Level    `json:"level,omitempty"`
	Secret   []byte        `json:"secret"`
	Retry    struct {
		Weight int `json:"weight,omitempty"`
	} `json:"retry,omitzero"`
	Tags  []string `json:"tags,omitempty"`
	Owner *string  `json:"owner_id"`
}

var hooksPath = Path{"hooks"}

type hookField struct {
	name    string
	get     func(hook) any
	compare func(a, b hook) int
}

func newHookField[V any](name string, get func(hook) V, compare func(a, b V) int) hookField {
	return hookField{name, func(h hook) any { return get(h) }, func(a, b hook) int { return compare(get(a), get(b)) }}
}

var hookFields = []hookField{
	newHookField("tenant", func(h hook) string { return h.Tenant }, cmp.Compare),
	newHookField("created", func(h hook) time.Time { return h.Created }, time.Time.Compare),
	newHookField("disabled", func(h hook) bool { return h.Disabled }, func(a, b bool) int { return boolOrder(a) - boolOrder(b) }),
	newHookField("serial", func(h hook) int64 { return h.Serial }, cmp.Compare),
	newHookField("size", func(h hook) uint64 { return h.Size }, cmp.Compare),
	newHookField("every", func(h hook) time.Duration { return h.Every }, cmp.Compare),
	newHookField("level", func(h hook) slog.Level { return h.Level }, cmp.Compare),
	newHookField("secret", func(h hook) []byte { return h.Secret }, bytes.Compare),
	newHookField("retry.weight", func(h hook) int { return h.Retry.Weight }, cmp.Compare),
}

func drawn[V any](r *rand.Rand, values ...V) V { return values[r.IntN(len(values))] }

func randomHook(r *rand.Rand) hook {
	h := hook{
		Tenant: drawn(r, "", "a", "ab", "b", "c", "d"), Disabled: r.IntN(5) == 0, Serial: drawn[int64](r, -10, -2, 0, 9, 10),
		Created: drawn(r, time.Time{}, time.Unix(r.Int64N(30)*1800, 0).In(time.FixedZone("", 3600*r.IntN(5)))),
		Size:    drawn[uint64](r, 0, 7, 1<<63, math.MaxUint64), Every: drawn(r, 0, time.Second, 30*time.Second, time.Hour),
		Level: slog.Level(4*r.IntN(4) - 4), Secret: drawn(r, nil, []byte{}, []byte{0}, []byte{0xff}, []byte("hi")),
	}
	h.Retry.Weight = r.IntN(7) - 3
	return h
}

// randomFilter returns a condition and its meaning in Go.
func randomFilter(r *rand.Rand, fields []hookField, depth int) (Condition, func(hook) bool) {
	if depth > 0 {
		a, isA := randomFilter(r, fields, depth-1)
		b, isB := randomFilter(r, fields, 0)
		if r.IntN(4) == 0 {
			return Or(a, Not(b)), func(h hook) bool { return isA(h) || !isB(h) }
		}
		return And(a, b), func(h hook) bool { return isA(h) && isB(h) }
	}
	f, x, y := drawn(r, fields...), randomHook(r), randomHook(r)
	switch o := Field(f.name); r.IntN(9) {
	case 0:
		return Condition{}, func(hook) bool { return true }
	case 1:
		return o.In([]any{f.get(x), f.get(y)}), func(h hook) bool { return f.compare(h, x) == 0 || f.compare(h, y) == 0 }
	case 2:
		return o.Differs(f.get(x)), func(h hook) bool { return f.compare(h, x) != 0 }
	case 3:
		return o.Below(f.get(x)), func(h hook) bool { return f.compare(h, x) < 0 }
	case 4:
		return o.AtLeast(f.get(x)), func(h hook) bool { return f.compare(h, x) >= 0 }
	case 5:
		return Field("tenant").HasPrefix(x.Tenant), func(h hook) bool { return strings.HasPrefix(h.Tenant, x.Tenant) }
	default:
		return o.Equals(f.get(x)), func(h hook) bool { return f.compare(h, x) == 0 }
	}
}

func hookIndex(t testing.TB, tr *Tree, fields ...string) Index {
	q, err := IndexQueryFor[hook](hooksPath, fields...)
	must(t, err)
	return IndexOf(q.Result(tr), tr)
}

// foundKeys returns the keys of all pages.
func foundKeys(t *testing.T, tr *Tree, search Search, indexes ...Index) (keys []string) {
	t.Helper()
	for {
		page, next, err := Find[hook](tr, hooksPath, search, indexes...)
		must(t, err)
		if next != "" && len(page) != search.Limit || search.After != "" && len(page) == 0 || url.QueryEscape(next) != next || len(keys) > tr.Len() {
			t.Fatalf("%+v: a page of %d after %d, with the cursor %q", search, len(page), len(keys), next)
		}
		for _, item := range page {
			keys = append(keys, item.Key())
		}
		if search.After = next; next == "" {
			return keys
		}
	}
}

func TestFindMatchesFilteringAndSortingInGo(t *testing.T) {
	for seed := range uint64(tier.Pick(15, 600)) {
		r := rand.New(rand.NewPCG(seed, 1))
		edit, model := New().Edit(), map[string]hook{}
		write := func(n int) *Tree {
			for range n {
				key, h := fmt.Sprint(drawn(r, "", "k"), r.IntN(200)), randomHook(r)
				v, err := drawn(r, ValueOf, FullValueOf)(h)
				must(t, err)
				must(t, edit.Set(hooksPath.Child(key), Value{}))
				must(t, edit.Set(hooksPath.Child(key), v))
				if model[key] = h; r.IntN(100) == 0 {
					must(t, edit.Set(Path{"hooks", key, "every"}, StringValue(h.Every.String())))
				}
			}
			return edit.Tree()
		}
		tr := write(drawn(r, 2, 40, 150))
		a, b := drawn(r, hookFields...), drawn(r, hookFields...)
		indexes := []Index{hookIndex(t, tr, a.name), hookIndex(t, tr, b.name), hookIndex(t, tr, a.name, b.name)}
		tr = write(r.IntN(3))
		for range 20 {
			where, matches := randomFilter(r, []hookField{a, b}, r.IntN(3))
			by := drawn(r, a, b, hookField{})
			search := Search{Where: where, OrderBy: by.name, Descending: r.IntN(2) == 0, Limit: drawn(r, 0, 2, 7, 20)}
			var want []string
			for key, h := range model {
				if matches(h) {
					want = append(want, key)
				}
			}
			sign := 1 - 2*boolOrder(search.Descending)
			slices.SortFunc(want, func(x, y string) int {
				if by.name == "" {
					return sign * CompareKeys(x, y)
				}
				return cmp.Or(sign*by.compare(model[x], model[y]), CompareKeys(x, y))
			})
			for _, used := range [][]Index{nil, indexes[:2], indexes[2:]} {
				if got := foundKeys(t, tr, search, used...); !slices.Equal(got, want) {
					t.Fatalf("seed %d, %d indexes, %+v:\ngot  %v\nwant %v", seed, len(used), search, got, want)
				}
			}
		}
	}
}

func TestFindWithNilAndLists(t *testing.T) {
	tr := treeOf(t, `{"hooks":{"a":{},"b":{"owner_id":null,"tags":[],"tenant":null},"c":{"owner_id":"","tags":["x"],"tenant":"x"}}}`)
	for want, conditions := range map[string][]Condition{
		"ab": {Field("owner_id").Equals(nil), Field("owner_id").Missing(), Field("tags").Equals([]string{}), Field("tenant").Equals(""), Field("$key").AtMost("b")},
		"c":  {Field("owner_id").Equals(""), Field("owner_id").Exists(), Field("owner_id").AtMost("z"), Field("tags").Equals([]string{"x"}), Field("tags").In([][]string{{"x"}}), Field("tags.0").Equals("x"), Field("tenant").In([]string{"x", "y"})},
		"":   {Field("tenant").In([]string(nil)), Field("tenant").In()},
	} {
		for _, c := range conditions {
			if got := strings.Join(foundKeys(t, tr, Search{Where: c}), ""); got != want {
				t.Errorf("%v finds %q, want %q", c, got, want)
			}
		}
	}
}

func TestFindNamesMistakes(t *testing.T) {
	for want, search := range map[string]Search{
		`use "tenant"`:                               {Where: Not(Field("Tenant").Equals("a"))},
		`use "owner_id"`:                             {OrderBy: "Owner"},
		`use one of "retry.weight"`:                  {OrderBy: "retry.wait"},
		"time.Time has no named fields":              {OrderBy: "created.year"},
		`use "created" with Descending`:              {OrderBy: "-created"},
		`use "$key" with Descending`:                 {OrderBy: "-$key"},
		`has no field "-age"`:                        {OrderBy: "-age"},
		"has no order":                               {OrderBy: "tags"},
		`bool, which cannot hold the string "false"`: {Where: Field("disabled").Equals("false")},
		"[]string, which cannot hold the string":     {Where: Field("tags").Equals("x")},
		"cannot hold the int 1":                      {Where: Field("tenant").In([]int{1})},
		"cannot hold the time.Time":                  {Where: Field("tenant").Above(time.Time{})},
		"cannot be nil":                              {Where: Field("size").Equals(nil)},
		"needs a string":                             {Where: Field("size").HasPrefix("1")},
		"negative":                                   {Limit: -1},
	} {
		if _, _, err := Find[hook](New(), hooksPath, search); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// manyHooks returns n hooks in order of creation. The oldest tenth belongs to one tenant.
func manyHooks(t testing.TB, n int) *Tree {
	edit := New().Edit()
	for i := range n {
		h := hook{Tenant: fmt.Sprint("t", i%10), Created: time.Unix(int64(i), 0).UTC()}
		if i < n/10 {
			h.Tenant = "acme"
		}
		v, err := ValueOf(h)
		must(t, err)
		must(t, edit.Set(hooksPath.Child(fmt.Sprintf("%020d", i)), v))
	}
	return edit.Tree()
}

func TestDamagedCursorIsInvalid(t *testing.T) {
	tr := manyHooks(t, 3)
	_, next, err := Find[hook](tr, hooksPath, Search{OrderBy: "created", Limit: 1})
	must(t, err)
	bad := []Search{{After: next}, {OrderBy: "tenant", After: next}, {OrderBy: "created", Descending: true, After: next}}
	for i := 1; i < len(next); i++ {
		for _, after := range []string{next[:i], next[:i] + "\n" + next[i:], next[:i] + string(next[i]^1) + next[i+1:]} {
			bad = append(bad, Search{OrderBy: "created", After: after})
		}
	}
	for _, search := range bad {
		if _, _, err := Find[hook](tr, hooksPath, search); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", search, err)
		}
	}
}

func FuzzFindCursor(f *testing.F) {
	tr, search := manyHooks(f, 9), Search{OrderBy: "created", Descending: true}
	index := hookIndex(f, tr, "created")
	s, err := search.selection(planOf(reflect.TypeFor[hook]()), Group{at: hooksPath})
	must(f, err)
	for _, position := range []string{`["1970-01-01T00:00:04Z","1"]`, `[{},""]`, `[1]`, `{`} {
		f.Add([]byte(position))
	}
	f.Fuzz(func(t *testing.T, position []byte) {
		search.After = s.sealCursor(hooksPath, position)
		want, _, _ := Find[hook](tr, hooksPath, search)
		if got, _, err := Find[hook](tr, hooksPath, search, index); len(got) != len(want) || err != nil && !errors.Is(err, ErrInvalid) {
			t.Errorf("%d children with an index, %d without: %v", len(got), len(want), err)
		}
	})
}

func TestEveryPageOfFindVisitsFewChildren(t *testing.T) {
	tr := manyHooks(t, 3000)
	both, disabled := []Index{hookIndex(t, tr, "tenant", "created")}, []Index{hookIndex(t, tr, "disabled")}
	single := []Index{hookIndex(t, tr, "created"), hookIndex(t, tr, "tenant")}
	edit := tr.Edit()
	must(t, edit.Set(Path{"hooks", "late", "tenant"}, StringValue("acme")))
	tr = edit.Tree()
	for _, test := range []struct {
		search  Search
		indexes []Index
		work    int
	}{
		{Search{}, nil, 100},
		{Search{Where: Field("tenant").In("acme", "t3"), OrderBy: "created"}, both, 100},
		{Search{Where: Field("disabled").Equals(false)}, disabled, 100},
		{Search{OrderBy: "disabled"}, disabled, 100},
		{Search{Where: Field("tenant").Equals("acme"), OrderBy: "created"}, single, 1800},
	} {
		for _, descending := range []bool{false, true} {
			search := test.search
			search.Descending, search.Limit = descending, 20
			for more := true; more; more = search.After != "" {
				e := evaluation{root: tr.root, meter: limit(test.work), indexes: []Index{}}
				_, next, err := search.run(&e, planOf(reflect.TypeFor[hook]()), Group{at: hooksPath}, test.indexes)
				if search.After = next; err != nil || e.left < 0 {
					t.Fatalf("%+v takes more than %d units: %v", search, test.work, err)
				}
			}
		}
	}
	q := query(t, `{"hooks":{"_":"$key","order":{"desc":"$key"},"limit":20}}`)
	must(t, q.Evaluate(t.Context(), tr, 100).Err())
	if _, _, err := Internals.EvalBounded(edit, q, new(3000)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("the state machine must count every child: %v", err)
	}
}

// The limited evaluation, which takes no shortcuts, is the oracle.
func TestPagesByKeyMatchAFullScan(t *testing.T) {
	for seed := range uint64(tier.Pick(20, 500)) {
		r := rand.New(rand.NewPCG(seed, 3))
		key := func() string {
			at := time.Date(2999, 12, 25, r.IntN(300), 0, 0, 0, time.FixedZone("", 3600*(r.IntN(47)-23))).Format(time.RFC3339)
			return drawn(r, at, at, at[:r.IntN(len(at))], fmt.Sprint(drawn(r, "", "", "0", "k", "2z", "-"), r.IntN(1<<r.IntN(16))))
		}
		edit := New().Edit()
		for range 200 {
			must(t, edit.Set(Path{key()}, IntValue(r.Int64N(3))))
		}
		tr := edit.Tree()
		for range 50 {
			k := Field("$key")
			shape := Keys().Limit(r.IntN(20)).Offset(r.IntN(3)).Where(drawn(r, Condition{}, Field("").Equals(1), k.HasPrefix(key()), k.Above(key()), k.AtMost(key())))
			last := key()
			ordered := drawn(r, shape.OrderBy("$key"), shape.OrderByDescending("$key"))
			q, err := Query{}.Select(drawn(r, shape, shape.After(last), ordered, ordered.After(last, drawn(r, last, ""))))
			must(t, err)
			want, _, err := q.EvalWithin(tr, 1<<20)
			must(t, err)
			if got, _ := q.Eval(tr); !got.Equal(want) {
				t.Fatalf("seed %d: %v\ngot  %v\nwant %v", seed, q, got, want)
			}
		}
	}
}

func TestNumbersThatWouldLoseDigitsAreRefused(t *testing.T) {
	check := func(text string, want error) {
		for _, v := range []any{json.Number(text), []json.Number{json.Number(text)}, json.RawMessage(text), json.RawMessage("[" + text + "]")} {
			if _, err := ValueOf(v); !errors.Is(err, want) {
				t.Errorf("%T %s: got %v, want %v", v, text, err, want)
			}
		}
		_, err := ValueOf(struct {
			N json.Number `json:",string"`
		}{json.Number(text)})
		must(t, err)
	}
	for _, text := range []string{"1.000000000000000001", "1.0000000000000001", "9007199254740993.0", "99999999999999.99", "1e-400", "0.99999999999999999999"} {
		check(text, ErrInvalid)
	}
	for _, text := range []string{"-0.0", "0e9", "1.10", "100.0", "4.9E-324", "1e23", "9.999999999999999e22", "0.100000000000000000000"} {
		check(text, nil)
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		check(fmt.Sprintf(drawn(r, "%e", "%f", "%.15e", "%.16e", "%.18e", "%.30f"), math.Ldexp(r.NormFloat64(), r.IntN(200)-100)), nil)
	}
}

func TestDecodingANestedItemAllocatesNothing(t *testing.T) {
	item, _ := treeOf(t, `{"a":{"created":"2026-01-01T00:00:00Z","retry":{"weight":1},"tags":["x","y"]}}`).Get(Path{"a"})
	var h hook
	if n := testing.AllocsPerRun(10, func() { must(t, item.Decode(&h)) }); n != 0 || h.Retry.Weight != 1 {
		t.Errorf("%v allocations for %+v", n, h)
	}
}

// BenchmarkFind reads the second page of 20 entries, and the newest 20 by an untyped query.
func BenchmarkFind(b *testing.B) {
	for _, n := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("items=", n), func(b *testing.B) {
			tr := manyHooks(b, n)
			index := hookIndex(b, tr, "tenant", "created")
			for name, search := range map[string]Search{"keys": {}, "tenant": {Where: Field("tenant").Equals("acme"), OrderBy: "created"}} {
				search.Descending, search.Limit = true, 20
				_, search.After, _ = Find[hook](tr, hooksPath, search, index)
				b.Run(name, func(b *testing.B) {
					for b.Loop() {
						_, _, err := Find[hook](tr, hooksPath, search, index)
						must(b, err)
					}
				})
			}
			q, err := ParseQueryText(`hooks[order -$key limit 20] $key`)
			must(b, err)
			b.Run("untyped", func(b *testing.B) {
				for b.Loop() {
					q.Eval(tr)
				}
			})
		})
	}
}
