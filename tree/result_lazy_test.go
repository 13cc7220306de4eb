package tree

import "testing"

func TestLazyValueOfALongListIsBuiltWhenRead(t *testing.T) {
	old, now := linkedApps(t, 2*lazyItems)
	apps := Path{"apps"}
	for _, q := range []Query{
		query(t, `{"_": 1, "match": "*.rank"}`).At(apps),
		query(t, `{"_": 1, "match": "*.rank", "keyed": true}`).At(apps),
		query(t, `{"_": "$key", "order": "rank", "limit": 300}`).At(apps),
		query(t, `{"apps": {"_": 1, "where": {"agent": 0}}, "missing": 1}`),
	} {
		before := q.Result(old)
		after := before.Next(old, now)
		for tr, r := range map[*Tree]*Result{old: before, now: after} {
			want, _ := q.Eval(tr)
			got, _ := Internals.LazyValue(r, nil)
			if got.Kind() != want.Kind() || got.Len() != want.Len() || r.root.value.Load() != nil {
				t.Errorf("%v: %v of length %d, built: %v", q, got.Kind(), got.Len(), r.root.value.Load() != nil)
			}
			if !got.Equal(want) || got.String() != want.String() {
				t.Errorf("%v gives %v, want %v", q, got, want)
			}
		}
	}
}
