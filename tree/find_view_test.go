package tree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// viewTrial changes the entries of a group at random, in all the forms that Find reads.
type viewTrial struct {
	*testing.T
	r     *rand.Rand
	group Group
	edit  *Edit
	links bool
}

func (v viewTrial) write(n int) *Tree {
	for range n {
		p := hooksPath
		if v.group.match != nil {
			p = p.Child(drawn(v.r, "a", "b.c", "10", "9"), "of")
		}
		p = p.Child(fmt.Sprint(drawn(v.r, "h", "k"), v.r.IntN(20)))
		h := randomHook(v.r)
		value, err := drawn(v.r, ValueOf, FullValueOf)(h)
		must(v.T, err)
		if v.r.IntN(4) > 0 { // otherwise the value is merged
			must(v.T, v.edit.Set(p, Value{}))
		}
		must(v.T, v.edit.Set(p, value))
		switch v.r.IntN(12) {
		case 0:
			must(v.T, v.edit.Remove(p))
		case 1:
			must(v.T, v.edit.Set(p.Child("password"), StringValue("hidden")))
		case 2:
			must(v.T, v.edit.Set(p.Child(drawn(v.r, "Tenant", "tenanT")), StringValue(drawn(v.r, "a", "b"))))
		case 3:
			must(v.T, v.edit.Set(p.Child("every"), StringValue(h.Every.String())))
		case 4:
			must(v.T, v.edit.Set(p.Child(drawn(v.r, "tenant", "created", "size")), Value{}))
		case 5:
			if v.links {
				must(v.T, v.edit.Set(p.Child("tenant"), LinkValue(Path{"owner"})))
			}
		}
	}
	return v.edit.Tree()
}

// rows returns what the query of search must return, computed with Find.
func (v viewTrial) rows(tr *Tree, search Search) Value {
	page, next, err := Internals.FindInGroup[hook](tr, v.group, search)
	must(v.T, err)
	var rows []Value
	for i, item := range page {
		stored := map[string]Value{}
		for key, value := range item.Value().Members() {
			if key != "password" {
				stored[key] = value
			}
		}
		row := map[string]Value{"key": StringValue(v.group.Key(item)), "value": ObjectValue(stored)}
		if search.Limit > 0 {
			shorter := search
			shorter.Limit = i + 1
			_, cursor, err := Internals.FindInGroup[hook](tr, v.group, shorter)
			must(v.T, err)
			if i == len(page)-1 && next == "" {
				cursor = v.finalCursor(tr, search, i)
			}
			row["cursor"] = StringValue(cursor)
		}
		rows = append(rows, ObjectValue(row))
	}
	return ArrayValue(rows...)
}

// finalCursor returns the cursor of the last match, for which Find has none, after checking that nothing follows it.
func (v viewTrial) finalCursor(tr *Tree, search Search, position int) string {
	q, err := Internals.SearchQueryFor[hook](v.group, search)
	must(v.T, err)
	rows, _ := q.Eval(tr)
	if rows.Len() <= position {
		v.Fatalf("%+v: only %d rows", search, rows.Len())
	}
	cursor, _ := rows.elements()[position].Get("cursor")
	search.After = cursor.Str()
	rest, _, err := Internals.FindInGroup[hook](tr, v.group, search)
	if err != nil || len(rest) > 0 {
		v.Fatalf("%+v: %d entries follow the last row, error %v", search, len(rest), err)
	}
	return cursor.Str()
}

