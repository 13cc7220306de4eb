package tree

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"weak"

	"example.com/gstate/internal/testkit/tier"
)

// scoredUsers returns a tree with n users, whose scores are a permutation of 0 to n-1.
func scoredUsers(t testing.TB, n int) *Tree {
	users := make(map[string]Value, n)
	for i := range n {
		users[fmt.Sprint("u", i)] = ObjectValue(map[string]Value{"name": StringValue(fmt.Sprint("user ", i)), "score": IntValue(int64(i * 7919 % n))})
	}
	edit := New().Edit()
	must(t, edit.Set(Path{"users"}, ObjectValue(users)))
	return edit.Tree()
}

func textQuery(t testing.TB, format string, args ...any) Query {
	t.Helper()
	q, err := ParseQueryText(fmt.Sprintf(format, args...))
	must(t, err)
	return q
}

// orderSet shares equal orders, as a watch registry does.
type orderSet map[string]*Order

func (set orderSet) share(q Query, t *Tree) Query {
	return Internals.ShareOrder(q, func(o *Order) *Order {
		key := o.Query().String()
		if set[key] == nil {
			o.Update(t)
			set[key] = o
		}
		return set[key]
	})
}

func (set orderSet) update(t *Tree) {
	for _, o := range set {
		o.Update(t)
	}
}

func TestQueriesShareAnOrderIfPathFilterAndSortAreEqual(t *testing.T) {
	for _, test := range []struct {
		query  string
		orders int // together with the first
	}{
		{`users[order -score limit 20]`, 1},
		{`users[order -score offset 40] {name}`, 1},
		{`users[order -score after [5, "u1"] limit 3 keyed] $value`, 1},
		{`{users[order -score limit 1] $key, other}`, 1},
		{`users[order -score]`, 1},
		{`users[order score limit 20] $count`, 1},
		{`users[order score limit 20]`, 2},
		{`users[score > 1 order -score limit 20]`, 2},
		{`{others[order -score limit 20]}`, 2},
	} {
		set := orderSet{}
		set.share(textQuery(t, `users[order -score limit 20]`), New())
		q := textQuery(t, "%s", test.query)
		if shared := set.share(q, New()); len(set) != test.orders || shared.String() != q.String() {
			t.Errorf("%s becomes %v with %d orders, want %d", test.query, shared, len(set), test.orders)
		}
	}
}

// The oracle in result_test.go has only short lists. These span several chunks, and largePage.
func TestSharedPagesMatchReevaluation(t *testing.T) {
	const users = 1500
	for seed := range uint64(tier.Pick(1, 20)) {
		random, set, now := rand.New(rand.NewPCG(seed, 39)), orderSet{}, scoredUsers(t, users)
		var queries []Query
		var results []*Result
		for range 8 {
			q := textQuery(t, `users[order -score %s offset %d limit %d] %s`, []string{"", `after [1200, "u7"]`}[random.IntN(2)],
				random.IntN(users), []int{1, 20, largePage, 700}[random.IntN(4)], []string{"", "$key", "{name}", "[limit 1]"}[random.IntN(4)])
			queries, results = append(queries, q), append(results, set.share(q, now).Result(now))
		}
		for step := range tier.Pick(8, 30) {
			before, edit := now, now.Edit()
			for range 1 << random.IntN(8) {
				if user := (Path{"users", fmt.Sprint("u", random.IntN(users))}); random.IntN(4) == 0 {
					must(t, edit.Delete(user))
				} else {
					must(t, edit.Set(user.Child([]string{"score", "name"}[random.IntN(2)]), IntValue(random.Int64N(users))))
				}
			}
			if now = edit.Tree(); random.IntN(3) > 0 {
				set.update(now)
			}
			for i, q := range queries {
				next, afresh := results[i].Next(before, now), q.Result(now)
				got, _ := next.Value()
				if want, _ := q.Eval(now); !got.Equal(want) {
					t.Fatalf("seed %d, step %d: %s gives %.200v, want %.200v", seed, step, q.Text(), got, want)
				}
				if got, want := fmt.Sprint(next.Deltas(results[i])), fmt.Sprint(afresh.Deltas(q.Result(before))); got != want {
					t.Fatalf("seed %d, step %d: %s has the deltas %.200s, want %.200s", seed, step, q.Text(), got, want)
				}
				results[i] = next
			}
		}
	}
}

// allocatedBy returns the bytes that f allocates.
func allocatedBy(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

func TestPageCostsWhatItReturns(t *testing.T) {
	set, before := orderSet{}, scoredUsers(t, 10_000)
	q := set.share(textQuery(t, `users[order -score offset 5000 limit 20]`), before)
	edit := before.Edit()
	must(t, edit.Set(Path{"users", "u0", "score"}, IntValue(1e6)))
	now := edit.Tree()
	set.update(now)
	var past, present *Result
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"the result for the order's tree", func() { present = q.Result(now) }},
		{"the result for a past tree", func() { past = q.Result(before) }},
		{"an update", func() { past.Next(before, now).Deltas(past) }},
		{"a step back", func() { present.Next(now, before) }},
		{"a page by key", func() {
			textQuery(t, `users[after ["u5"] offset 3000 limit 20]`).Evaluate(t.Context(), now, 1<<20)
		}},
	} {
		if bytes := allocatedBy(step.run); bytes > 16<<10 {
			t.Errorf("%s allocates %d bytes", step.name, bytes)
		}
	}
	if bound := Internals.ResultMemory(q, before); bound > 16<<10 {
		t.Errorf("the bound for a past tree is %d bytes", bound)
	}
}

// Evaluate skips the children before a page, but counts them as EvalWithin does.
func TestSkippedChildrenCountAsWork(t *testing.T) {
	now := scoredUsers(t, 200)
	for _, clauses := range []string{`offset 150 limit 3`, `offset 500`, `after ["u5"] offset 7 limit 2`, `after ["u50x"]`, `after ["z"]`} {
		q := textQuery(t, `users[%s] $key`, clauses)
		for work := range 450 {
			want, _, wantErr := q.EvalWithin(now, work)
			if got := q.Evaluate(t.Context(), now, work); (got.Err() == nil) != (wantErr == nil) || !got.value.Equal(want) {
				t.Fatalf("%s with %d units: %v, %v; want %v, %v", clauses, work, got.value, got.Err(), want, wantErr)
			}
		}
	}
}

func TestUnchangedResultKeepsNoReplacedItems(t *testing.T) {
	for _, text := range []string{`users[] $key`, `users[] {name}`, `users[order -score limit 2]`, `{users[order score] {name}}`} {
		set, now := orderSet{}, scoredUsers(t, 100)
		edit := now.Edit()
		must(t, edit.Set(Path{"users", "u0", "photo"}, StringValue("old")))
		now = edit.Tree()
		replaced := weak.Make(now.root.descend(Path{"users", "u0", "photo"}))
		result := set.share(textQuery(t, "%s", text), now).Result(now)
		result.Value()
		edit = now.Edit()
		must(t, edit.Delete(Path{"users", "u0", "photo"}))
		set.update(edit.Tree())
		next := result.Next(now, edit.Tree())
		if !next.Equal(result) {
			t.Fatalf("%s has changed", text)
		}
		if runtime.GC(); replaced.Value() != nil {
			t.Errorf("%s keeps a deleted item", text)
		}
		runtime.KeepAlive(next)
	}
}
