package cluster

import (
	"example.com/gstate/cluster/internal/writes/readset"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// FindIn is like [Map.Find], but searches the transaction's view, which includes its own writes. The transaction
// commits only if the page still has the same keys and values, so it can enforce a rule such as "at most three
// cards in a column". An entry that the transaction has written has the Revision 0. FindIn fails as Find does.
//
// FindIn uses the node's indexes. At the commit, the members test only the entries that have changed since the transaction
// began. A write to an entry that matches neither before nor afterwards does not conflict, except in these cases:
//
//   - The transaction has written that entry before the search.
//   - The entry fails only a comparison that needs the field's Go type, such as a duration or a type with a
//     Compare method. The members check the commit without that comparison.
//   - The entry stores a field of the search as a link, or under a key in another case; see [Map.Migrate].
//   - The number of changed entries, multiplied by the number of searches, is in the tens of thousands.
//
// With a Limit, a write to a match beyond the page can conflict too, because [Page.Next] depends on the next match.
//
// Every member repeats the filter on the whole map instead, without an index and while other writes wait, if the map
// contains a link, if the keys that the transaction's searches find exceed 32 KiB, and until the last member has been
// upgraded from v0.11.0. Any change to the map then conflicts if the searches together visit more than half of
// [fsm.MaxQueryWork] items, follow a link, or meet a key in another case. Any change to the map also conflicts if the
// transaction has written more than 1,024 of its entries before the search, or has more than [fsm.MaxOperations] reads.
//
// Until that upgrade is complete, the commit misses a concurrent write that stores the first key in another case.
//
// On a node that has just started, FindIn may wait for a leader, for up to [Config.LeaderWait].
func (m Map[T]) FindIn(tx *Tx, search Search) (Page[T], error) {
	view, indexes := tx.draft.Tree(), indexesAt(m.entries.node, m.entries.path)
	recorded := tx.readsWhole(m.entries.path, view)
	if !recorded && tx.checksChanges(m.entries.path) {
		searched, ok := tree.Internals.SearchedBy[T](view, m.entries.path, search.inTree(), indexes...)
		recorded = ok && tx.readSearched(m.entries.path, searched)
	}
	if !recorded {
		query, subtrees := tree.Internals.FindReads[T](view, m.entries.path, search.inTree(), indexes...)
		m.entries.addReads(tx, view, query, subtrees)
	}
	page, err := findInMap[T](m.entries, view, tx.committed, search, indexes)
	for i := range page.Entries {
		if entry := &page.Entries[i]; entry.Revision > tx.committed {
			entry.Revision = 0 // the cluster may give the view's revision to another write
		}
	}
	return page, err
}

// addReads adds the results of tree.Internals.FindReads for view to the transaction's read set.
func (m mapHandle) addReads(tx *Tx, view *tree.Tree, query tree.Query, subtrees []tree.Path) {
	if len(subtrees) == 0 {
		recorded := tx.readSearch(query, view) && tx.readSpelling(query)
		if !recorded {
			subtrees = []tree.Path{m.path}
		}
	}
	for _, path := range readset.Fewest(subtrees) {
		tx.readItem(path, protocol.CondUnmodified)
	}
}

// maxSearchWork leaves the rest of a command's work to Tx.Query, which has no other way to be validated.
const maxSearchWork = protocol.MaxQueryWork / 2

// readSearch adds the result that a query from tree.Internals.FindReads has on view to the read set. It adds nothing
// and reports false if the members cannot validate that result.
func (tx *Tx) readSearch(query tree.Query, view *tree.Tree) bool {
	for _, array := range tx.moving {
		if query.Path().HasPrefix(array) {
			return false
		}
	}
	var inputs readset.Inputs
	if len(tx.changes) > 0 {
		inputs = readset.OfSearch(query, view, tx.changes)
	}
	if len(inputs.Windows) > 0 {
		query = inputs.Windows[0].Wider // the query has one selection
	}
	// The name differs from those of Tx.Query, which replaces its entries.
	key := readKey{protocol.CondResult, "find " + query.String()}
	if _, known := tx.reads[key]; !known {
		left := maxSearchWork - tx.searchWork
		value, exists, err := tree.Internals.EvalBounded(tx.base.Edit(), query, &left)
		tx.searchWork = maxSearchWork - left
		c := protocol.Condition{Kind: protocol.CondResult, Query: query, Sum: protocol.SumResult(value, exists)}
		if err != nil || c.Validate() != nil {
			return false
		}
		tx.remember(key, c)
	}
	for _, path := range inputs.Subtrees {
		tx.readBase(path, protocol.CondUnmodified)
	}
	return true
}