// follow checks every way to evaluate q against want, through a series of changes.
func (v viewTrial) follow(q Query, index Query, want func(*Tree) Value) {
	var orders []*Order
	shared := Internals.ShareOrder(q, func(o *Order) *Order {
		orders = append(orders, o)
		return o
	})
	tr, route := v.edit.Tree(), Internals.RouteOf(q)
	own, sharing := q.Result(tr), shared.Result(tr)
	var slice *Slice
	var routed *Result
	if route != nil && !v.links {
		slice, _ = route.Slice(tr, nil)
		routed = q.Result(slice.Tree)
	}
	for step := range 6 {
		old, was, before := tr, own, want(tr)
		tr = v.write(1 + v.r.IntN(4))
		for _, o := range orders {
			o.Update(tr)
		}
		own, sharing = own.Next(old, tr), sharing.Next(old, tr)
		wanted := want(tr)
		check := func(way string, got Value, _ bool) {
			if !got.Equal(wanted) {
				v.Fatalf("step %d, %s of %s:\ngot  %s\nwant %s", step, way, Internals.QueryKey(q), got, wanted)
			}
		}
		checkResult := func(way string, r *Result) {
			got, exists := r.Value()
			check(way, got, exists)
		}
		got, exists := q.Eval(tr)
		check("Eval", got, exists)
		got, exists = q.EvalIndexed(tr, IndexOf(index.Result(tr), tr))
		check("EvalIndexed", got, exists)
		check("Splices", spliced(before, own.Splices(was)), true)
		checkResult("Next", own)
		checkResult("a shared order", sharing)
		if routed != nil {
			next := slice.Next(old, tr)
			slice, routed = next, routed.Next(slice.Tree, next.Tree)
			checkResult("a route", routed)
		}
		unbuilt := &Output{query: q, root: tr.root, exists: true}
		for _, writer := range []io.WriterTo{own, q.Evaluate(v.Context(), tr, MaxAfreshWork), unbuilt} {
			var text bytes.Buffer
			_, err := writer.WriteTo(&text)
			if err != nil || text.String() != wanted.String() {
				v.Fatalf("step %d, %T of %s wrote %s, error %v; want %s", step, writer, Internals.QueryKey(q), &text, err, wanted)
			}
		}
		if own.Equal(was) != before.Equal(wanted) || !v.links && own.full != nil {
			v.Fatalf("step %d of %s: Equal is %t, incremental is %t", step, Internals.QueryKey(q), own.Equal(was), own.full == nil)
		}
	}
}

func TestSearchAndCountQueriesAgreeWithFind(t *testing.T) {
	tier.Long(t)
	pattern, err := Internals.ParseGroup("hooks.*.of")
	must(t, err)
	for seed := range uint64(tier.Pick(60, 1500)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			v := viewTrial{t, r, drawn(r, Internals.ChildrenOf(hooksPath), pattern), New().Edit(), r.IntN(5) == 0}
			must(t, v.edit.Set(Path{"owner"}, StringValue("b")))
			v.write(drawn(r, 8, 60))
			for range 5 {
				a, b := drawn(r, hookFields[0], drawn(r, hookFields...)), drawn(r, hookFields...)
				where, _ := randomFilter(r, []hookField{a, b}, r.IntN(3))
				search := Search{Where: where, OrderBy: drawn(r, a.name, b.name, ""), Descending: r.IntN(2) == 0, Limit: 1 + r.IntN(4)}
				_, next, err := Internals.FindInGroup[hook](v.edit.Tree(), v.group, search)
				must(t, err)
				search.After, search.Limit = drawn(r, "", next), drawn(r, 0, 1, 3, 7)
				index, err := Internals.GroupIndexQueryFor[hook](v.group, a.name)
				must(t, err)

				q, err := Internals.SearchQueryFor[hook](v.group, search)
				must(t, err)
				v.follow(q, index, func(tr *Tree) Value { return v.rows(tr, search) })

				q, err = Internals.CountQueryFor[hook](v.group, where)
				must(t, err)
				v.follow(q, index, func(tr *Tree) Value {
					all, _, err := Internals.FindInGroup[hook](tr, v.group, Search{Where: where})
					must(t, err)
					return IntValue(int64(len(all)))
				})
			}
		})
	}
}

func hookQuery(t *testing.T, search Search) Query {
	t.Helper()
	q, err := Internals.SearchQueryFor[hook](Internals.ChildrenOf(hooksPath), search)
	must(t, err)
	return q
}

