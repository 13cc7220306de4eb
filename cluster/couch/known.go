package couch

import (
	"context"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A document's history is stored in the document, so a write that bypasses this package can remove both. A device
// accepts a deletion only if it descends from the device's revision, and may ask for it months later. A database
// that is replicated or followed therefore has a copy of each history, which outlives the document. The next feed turns a copy
// without a document into a tombstone. That is a new change, so it reaches every client, however late it is written.
//
// The copies are stored beside the database, so that they neither advance its sequence nor appear in a service's data.

const (
	// knownKey is the child of locals that holds the copies, by database name and ID.
	knownKey = owned.KnownKey
	// derivedMark begins the copy of a history that is not stored in its document. No replicator has that history.
	derivedMark = "~"
	// settleTimeout bounds one write of a feed, which must stay available without a quorum.
	settleTimeout = 2 * time.Second
)

// known returns the parent of the copies of the database's histories.
func (d database) known() tree.Path { return d.path[:len(d.path)-1].Child(locals, knownKey, d.name) }

// copyAt returns the path of the copy of a document's history.
func (d database) copyAt(id string) tree.Path {
	return d.path[:len(d.path)-1].Child(locals, knownKey, d.name, id)
}

// beside returns the item at a path outside the database that belongs to it, unless that item is left from an earlier
// database of the same name. Such items are deleted with their database, but not if an import or an earlier release
// has written them.
func (d database) beside(t *tree.Tree, path tree.Path) tree.Item {
	root, _ := t.Get(d.path)
	item, _ := t.Get(path)
	if root.Kind() != tree.Object || item.Newest() < root.Created() {
		return tree.Item{}
	}
	return item
}

// historyCopy is the copy of one document's history.
type historyCopy struct {
	item tree.Item
	// history is empty if there is no copy, or if a tombstone has superseded it.
	history history
	derived bool
}

// copyOf returns the copy of a document's history. It stays beside a tombstone, because a service
// that overwrites the whole database removes the tombstones too.
func (d database) copyOf(t *tree.Tree, id string, tombstone tree.Item) historyCopy {
	c := historyCopy{item: d.beside(t, d.copyAt(id))}
	if !c.item.Exists() || tombstone.Newest() > c.item.Newest() {
		return c
	}
	text, derived := strings.CutPrefix(c.item.Value().Str(), derivedMark)
	copied, _ := parseHistory(text)
	buried, _ := parseHistory(tombstone.Value().Str())
	if !buried.has(copied) {
		c.history, c.derived = copied, derived
	}
	return c
}

// missingCopy returns the text to store as the copy of an existing document's history, or "" if the copy is up to date.
// A derived history is copied only once, so that a service's changes cause no further writes.
func (d document) missingCopy() string {
	rev, _ := d.item.Child(revMember)
	stored := rev.Value().Str()
	_, err := parseHistory(stored)
	switch {
	case err == nil && stored != d.copy.item.Value().Str():
		return stored
	case err != nil && len(d.copy.history.ids) == 0:
		return derivedMark + d.history.String()
	}
	return ""
}

// isUnsettled reports whether settle has something to write for a document. Unlike get, it does not hash the content.
func (d database) isUnsettled(t *tree.Tree, id string) bool {
	item, tombstone := d.lookup(t, id)
	copied := d.beside(t, d.copyAt(id))
	if !item.Exists() {
		return len(d.copyOf(t, id, tombstone).history.ids) > 0 && d.checkID(id) == nil && !d.isContent(t, id)
	}
	rev, _ := item.Child(revMember)
	if copied.Exists() && rev.Value().Equal(copied.Value()) {
		return false
	}
	return document{item: item, copy: d.copyOf(t, id, tombstone)}.missingCopy() != ""
}

// storeCopy returns the operations that store text as the copy of a document's history.
func (d database) storeCopy(t *tree.Tree, found document, text string) (operations []cluster.Op) {
	at := d.copyAt(found.id)
	_, exists := t.Get(at)
	// A copy that has been ignored may have the same text, and must get a new revision.
	if exists && len(found.copy.history.ids) == 0 {
		operations = append(operations, cluster.Delete(at))
	}
	return append(operations, cluster.Set(at, text))
}

// settle returns the update that copies a document's history or, if the document has been deleted outside this package,
// writes its tombstone. seen is the tree in which a feed has found the document or its copy.
func (d database) settle(seen *tree.Tree, id string) update {
	root, _ := seen.Get(d.path)
	return update{id: id, size: historyBytes, within: root.Created(), decide: func(found document) (nextState, error) {
		if found.item.Exists() {
			text := found.missingCopy()
			if text == "" {
				return nextState{}, nil
			}
			return nextState{effect: copied, copy: text}, nil
		}
		last := found.copy.history
		was := d.get(seen, id)
		if was.item.Exists() && found.changed <= seen.Revision() && (len(last.ids) == 0 || was.history.has(last)) {
			last = was.history
		}
		if len(last.ids) == 0 {
			return nextState{}, nil
		}
		return nextState{history: last.next(tree.Value{}, true), effect: deleted}, nil
	}}
}

// turns lets one feed of a database work at a time, so that the others find nothing left to do. Databases
// share a fixed number of semaphores.
type turns [64]chan struct{}

func newTurns() (t turns) {
	for i := range t {
		t[i] = make(chan struct{}, 1)
	}
	return t
}

// take waits for the database's turn, for at most settleTimeout. Unless it fails, the caller must call end.
func (t *turns) take(ctx context.Context, d database) (end func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	turn := t[crc32.ChecksumIEEE([]byte(d.name))%uint32(len(t))]
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// settleAll settles the given documents of seen, and stops at the first error.
func (h *handler) settleAll(ctx context.Context, d database, seen *tree.Tree, ids []string) error {
	// These writes record what others have done, so they need no permission of the feed's caller.
	d.access, d.allOrNothing = new(writeAccess), true
	for chunk := range slices.Chunk(ids, maxRoundBytes/historyBytes) {
		updates := make([]update, len(chunk))
		for i, id := range chunk {
			updates[i] = d.settle(seen, id)
		}
		err := h.writeInTurn(ctx, d, updates)
		if err != nil {
			return err
		}
	}
	return nil
}

func (h *handler) writeInTurn(ctx context.Context, d database, updates []update) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	end, err := h.writeTurns.take(ctx, d)
	if err != nil {
		return err
	}
	defer end()
	for _, made := range h.write(ctx, d, updates) {
		if made.err != nil {
			return made.err
		}
	}
	return nil
}

// settledIndex returns an index of the database in t or a later tree, for a feed. It first writes the tombstones that are
// missing, and then copies the histories that the feed may report. What fails is left to the next feed.
func (h *handler) settledIndex(c *call, t *tree.Tree) (index, error) {
	x := h.indexes.get(c.db, t, c.memory.Account())
	if x.unsettled.len() == 0 {
		return x, nil
	}
	err := c.permit.Confirm() // a refused request must change nothing
	if err != nil {
		return x, err
	}
	// Feeds that arrive together would otherwise each visit every document, one after the other.
	end, err := h.backlogTurns.take(c.ctx, c.db)
	if err != nil {
		return h.latestIndex(c, x), nil
	}
	defer end()
	x = h.latestIndex(c, x)
	gone := x.unsettledIDs(false)
	if len(gone) > 0 {
		_ = h.settleAll(c.ctx, c.db, x.tree, gone)
		x = h.latestIndex(c, x)
	}
	_ = h.settleAll(c.ctx, c.db, x.tree, x.unsettledIDs(true))
	return x, nil
}

// latestIndex returns the index of the node's current tree, or x if the node does not provide one.
func (h *handler) latestIndex(c *call, x index) index {
	now, err := h.node.ReadAt(c.ctx, x.tree.Revision())
	if err != nil {
		return x
	}
	return h.indexes.get(c.db, now, c.memory.Account())
}
