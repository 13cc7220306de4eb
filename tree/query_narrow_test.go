package tree

import (
	"errors"
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func TestSelectKeepsRestrictions(t *testing.T) {
	name, adult := Each(Fields("name")), Field("age").AtLeast(18)
	const red, page = `u[team = "red" keyed] $value`, `u[order age offset 1 limit 5] $value`
	for _, test := range []struct {
		query string
		shape Shape
		want  string // empty for ErrInvalid
	}{
		{red, name, `u[team = "red"] {name}`},
		{red, name.Keyed(), `u[team = "red" keyed] {name}`},
		{red, name.Where(adult).OrderBy("age").After(20, "k").Offset(1).Limit(3), `u[age >= 18 and team = "red" order age after [20,"k"] offset 1 limit 3] {name}`},
		{red, name.Where(Field("team").Equals("blue")), `u[team = "red" and team = "blue"] {name}`},
		{red, Keys(), `u[team = "red"] $key`},
		{red, Count(), `u[team = "red"] $count`},
		{red, Whole(), red},
		{red, Fields("name"), ""},
		{red, nil, ""},
		{red, name.Match("*.*"), ""},
		{`u[match *.a.* keyed] $value`, name.After("k.a.b"), `u[match *.a.* after ["k.a.b"]] {name}`},
		{`u[match *.a.*] $value`, name.Match("*.a.*"), `u[match *.a.*] {name}`},
		{`u[order age] $value`, name, `u[order age] {name}`},
		{`u[order age] $value`, name.OrderBy("name"), `u[order name] {name}`},
		{`u[order age] $value`, name.After("k"), ""},
		{page, name, `u[order age offset 1 limit 5] {name}`},
		{page, name.Limit(9), `u[order age offset 1 limit 5] {name}`},
		{page, name.Limit(0), `u[order age offset 1 limit 0] {name}`},
		{page, name.Where(adult), ""},
		{page, name.OrderBy("name"), ""},
		{page, name.Offset(5), ""},
		{`u[after ["k"]] $value`, name.After("a"), ""},
		{`u[] {name, age}`, name, `u[] {name}`},
		{`u[] {name, age}`, Each(Whole()).Limit(1), `u[limit 1] {age, name}`},
		{`u[] {name, age}`, Each(Fields("mail")), ""},
		{`u[] {name, age}`, Each(Fields().With("#", Whole())), ""},
		{`u[] {name, age}`, Each(Fields()), ""},
		{`u[] {}`, name, ""},
		{`u[] $key`, name, ""},
		{`u[a = 1] $key`, Count(), `u[a = 1] $count`},
		{`u[] $count`, Keys(), ""},
		{`u {a[b = 1 limit 2] $value, c}`, Fields().With("a", name), `u {a[b = 1 limit 2] {name}}`},
		{`u {a[b = 1 limit 2] $value, c}`, Fields("a"), ""},
		{`u {a, c}`, Keys(), ""},
	} {
		q, err := ParseQueryText(test.query)
		must(t, err)
		before := q.Text()
		got, err := q.Select(test.shape)
		switch {
		case test.want == "" && !errors.Is(err, ErrInvalid), test.want != "" && (err != nil || got.Text() != test.want):
			t.Errorf("%s: got %s, error %v; want %q", test.query, got.Text(), err, test.want)
		case q.Text() != before:
			t.Errorf("%s has become %s", before, q.Text())
		}
		reparsed(t, got)
	}
}

func TestSelectKeepsTheOmissionsOfAType(t *testing.T) {
	tr := treeOf(t, `{"all":{"b":{"Name":"b"},"a":{"Name":"a","invite":"x","home":{"city":"c","door":"x"},"visits":[{"city":"d","door":"x"}]}}}`)
	q := mustQueryFor[typedUser](t, Field("Name").Equals("a"))
	for i, test := range []struct {
		each Shape
		want string // empty for ErrInvalid
	}{
		{Whole(), `{"Name":"a","home":{"city":"c"},"visits":[{"city":"d"}]}`},
		{Fields(), `{"Name":"a"}`},
		{Fields("Name", "home"), `{"Name":"a","home":{"city":"c"}}`},
		{Fields().With("home", Whole()), `{"home":{"city":"c"}}`},
		{Fields().With("visits", Each(Whole()).Limit(1)), `{"visits":[{"city":"d"}]}`},
		{Fields().With("visits", Count()), `{"visits":1}`},
		{Fields("invite"), ""},
		{Fields("Home"), ""},
		{Fields().With("visits", Each(Whole()).Where(Field("city").Equals("d"))), `{"visits":[{"city":"d"}]}`},
		{Fields().With("visits", Each(Whole()).Where(Field("City").Differs("d"))), ""},
		{Fields().With("home", Fields("door")), ""},
		{Fields().With("visits", Each(Whole()).Match("**")), ""},
		{Fields().With("#", Whole()), ""},
		{Keys(), ""},
		{Each(Whole()), ""},
	} {
		got, err := q.Select(Each(test.each).Limit(9))
		if test.want == "" != errors.Is(err, ErrInvalid) {
			t.Errorf("shape %d: got %s, error %v", i, got.Text(), err)
		} else if err == nil {
			checkResult(t, got, tr, "["+test.want+"]")
			checkResult(t, reparsed(t, got), tr, "["+test.want+"]")
		}
	}
}

func TestSelectChecksItsConditionsAgainstTheType(t *testing.T) {
	q := mustQueryFor[typedUser](t, Field("Name").Differs("x"))
	for field, valid := range map[string]bool{"Name": true, "home.city": true, "name": false, "Home.city": false, "invite": false} {
		_, err := q.Select(Each(Fields("Name")).Where(Field(field).Differs("b")))
		if valid && err != nil || !valid && !errors.Is(err, ErrInvalid) {
			t.Errorf("a condition on %s gave the error %v", field, err)
		}
	}
}

func TestNarrowedSelectionHasNoOtherChildren(t *testing.T) {
	compared := 0
	for seed := range tier.Pick(3000, 100_000) {
		w := resultGenerator{rand.New(rand.NewPCG(uint64(seed), 10)), false}
		edit := New().Edit()
		must(t, edit.Set(nil, ObjectValue(map[string]Value{"a": w.value(2), "b": w.value(2), "c": w.value(2), "0": w.value(2)})))
		first, second := &shape{form: formKeys, selection: w.selection(false)}, &shape{form: formKeys, selection: w.selection(false)}
		both, err := first.narrowed(second)
		if err != nil {
			continue
		}
		allowed, _ := Query{shape: first}.Eval(edit.Tree())
		got, _ := reparsed(t, Query{shape: both}).Eval(edit.Tree())
		keys := map[string]bool{}
		for _, key := range allowed.Elements() {
			keys[key.Str()] = true
		}
		for _, key := range got.Elements() {
			if compared++; !keys[key.Str()] {
				t.Fatalf("seed %d: %v selects %v, but %v only %v", seed, both.value(), got, first.value(), allowed)
			}
		}
	}
	if compared < 1000 {
		t.Errorf("only %d keys were compared", compared)
	}
}

func TestFailedUnmarshalKeepsTheQuery(t *testing.T) {
	q := Subtree(Path{"public"})
	err := q.UnmarshalJSON([]byte(`2`))
	if !errors.Is(err, ErrInvalid) || q.Text() != "public" {
		t.Errorf("got %s, error %v", q.Text(), err)
	}
}