func TestSelectNarrowsASearchQuery(t *testing.T) {
	edit := New().Edit()
	value, err := ParseJSON([]byte(`{"a": {"tenant": "x", "size": 2, "retry": {"weight": 1}}, "b": {"tenant": "y", "size": 1}}`))
	must(t, err)
	must(t, edit.Set(hooksPath, value))
	tr := edit.Tree()
	_, cursor, err := Find[hook](tr, hooksPath, Search{OrderBy: "size", Limit: 1})
	must(t, err)
	for _, c := range []struct {
		search Search
		shape  Shape
		want   string // the result, or a part of the error
	}{
		{Search{OrderBy: "size"}, Each(Fields("tenant")), `[{"key":"b","value":{"tenant":"y"}},{"key":"a","value":{"tenant":"x"}}]`},
		{Search{OrderBy: "size"}, Each(Fields("size")).Limit(1), `[{"cursor":"` + cursor + `","key":"b","value":{"size":1}}]`},
		{Search{Descending: true}, Keys(), `["b","a"]`},
		{Search{Descending: true}, Each(Fields("size")).Keyed(), `{"a":{"size":2},"b":{"size":1}}`},
		{Search{Limit: 1}, Count(), `1`},
		{Search{OrderBy: "size", Limit: 1}, Each(Fields("tenant")), `the sort field "size"`},
		{Search{OrderBy: "size", After: cursor}, Each(Fields("tenant")), `the sort field "size"`},
		{Search{OrderBy: "size"}, Each(Fields("tenant")).Limit(1), `the sort field "size"`},
		{Search{OrderBy: "retry.weight", Limit: 1}, Each(Fields()), `the sort field "retry.weight"`},
		{Search{}, Each(Fields("password")), "omits this field"},
		{Search{}, Each(Whole()).Where(Field("size").Equals(0)), "can add only a limit"},
		{Search{}, Each(Whole()).OrderBy("size"), "can add only a limit"},
	} {
		q, err := hookQuery(t, c.search).Select(c.shape)
		if err != nil {
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: got %v, want %s", c.search, err, c.want)
			}
			continue
		}
		var written bytes.Buffer
		_, err = q.Result(tr).WriteTo(&written)
		must(t, err)
		got, _ := q.Eval(tr)
		if got.String() != c.want || written.String() != c.want {
			t.Errorf("%+v: got %s and %s, want %s", c.search, got, &written, c.want)
		}
	}
}

// rank has its own order.
type rank string

func (a rank) Compare(b rank) int { return len(a) - len(b) }

func TestSearchQueryRefusesWhatOnlyFindCanDo(t *testing.T) {
	type entry struct {
		Rank  rank     `json:"rank"`
		Price *big.Rat `json:"price"`
	}
	for want, search := range map[string]Search{
		`"rank" by a method`:  {OrderBy: "rank"},
		`"price" by a method`: {Where: Field("price").Above(big.NewRat(1, 2))},
		"has no field":        {OrderBy: "name"},
		"cursor is damaged":   {After: "x"},
		"is negative":         {Limit: -1},
	} {
		_, err := Internals.SearchQueryFor[entry](Internals.ChildrenOf(hooksPath), search)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %s", search, err, want)
		}
	}
}

func TestSearchQueryHasNoPortableForm(t *testing.T) {
	for _, search := range []Search{{}, {Where: Or()}, {Where: Field("size").Equals(0), OrderBy: "created", Limit: 2}} {
		q := hookQuery(t, search)
		_, marshaled := q.MarshalJSON()
		_, parsed := ParseQuery([]byte(q.String()))
		_, parsedText := ParseQueryText(q.Text())
		if !errors.Is(marshaled, errOnlyInProcess) || !errors.Is(parsed, errOnlyInProcess) || !errors.Is(parsedText, ErrInvalid) {
			t.Errorf("%s: the errors are %v, %v and %v", q, marshaled, parsed, parsedText)
		}
	}
}

