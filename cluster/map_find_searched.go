package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/writes/readset"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// This file adds searches to the read set of a Tx as conditions of the kind protocol.CondSearched, which the members check
// against the entries that have changed since the transaction's revision.

// maxFoundBytes bounds the keys that the searches of one transaction add to its command.
const maxFoundBytes = 32 << 10

// searchBytes is the size of a transaction's searches in its command.
type searchBytes struct{ keys, filters int }

// fits reports whether the searches leave most of a command of the given size to the transaction's writes.
func (s searchBytes) fits(commandBytes int) bool {
	return s.keys <= maxFoundBytes && s.keys+s.filters <= commandBytes/8
}

// checksChanges reports whether the members can check a search of the map at path against its changed entries.
func (tx *Tx) checksChanges(path tree.Path) bool {
	entries, _ := tx.base.Get(path)
	return tx.state().Level >= protocol.SearchLevel && entries.Kind() == tree.Object && !slices.ContainsFunc(tx.moving, path.HasPrefix)
}

// readSearched adds a search of the map at path in the view to the read set. It adds nothing and reports false if the
// conditions would be too large, or the written entries cannot be listed. It requires checksChanges.
func (tx *Tx) readSearched(path tree.Path, searched tree.Searched) bool {
	if tx.followsPending() { // a pending write may have hidden a match, and then fail
		tx.needsCommitted = true
		return true
	}
	written := tx.writtenEntries(path)
	listed := written.Follow(path, tx.changes)
	if !listed {
		return false
	}
	// The members check the state before the transaction's writes.
	entries, _ := tx.base.Get(path)
	var stored []string
	for _, key := range searched.Found {
		_, exists := entries.Child(key)
		if exists {
			stored = append(stored, key)
		} else if !written.Has(key) { // the key may be provisional, and the real one sorts elsewhere
			searched.Low, searched.High = nil, nil
		}
	}
	searched.Found = stored
	if !tx.rememberSearched(path, &searched) {
		return false
	}
	// A write can merge into an entry, so the filter cannot tell from the stored entry whether the result matches.
	for _, key := range written.Take() {
		tx.readBase(path.Child(key), protocol.CondUnmodified)
	}
	return true
}

// writtenEntries returns the record of the transaction's writes to the map at path.
func (tx *Tx) writtenEntries(path tree.Path) *readset.Entries {
	if tx.entries == nil {
		tx.entries = map[string]*readset.Entries{}
	}
	name := path.String()
	if tx.entries[name] == nil {
		tx.entries[name] = new(readset.Entries)
	}
	return tx.entries[name]
}

// readsWhole reports whether the read set already has everything on which a search of the map at path in view can depend.
func (tx *Tx) readsWhole(path tree.Path, view *tree.Tree) bool {
	entries, _ := view.Get(path)
	_, whole := tx.reads[readKey{protocol.CondUnmodified, path.String()}]
	return whole && !entries.HasLinks() && !slices.ContainsFunc(tx.moving, path.HasPrefix)
}

// readSpelling adds to the read set that no entry comes to store a field of query's filter or order under a key in another
// case, which the members would read as missing when they repeat query. It reports false if the read set has no room for that.
func (tx *Tx) readSpelling(query tree.Query) bool {
	if !tx.checksChanges(query.Path()) {
		return true
	}
	fields, err := tree.Internals.SearchedFields(query)
	return err == nil && tx.rememberSearched(query.Path(), &fields)
}

// readQuerySpelling adds to the read set what a typed query reads beyond its untyped form, which the members repeat.
func (tx *Tx) readQuerySpelling(query tree.Query) {
	if !tree.Internals.ReadsAnyCase(query) {
		return
	}
	entries, _ := tx.base.Get(query.Path())
	// The transaction's own writes can move a page on to further entries.
	respelled := tree.Internals.Respelled(query, tx.base) || len(tx.changes) > 0 && tree.Internals.Respelled(query, tx.draft.Tree())
	recorded := entries.Kind() == tree.Object && !respelled && tx.readSpelling(query)
	if recorded {
		return
	}
	for _, path := range readset.Fewest(slices.Clone(tree.Internals.QueryReads(query, tx.base, protocol.MaxQueryWork))) {
		tx.readBase(path, protocol.CondUnmodified)
	}
}

// rememberSearched adds the condition for searched to the read set, and reports false if it has no room there.
func (tx *Tx) rememberSearched(path tree.Path, searched *tree.Searched) bool {
	keys := slices.Clip(searched.Found)
	for _, bound := range [...]*string{searched.Low, searched.High} {
		if bound != nil {
			keys = append(keys, *bound)
		}
	}
	listed, filter := tree.Internals.AppendPath(nil, keys), searched.Filter.At(path).String()
	key := readKey{protocol.CondSearched, fmt.Sprintf("%s %t %t %s", filter, searched.Low != nil, searched.High != nil, listed)}
	_, known := tx.reads[key]
	if known {
		return true
	}
	c := protocol.Condition{Kind: protocol.CondSearched, Path: slices.Clone(path), Revision: tx.committed, Searched: searched}
	size := searchBytes{tx.searchBytes.keys + len(listed), tx.searchBytes.filters + len(filter)}
	if !size.fits(cmp.Or(tx.state().Chosen().CommandBytes, protocol.MaxCommandBytes)) || c.Validate() != nil {
		return false
	}
	tx.searchBytes = size
	tx.remember(key, c)
	return true
}

// fitSearches makes the read set depend on the whole of each searched map, if it has more conditions than a command may.
func (tx *Tx) fitSearches() {
	if tx.searchBytes == (searchBytes{}) || len(tx.order) <= protocol.MaxOperations {
		return
	}
	var maps []tree.Path
	for _, c := range tx.conditions() {
		if c.Kind == protocol.CondSearched {
			maps = append(maps, c.Path)
		}
	}
	maps = readset.Fewest(maps)
	tx.order = slices.DeleteFunc(tx.order, func(key readKey) bool {
		ofSubtree := key.kind == protocol.CondSearched || key.kind == protocol.CondUnmodified || key.kind == protocol.CondMissing
		implied := ofSubtree && slices.ContainsFunc(maps, tx.reads[key].Path.HasPrefix)
		if implied {
			delete(tx.reads, key)
		}
		return implied
	})
	for _, path := range maps {
		tx.readBase(path, protocol.CondUnmodified)
	}
}
