package tree

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestQueriesCompareTimestampsChronologically(t *testing.T) {
	tr := treeOf(t, `{"due":{"a":"2026-03-01T12:00:00Z","b":"2026-03-01T12:00:00.1Z","c":"2026-03-01T12:00:00.15Z","d":"2026-03-01T12:30:00+01:00"}}`)
	by, err := IndexQuery(Path{"due"}, "")
	must(t, err)
	index := IndexOf(by.Result(tr), tr)
	for _, test := range []struct{ clauses, want, level2 string }{
		{`"order":"","limit":9`, "dabc", "cbad"},
		{`"order":{"desc":""},"limit":9`, "cbad", "dabc"},
		{`"order":"","after":["2026-03-01T12:00:00Z","a"]`, "bc", "d"},
		{`"where":{"":{"<=":"2026-03-01T12:00:00Z"}}`, "ad", "abc"},
		{`"where":{"":{">":"2026-03-01T13:00:00.1+01:00"}}`, "c", ""},
		{`"where":{"":{">=":"2026-03-01","<":"2026-03-02"}}`, "abcd", "abcd"},
		{`"where":{"":"2026-03-01T11:30:00.000Z"}`, "d", ""},
		{`"where":{"":{"!=":"2026-03-01T11:30:00Z"}}`, "abc", "abcd"},
		{`"where":{"":{"in":["2026-03-01T11:30:00Z","2026-03-01T13:00:00+01:00","2026-03-01T12:00:00Z"]}}`, "ad", "a"},
		{`"where":{"":{"prefix":"2026-03-01T12:3"}}`, "d", "d"},
	} {
		q := query(t, `{"_":"$key",`+test.clauses+`}`).At(Path{"due"})
		check := func(how string, result Value, want string) {
			got := ""
			for _, key := range result.Elements() {
				got += key.Str()
			}
			if got != want {
				t.Errorf("%s %s: %q, want %q", test.clauses, how, got, want)
			}
		}
		result, _ := q.Eval(tr)
		check("without an index", result, test.want)
		result, _ = q.EvalIndexed(tr, index)
		check("with an index", result, test.want)
		result, _, _ = Internals.EvalWithin(tr.Edit(), q, new(1000))
		check("at level 2", result, test.level2)
	}
}

// timestampsAndNearMisses returns timestamps around the ends of days and years, and damaged copies.
func timestampsAndNearMisses(random *rand.Rand, n int) (list []string) {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	for range n {
		s := pick("0000-01-01", "2023-12-31", "2024-01-01", "2024-02-29", "2024-03-01", "2023-02-29", "2100-02-28", "2100-03-01", "2024-04-30", "2024-05-01", "9999-12-31") +
			pick("T00:30:00", "T12:00:00", "T13:00:00", "T23:30:00") + pick("", "", ".0", ".1", ".10", ".15", ".000000001") +
			pick("Z", "Z", "+00:00", "+01:00", "-01:00", "+23:59", "-12:00")
		switch at := random.IntN(len(s)); random.IntN(5) {
		case 0:
			s = s[:at]
		case 1:
			s = s[:at] + pick("9", "x", " ", "-") + s[at+1:]
		}
		list = append(list, s)
	}
	return list
}

func TestChronologicalOrderIsTotal(t *testing.T) {
	for seed := range uint64(5) {
		list := timestampsAndNearMisses(rand.New(rand.NewPCG(seed, 3)), 200)
		slices.SortFunc(list, chronological.compare)
		// A relation is a total preorder exactly if it agrees with a ranking of all elements.
		ranks, times, valid := make([]int, len(list)), make([]time.Time, len(list)), make([]bool, len(list))
		for i, s := range list {
			if i > 0 {
				ranks[i] = ranks[i-1] + boolOrder(chronological.compare(list[i-1], s) != 0)
			}
			valid[i] = times[i].UnmarshalText([]byte(s)) == nil && fitsShape(s, timestampShape)
		}
		for i, a := range list {
			for j, b := range list {
				got := cmp.Compare(chronological.compare(a, b), 0)
				if got != cmp.Compare(ranks[i], ranks[j]) ||
					valid[i] && valid[j] && got != times[i].Compare(times[j]) ||
					!valid[i] && !valid[j] && got != strings.Compare(a, b) ||
					valid[i] != valid[j] && got == 0 {
					t.Fatalf("seed %d: comparing %q with %q gives %d", seed, a, b, got)
				}
			}
		}
	}
}

func TestIndexOfTimestampsChangesNoResult(t *testing.T) {
	random, edit := rand.New(rand.NewPCG(1, 4)), New().Edit()
	for i, s := range timestampsAndNearMisses(random, 150) {
		must(t, edit.Set(Path{"due", fmt.Sprint(i)}, StringValue(s)))
	}
	tr := edit.Tree()
	by, err := IndexQuery(Path{"due"}, "")
	must(t, err)
	index := IndexOf(by.Result(tr), tr)
	for _, s := range timestampsAndNearMisses(random, 400) {
		operator := []string{"=", "<", ">=", "prefix", "prefix"}[random.IntN(5)]
		if operator == "prefix" {
			s = s[:random.IntN(len(s)+1)]
		}
		q := query(t, fmt.Sprintf(`{"_":"$key","order":"","limit":999,"where":{"":{%q:%q}}}`, operator, s)).At(Path{"due"})
		got, _ := q.EvalIndexed(tr, index)
		if want, _ := q.Eval(tr); !got.Equal(want) {
			t.Fatalf("%v\nby index %v\nwithout  %v", q, got, want)
		}
	}
}
