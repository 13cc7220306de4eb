package tree_test

import (
	"io"
	"strconv"
	"testing"

	"example.com/gstate/tree"
)

// BenchmarkTypedQuery measures the steps of a feed whose query selects 100 of 10,000 records.
func BenchmarkTypedQuery(b *testing.B) {
	type place struct{ City, Street string }
	type room struct {
		Team, Title string
		Count       int
		Members     map[string]bool
		Places      []place
	}
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	at, edit := tree.Path{"rooms"}, tree.New().Edit()
	for i := range 10_000 {
		value, err := tree.ValueOf(room{strconv.Itoa(i % 100), "title", i, map[string]bool{"anna": true, "bert": true}, []place{{"a", "b"}, {"c", "d"}}})
		check(err)
		check(edit.Set(at.Child(strconv.Itoa(i)), value))
	}
	edit.Commit()
	before := edit.Tree()
	edit = before.Edit()
	check(edit.Set(at.Child("7", "Count"), tree.IntValue(-1)))
	edit.Commit()
	after := edit.Tree()
	build := func() tree.Query {
		query, err := tree.Internals.QueryFor[room](tree.Internals.ChildrenOf(at), tree.Field("Team").Equals("7"))
		check(err)
		return query
	}
	query := build()
	slice, _ := tree.Internals.RouteOf(query).Slice(before, nil)
	result := query.Result(before)
	result.Value()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"build", func() { build() }},
		{"routed value", func() { query.Result(slice.Tree).Value() }},
		{"routed JSON", func() { query.Result(slice.Tree).WriteTo(io.Discard) }},
		{"change", func() {
			next := result.Next(before, after)
			next.Equal(result)
			next.Splices(result)
			next.Deltas(result)
		}},
	} {
		b.Run(step.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				step.run()
			}
		})
	}
}
