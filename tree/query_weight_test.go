package tree

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestLargeValuesCostWork checks queries that return or compare one large value 100 times.
func TestLargeValuesCostWork(t *testing.T) {
	const work = 2000
	long := strings.Repeat("k", MaxKeyBytes)
	deep := slices.Repeat(Path{long}, 40)
	edit := New().Edit()
	must(t, edit.Set(Path{"text"}, StringValue(strings.Repeat("x", 1<<16))))
	must(t, edit.Set(Path{"far", "link"}, LinkValue(deep)))
	for i := range 100 {
		must(t, edit.Set(Path{"links", indexKey(i)}, LinkValue(Path{"text"})))
		must(t, edit.Set(Path{"rows", indexKey(i), "x"}, LinkValue(Path{"text"})))
		must(t, edit.Set(slices.Concat(Path{"deep"}, deep, Path{indexKey(i)}), Value{}))
	}
	for _, text := range []string{
		`{"links": 1}`,
		`{"links": {"_": 1}}`,
		`{"rows": {"_": {"#": {"text": 1}}}}`,
		`{"rows": {"_": {"#": {"far": {"_": "$value"}}}}}`,
		`{"rows": {"_": "$count", "where": {"x": "y"}}}`,
		`{"deep": {"_": "$key", "match": "**"}}`,
	} {
		query, err := ParseQuery([]byte(text))
		must(t, err)
		if _, _, err := query.EvalWithin(edit.Tree(), work); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: error %v, want ErrTooLarge", text, err)
		}
		if _, _, err := Internals.EvalWithinItems(edit, query, new(work)); err != nil {
			t.Errorf("%s, by items alone: %v", text, err)
		}
	}
}
