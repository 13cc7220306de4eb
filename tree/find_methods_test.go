package tree

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// quotedAmount is stored as a quoted number, and has no comparison.
type quotedAmount struct{ n float64 }

func (a quotedAmount) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%.2f", a.n), nil }
func (a *quotedAmount) UnmarshalText(text []byte) (err error) {
	a.n, err = strconv.ParseFloat(string(text), 64)
	return err
}

type cmpAmount struct{ quotedAmount }

func (a *cmpAmount) Cmp(b *cmpAmount) int { return cmp.Compare(a.n, b.n) }

type shortFirst string

func (a shortFirst) Less(b shortFirst) bool { return len(a) < len(b) || len(a) == len(b) && a < b }

type boxedAmount struct{ N int }

func (a boxedAmount) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, `{"N":%d}`, a.N), nil }
func (a boxedAmount) Compare(b boxedAmount) int    { return 6/b.N - 6/a.N }

type sortableID string

var idComparisons atomic.Int64

func (a sortableID) Compare(b sortableID) int { idComparisons.Add(1); return cmp.Compare(a, b) }

type holding[V any] struct {
	Group int `json:"group"`
	Total V   `json:"total,omitzero"`
}

func indexFor[T any](t *testing.T, tr *Tree, fields ...string) Index {
	q, err := IndexQueryFor[T](hooksPath, fields...)
	must(t, err)
	return IndexOf(q.Result(tr), tr)
}

// pagedKeys returns the concatenated keys of all pages, or "invalid" for ErrInvalid.
func pagedKeys[T any](t *testing.T, tr *Tree, search Search, indexes ...Index) (keys string) {
	t.Helper()
	for search.Limit = 2; len(keys) < 1000; {
		page, next, err := Find[T](tr, hooksPath, search, indexes...)
		if errors.Is(err, ErrInvalid) {
			return "invalid"
		}
		must(t, err)
		for _, item := range page {
			keys += item.Key()
		}
		if search.After = next; next == "" {
			break
		}
	}
	return keys
}

// checkOwnOrder compares searches with a model. Small maps often have an index that agrees with the order of V.
func checkOwnOrder[V any](t *testing.T, ascending ...V) {
	r, total := rand.New(rand.NewPCG(1, 1)), Field("total")
	for range 100 {
		edit, ranks, keys := New().Edit(), map[string]int{}, strings.Split("abcdefg"[:1+r.IntN(7)], "")
		for _, key := range keys {
			ranks[key] = r.IntN(len(ascending))
			v, err := ValueOf(holding[V]{r.IntN(2), ascending[ranks[key]]})
			must(t, err)
			must(t, edit.Set(hooksPath.Child(key), v))
		}
		tr, n, sign, which := edit.Tree(), r.IntN(len(ascending)), drawn(r, 1, -1), r.IntN(7)
		v := ascending[n]
		where := []Condition{total.AtLeast(v), total.Above(v), total.AtMost(v), total.Below(v), total.Equals(v), total.Differs(v), total.In(v, ascending[0])}[which]
		keys = slices.DeleteFunc(keys, func(key string) bool {
			m := ranks[key]
			return ![]bool{m >= n, m > n, m <= n, m < n, m == n, m != n, m == n || m == 0}[which]
		})
		slices.SortStableFunc(keys, func(a, b string) int { return sign * (ranks[a] - ranks[b]) })
		search := Search{Where: And(where, Field("group").In(0, 1)), OrderBy: "total", Descending: sign < 0}
		for i, x := range []Index{{}, indexFor[holding[V]](t, tr, "total"), indexFor[holding[V]](t, tr, "group", "total")} {
			if got := pagedKeys[holding[V]](t, tr, search, x); got != strings.Join(keys, "") {
				t.Errorf("%T, index %d, %+v in %v: got %s, want %v", v, i, search, ranks, got, keys)
				return
			}
		}
	}
}