// Watches with equal keys share one result, and pages whose orders have equal keys share one order.
func TestKeysTellSearchQueriesApart(t *testing.T) {
	for _, ofOrders := range []bool{false, true} {
		seen := map[string]bool{}
		add := func(q Query, err error) {
			must(t, err)
			if ofOrders {
				Internals.ShareOrder(q, func(o *Order) *Order {
					q = o.Query()
					return o
				})
			}
			if seen[Internals.QueryKey(q)] {
				t.Errorf("two queries have the key %s", Internals.QueryKey(q))
			}
			seen[Internals.QueryKey(q)] = true
		}
		g := Internals.ChildrenOf(hooksPath)
		add(Internals.SearchQueryFor[hook](g, Search{Limit: 1}))
		add(Internals.SearchQueryFor[hook](g, Search{Limit: 1, Descending: true}))
		add(Internals.SearchQueryFor[hook](g, Search{Limit: 1, OrderBy: "size"}))
		add(Subtree(hooksPath).Select(Keys().OrderBy("size").Limit(1)))
		add(Internals.SearchQueryFor[time.Duration](g, Search{Limit: 1, Where: Field("").Above(1)}))
		add(Internals.SearchQueryFor[int64](g, Search{Limit: 1, Where: Field("").Above(1)}))
		add(Internals.SearchQueryFor[any](g, Search{Limit: 1, Where: Field("").Above(1)}))
	}
	search := Search{Where: Field("tenant").In("a", "b"), OrderBy: "every", Limit: 5}
	first, second := hookQuery(t, search), hookQuery(t, search)
	if Internals.QueryKey(first) != Internals.QueryKey(second) {
		t.Errorf("equal searches have the keys %s and %s", Internals.QueryKey(first), Internals.QueryKey(second))
	}
}

func TestInWithASliceIsRoutedLikeItsElements(t *testing.T) {
	g := Internals.ChildrenOf(hooksPath)
	for name, routeOf := range map[string]func(Condition) (*Route, error){
		"Select": func(c Condition) (*Route, error) {
			q, err := Subtree(hooksPath).Select(Each(Whole()).Where(c))
			return Internals.RouteOf(q), err
		},
		"Query": func(c Condition) (*Route, error) {
			q, err := Internals.QueryFor[hook](g, c)
			return Internals.RouteOf(q), err
		},
		"SearchQuery": func(c Condition) (*Route, error) {
			q, err := Internals.SearchQueryFor[hook](g, Search{Where: c, OrderBy: "created", Limit: 20})
			return Internals.RouteOf(q), err
		},
		"CountQuery": func(c Condition) (*Route, error) {
			q, err := Internals.CountQueryFor[hook](g, c)
			return Internals.RouteOf(q), err
		},
		"WatchWhere": func(c Condition) (*Route, error) { return Internals.RouteFor[hook](g, c), nil },
	} {
		want, err := routeOf(Field("tenant").In("a", "b"))
		must(t, err)
		for _, list := range []any{[]string{"b", "a", "b"}, []any{"a", "b"}, [2]string{"a", "b"}} {
			got, err := routeOf(Field("tenant").In(list))
			must(t, err)
			if got == nil || want == nil || got.Axis != want.Axis || got.Values != want.Values {
				t.Errorf("%s with a %T: the route is %+v, want %+v", name, list, got, want)
			}
		}
	}
}

func TestRowsWithEqualValuesDifferByKey(t *testing.T) {
	q, err := Internals.SearchQueryFor[int](Internals.ChildrenOf(hooksPath), Search{Limit: 1})
	must(t, err)
	edit := New().Edit()
	must(t, edit.Set(hooksPath.Child("b"), IntValue(1)))
	old := edit.Tree()
	must(t, edit.Set(hooksPath.Child("a"), IntValue(1)))
	was := q.Result(old)
	is := was.Next(old, edit.Tree())
	rows, _ := is.Value()
	if is.Equal(was) || !strings.HasSuffix(rows.String(), `"key":"a","value":1}]`) {
		t.Errorf("the result is %s, and Equal is %t", rows, is.Equal(was))
	}
}
