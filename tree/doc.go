// Package tree implements gstate's data model: an immutable tree of JSON-like
// values with revisions, queries, diffs and a binary encoding.
//
// A program uses this package to name paths, to build queries, and to read the trees that
// package cluster returns. It writes through package cluster.
//
//	t := node.Tree()
//	item, ok := t.Get(tree.Path{"users", "anna"})
//	err := item.Decode(&user)
//
//	query, err := tree.ParseQueryText(`users[age >= 18] {name}`)
//	names, ok := query.Eval(t) // [{"name":"Anna"}]
//
// # What a program uses
//
//   - A [Path] is the address of an item. Write it as a literal, or parse it with [ParsePath].
//   - A [Tree] is a snapshot of all items at one revision. [Tree.Get] returns the [Item] at a path,
//     which has its revision metadata, [Item.Children] and [Item.Decode].
//   - A [Value] is content without metadata. [ValueOf] and [ParseJSON] make one, and [Value.Decode]
//     converts it to a Go type.
//   - A [Query] selects and projects items. Get one from [Subtree] or [ParseQueryText]. To build one
//     in Go, pass a [Shape] from [Fields], [Each], [Keys] or [Count] to [Query.Select].
//   - [Field] begins a [Condition], which filters a query or a search with cluster.Map.Find.
//   - [Unknown] keeps the fields that a struct does not have, so that two versions of a service
//     can share a record.
//
// Few programs need more. [Diff] compares two trees, and a [Result] maintains a query's result as
// the tree changes. An [Edit] builds a tree without a cluster, for example in a test:
//
//	edit := tree.New().Edit()
//	value, err := tree.ValueOf(map[string]any{"name": "Anna", "age": 41})
//	err = edit.Set(tree.Path{"users", "anna"}, value)
//	t := edit.Tree() // revision 1
//
// # What only gstate uses
//
// [Internals], and each other name whose comment says "It is exported for gstate's own packages", serves
// packages fsm and cluster. The same holds for the methods of such a type.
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