func TestFindUsesTheOrderOfTheType(t *testing.T) {
	a := []quotedAmount{{-20}, {-3}, {0}, {9.5}, {500}, {1200}}
	checkOwnOrder(t, cmpAmount{a[1]}, cmpAmount{}, cmpAmount{a[3]}, cmpAmount{a[4]}, cmpAmount{a[5]})
	checkOwnOrder(t, &cmpAmount{a[3]}, &cmpAmount{a[4]}, &cmpAmount{a[5]})
	checkOwnOrder[shortFirst](t, "", "z", "aa", "ab")
	checkOwnOrder[sortableID](t, "", "10", "9", "A")
	type host struct{ netip.Addr }
	checkOwnOrder(t, host{}, host{netip.MustParseAddr("192.0.2.9")}, host{netip.MustParseAddr("192.0.2.10")})

	tr := treeOf(t, `{"hooks":{"a":{"total":"9.5"},"b":{"total":"9.500"},"c":{},"d":{"total":"x"}}}`)
	for want, search := range map[string]Search{
		"ab": {Where: Field("total").Equals("9.50")}, "abc": {Where: Field("total").In("9.5", nil)},
		"d": {Where: Field("total").Above("10")}, "cdab": {OrderBy: "total"},
	} {
		if got := pagedKeys[holding[*cmpAmount]](t, tr, search, indexFor[any](t, tr, "total")); got != want {
			t.Errorf("%+v: got %s, want %s", search, got, want)
		}
	}
	for n, want := range []string{"invalid", "cba"} { // 0 makes Compare panic
		tr = treeOf(t, fmt.Sprintf(`{"hooks":{"a":{"total":{"N":3}},"b":{"total":{"N":2}},"c":{"total":{"N":%d}}}}`, n))
		if got := pagedKeys[holding[boxedAmount]](t, tr, Search{OrderBy: "total"}, indexFor[any](t, tr, "total")); got != want {
			t.Errorf("objects: got %s, want %s", got, want)
		}
	}
}

// nullAmount is a nullable decimal.
type nullAmount struct {
	amount quotedAmount
	valid  bool
}

func (a nullAmount) MarshalJSON() ([]byte, error) {
	if !a.valid {
		return []byte("null"), nil
	}
	return json.Marshal(a.amount)
}

func (a *nullAmount) UnmarshalJSON(text []byte) error {
	a.valid = string(text) != "null"
	return json.Unmarshal(text, &a.amount)
}

// marshaledTotal is a record with a MarshalJSON method that keeps its field.
type marshaledTotal holding[quotedAmount]

func (m marshaledTotal) MarshalJSON() ([]byte, error) { return json.Marshal(holding[quotedAmount](m)) }

func checkNeedsCompare[T any](t *testing.T, nine any) {
	t.Helper()
	tr, total := treeOf(t, `{"hooks":{"a":{"total":"9.00"},"b":{"total":"1200.00"}}}`), Field("total")
	for _, search := range []Search{{OrderBy: "total"}, {Where: total.Above(nine)}, {Where: Not(total.AtMost(nine))}} {
		_, _, err := Find[T](tr, hooksPath, search)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "Compare") {
			t.Errorf("%T, %+v: got %v, want an error that names Compare", *new(T), search, err)
		}
	}
	got := pagedKeys[T](t, tr, Search{Where: total.Equals(nine)})
	if got != "a" {
		t.Errorf("%T: Equals finds %q", *new(T), got)
	}
}

func TestOrderOfACustomFormNeedsCompare(t *testing.T) {
	nine := quotedAmount{9}
	checkNeedsCompare[holding[nullAmount]](t, nullAmount{nine, true})
	checkNeedsCompare[holding[quotedAmount]](t, nine)
	checkNeedsCompare[holding[*quotedAmount]](t, nine)
	checkNeedsCompare[marshaledTotal](t, nine)
}

func TestIndexServesATypeWhileItsTextSortsCorrectly(t *testing.T) {
	edit := New().Edit()
	for i := range 3000 {
		must(t, edit.Set(Path{"hooks", strconv.Itoa(i), "total"}, StringValue(fmt.Sprintf("A%04d", i))))
	}
	tr := edit.Tree()
	x, search := indexFor[any](t, tr, "total"), Search{Where: Field("total").Above("A2997"), OrderBy: "total"}
	pagedKeys[holding[shortFirst]](t, tr, search, x)
	pagedKeys[holding[sortableID]](t, tr, search, x)
	edit = tr.Edit()
	must(t, edit.Set(Path{"hooks", "new", "total"}, StringValue("A10000")))
	tr = edit.Tree()
	idComparisons.Store(0)
	if got := pagedKeys[holding[sortableID]](t, tr, search, x); got != "29982999" || idComparisons.Load() > 300 {
		t.Errorf("got %s with %d comparisons", got, idComparisons.Load())
	}
	if got := pagedKeys[holding[shortFirst]](t, tr, search, x); got != "29982999new" {
		t.Errorf("after a write that sorts differently: got %s", got)
	}
}

