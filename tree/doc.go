// Package tree implements gstate's data model: an immutable tree of JSON-like
// values with revisions, queries, diffs and a binary encoding.
//
// Services use this package to name paths, build queries and read the trees that
// package cluster returns. A tree can also be built and queried without a cluster:
//
//	edit := tree.New().Edit()
//	value, err := tree.ValueOf(map[string]any{"name": "Anna", "age": 41})
//	err = edit.Set(tree.Path{"users", "anna"}, value)
//	t := edit.Tree() // revision 1
//
//	query, err := tree.ParseQueryText(`users[age >= 18] {name}`)
//	names, ok := query.Eval(t) // [{"name":"Anna"}]
//
// # Types
//
// A [Tree] is a snapshot of all items at one revision. An [Item] is the node at a [Path], with its
// revision metadata. A [Value] is content without metadata. A [Query] selects and projects items.
//
// [Field] begins a [Condition], which filters a query or a search with cluster.Map.Find. To build a
// query in Go, pass a [Shape] from [Fields], [Each], [Keys] or [Count] to [Query.Select].
//
// Few services need more. An [Edit] produces new trees from an old one, [Diff] compares two trees,
// and a [Result] maintains a query's result as the tree changes.
//
// A name whose comment says "It is exported for gstate's own packages" serves packages fsm and
// cluster, and so do the methods of such a type. Those names include the journal of an Edit ([Write],
// [EncodedWrite]), the [Matcher] that finds the queries which a write affects, and the Append, Consume
// and Skip functions of the binary encoding.
//
// # Guarantees
//
//   - A Tree never changes, so it can be read without locks for any length of time. Test:
//     TestTreeMatchesModel.
//   - The same operations in the same order produce the same tree, revisions, query results, digest
//     and encoding on every machine. The package does not use clocks, randomness or map iteration
//     order, start goroutines, or log. Test: TestReplayIsDeterministic.
//   - Every operation is atomic. Invalid input does not cause a panic. It returns an error that
//     wraps one of the sentinel errors and names the path, byte offset or limit. Test: FuzzEdit.
//   - Values are stored exactly: integers keep all 64 bits and never become floats. Text is UTF-8.
//     Duplicate JSON keys and out-of-range numbers are errors. Test: TestCanonicalJSONRoundTrip.
//   - Writes do not follow links, unlike in the original GState. Deleting a target leaves its links
//     dangling. Test: TestWritesDoNotFollowLinks.
//   - The work limit bounds the time and memory of every query, and [Query.Evaluate] stops at its
//     deadline. Test: TestWorkBoundsTheCostOfEveryQuery.
//   - A query means the same in Go, JSON and text. It is validated when parsed or built, so
//     evaluation never fails. Test: TestGoJSONAndTextQueriesAreEquivalent.
//
// # Concurrency
//
// Trees, their Items, Values, Queries, Results, Indexes and unmodified Paths are
// safe for concurrent use. An Edit or a [Matcher] must be used by one goroutine at
// a time. Nothing in this package blocks, except on a reader, writer or [Workers]
// that the caller supplies.
//
// # Files
//
// record, children, btree and packed store items. edit, graft, splice and restore change them, and
// journal and undo record the changes. value holds values and converts Go types, and json their
// text. query parses and evaluates queries, and result maintains their results. codec and digest
// are the binary encoding, and memory the estimates of heap size.
//
// In the repository, docs/data-model.md describes merge rules and links,
// docs/queries-and-watches.md the query language, and docs/internals/formats.md the encoding.
package tree