// Every watch and index has chunks, and one more word would put them in the next size class.
func TestCheckedOrdersDoNotEnlargeChunks(t *testing.T) {
	if size := reflect.TypeFor[chunk]().Size(); size > 64 {
		t.Errorf("a chunk has %d bytes, but mapMemory counts 64", size)
	}
}

// marshaledHook keeps, converts, renames and adds fields.
type marshaledHook struct {
	Tenant   string    `json:"tenant"`
	Disabled bool      `json:"disabled,omitempty"`
	Tries    int       `json:"tries,omitempty"`
	Quota    *int      `json:"quota,omitempty"`
	Total    cmpAmount `json:"total,omitzero"`
	Seen     time.Time `json:"seen"`
	Created  time.Time `json:"created"`
	Hidden   bool      `json:"hidden,omitempty"`
}

func (h marshaledHook) MarshalJSON() ([]byte, error) {
	type plain marshaledHook
	visible := !h.Hidden
	h.Hidden = false
	return json.Marshal(struct {
		plain
		Created int64 `json:"created,omitempty"`
		Visible bool  `json:"visible"`
		Tried   bool  `json:"tried,omitempty"`
		Broken  bool  `json:"broken,omitempty"`
		Tenants bool  `json:"tenants,omitempty"` // close to "tenant", and in no sample or record
	}{plain(h), max(h.Created.Unix(), 0), visible, h.Tries > 5, h.Tries > 100, h.Tries > 50})
}

func TestFindInRecordsWithMarshalJSON(t *testing.T) {
	v, err := ValueOf(map[string]marshaledHook{
		"a": {Total: cmpAmount{quotedAmount{9.5}}},
		"b": {"x", true, 9, new(0), cmpAmount{quotedAmount{1200}}, time.Unix(1e9, 0), time.Unix(7, 0), true},
	})
	must(t, err)
	tr := treeOf(t, `{"hooks":`+v.String()+`}`)
	for want, conditions := range map[string][]Condition{
		"a": {Field("disabled").Equals(false), Field("disabled").Equals(nil), Field("disabled").Missing(), Field("tries").Below(2), Field("tries").Below(2.5),
			Field("tries").In([]int{0, 1}), Field("visible").Equals(true), Field("tried").Equals(false), Field("quota").Equals(nil)},
		"b": {Field("disabled").Differs(false), Field("quota").Equals(0), Field("total").AtLeast(cmpAmount{quotedAmount{500}}), Field("created").Equals(7),
			Field("seen").Above("2001-01-01"), Field("tried").Equals(true), Field("visible").Equals(false)},
		"": {Field("broken").Equals(true), Field("tenants").Equals(true), Field("tenants").Exists()},
		"invalid": {Field("disabeld").Equals(false), Not(Field("Tenant").Equals("x")),
			Field("hidden").Equals(true), Field("nothing").Equals(false), Field("disabled").Equals("false"), Field("total").AtLeast(500), Field("created").Above(time.Unix(1, 0))},
	} {
		for _, c := range conditions {
			for _, x := range []Index{{}, indexFor[any](t, tr, c.field)} {
				if got := pagedKeys[marshaledHook](t, tr, Search{Where: c}, x); got != want {
					t.Errorf("%v: got %q, want %q", c, got, want)
				}
			}
		}
	}
	for field, want := range map[string]string{"created": "ab", "total": "ab", "visible": "ba", "tenants": "ab", "Tenant": "invalid"} {
		if got := pagedKeys[*marshaledHook](t, tr, Search{OrderBy: field}); got != want {
			t.Errorf("order by %s: got %q, want %q", field, got, want)
		}
	}
	if got := pagedKeys[marshaledHook](t, New(), Search{Where: Field("broken").Equals(false), OrderBy: "tried"}); got != "" {
		t.Errorf("an empty map: got %q", got)
	}
}
