package couch

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strconv"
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
// A copy also records what devices may hold, deletions included. A restore, revert, import or move can bring back an earlier
// history, which devices would ignore. The document then continues the copy's. verify.go explains the copy's checksum.
//
// The copies are stored beside the database, so that they neither advance its sequence nor appear in a service's data.
// A copy is an object with one child. cluster.Create generates the child's key, which begins with the revision of that write.
// The key thus shows whether the copy or the document's history has been written again since, and only then must a read hash the content.
// The child is a string in one of these forms, where HISTORY is the result of history.String:
//
//	HISTORY SUM       a revision, and the contentSum of its content
//	HISTORY deleted   a deletion
//	HISTORY           a revision whose content a service had changed before it was copied
//	~HISTORY          a derived history

const (
	// knownKey is the child of locals that holds the copies, by database name and ID.
	knownKey = owned.KnownKey
	// derivedMark begins the copy of a history that is not stored in its document. No replicator has that history.
	derivedMark = "~"
	// deletionSum takes the place of the checksum in the copy of a deletion.
	deletionSum = "deleted"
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
	// text is the copy as it is stored, even if a tombstone has superseded it.
	text string
	// closed has the document's stored branches.
	closed branches
	// history is empty if there is no copy, or if a tombstone has superseded it.
	history history
	derived bool
	// sum is the contentSum of the history's newest revision, deletionSum, or empty.
	sum string
	// written is the tree revision at which this package wrote the copy. It is 0 if a restore or the like may have written it.
	written uint64
}

// covers reports whether the copy was written with or after the revMember of a document's item.
func (c historyCopy) covers(item tree.Item) bool {
	rev, _ := item.Child(revMember)
	return rev.Modified() <= c.written
}

// isReplicable reports whether the copy has a history that replicators may have.
func (c historyCopy) isReplicable() bool { return len(c.history.ids) > 0 && !c.derived }

// has reports whether the copy is replicable and has h's newest revision.
func (c historyCopy) has(h history) bool { return !c.derived && c.history.has(h) }

// deletion returns the history for the tombstone of a document that is gone. A deletion that has only lost its tombstone
// keeps its revision. Otherwise each overwrite of the database would add one, until the history lacked what offline devices hold.
func (c historyCopy) deletion() history {
	if c.sum == deletionSum {
		return c.history
	}
	return c.history.next(tree.Value{}, true)
}

// contentSum returns the checksum of the unreserved fields of an object. Copies store it, so it must never change.
func contentSum(object tree.Value) string {
	text := make([]byte, 0, usualDocumentBytes)
	for key, member := range object.Members() {
		if !strings.HasPrefix(key, "_") {
			text = tree.Internals.AppendValue(tree.Internals.AppendValue(text, tree.StringValue(key)), member)
		}
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// sumOf returns the contentSum of an existing document.
func (d database) sumOf(found document) string {
	d.reserve(found.memory())
	return contentSum(found.item.Value())
}

// copyText returns the copy of a history whose content has the given checksum.
func copyText(h history, sum string) string { return h.String() + " " + sum }

// copyOf returns the copy of a document's history. It stays beside a tombstone, because a service
// that overwrites the whole database removes the tombstones too.
func (d database) copyOf(t *tree.Tree, id string, tombstone tree.Item) historyCopy {
	c := historyCopy{item: d.beside(t, d.copyAt(id))}
	if !c.item.Exists() || id == closedKey {
		return historyCopy{}
	}
	text, written := d.readCopy(t, c.item)
	c.text, c.closed = text, d.storedBranches(t, id)
	text, derived := strings.CutPrefix(text, derivedMark)
	text, sum, _ := strings.Cut(text, " ")
	copied, _ := parseHistory(text)
	buried, _ := parseHistory(tombstone.Value().Str())
	// A tombstone supersedes the copy of its ancestor. A derived copy does not follow a service's changes, so any later
	// tombstone supersedes it, unless that is an ancestor which a revert has brought back.
	if !buried.has(copied) && (!derived || tombstone.Newest() <= c.item.Newest() || copied.has(buried)) {
		c.history, c.derived, c.sum, c.written = copied, derived, sum, written
	}
	return c
}

// readCopy returns the text of a copy's item, and its historyCopy.written.
func (d database) readCopy(t *tree.Tree, item tree.Item) (text string, written uint64) {
	root, _ := t.Get(d.path)
	for key, child := range item.Children() {
		digits, _, _ := strings.Cut(key, "-")
		text = child.Value().Str()
		written, _ = strconv.ParseUint(digits, 10, 64)
	}
	// An import that creates the database may by chance have the revision of another cluster's key.
	if written != item.Newest() || written == root.Created() {
		return text, 0
	}
	return text, written
}

// isOutdated reports whether the copy must be written for a document with the given item, storedHistory and tombstone.
// A derived history is copied only once, so that a service's changes cause no further writes.
func (c historyCopy) isOutdated(item tree.Item, stored, buried history) bool {
	if len(stored.ids) == 0 {
		return len(c.history.ids) == 0
	}
	lacksBranch := len(buried.ids) > 0 && !stored.has(buried) && !c.closed.has(buried)
	return !c.has(stored) || !c.covers(item) || lacksBranch
}

// needsCopy reports whether the copy lacks the history in the document's item or tombstone.
func (d document) needsCopy() bool {
	if d.item.Exists() {
		return d.copy.isOutdated(d.item, d.stored, d.buried)
	}
	return d.recorded && d.deleted() && d.copy.text != copyText(d.history, deletionSum)
}

// newCopy returns the text to store as the copy of a document's history.
func (d database) newCopy(found document) string {
	switch {
	case found.deleted():
		return copyText(found.history, deletionSum)
	case len(found.stored.ids) == 0:
		return derivedMark + found.history.String()
	case !found.recorded:
		return found.stored.String()
	}
	return copyText(found.stored, d.sumOf(found))
}

// isUnsettled reports whether settle has something to write for a document. Unlike get, it does not hash the content.
func (d database) isUnsettled(t *tree.Tree, id string) bool {
	item, tombstone := d.lookup(t, id)
	if !item.Exists() {
		found := d.get(t, id)
		return found.needsCopy() || found.deleted() && !found.recorded && d.checkID(id) == nil && !d.isContent(t, id)
	}
	rev, _ := item.Child(revMember)
	text, written := d.readCopy(t, d.beside(t, d.copyAt(id)))
	text, _, _ = strings.Cut(text, " ")
	if text != "" && text == rev.Value().Str() && rev.Modified() <= written && !tombstone.Exists() {
		return false
	}
	buried, _ := parseHistory(tombstone.Value().Str())
	copied := d.copyOf(t, id, tombstone)
	return copied.isOutdated(item, storedHistory(item, buried, copied), buried)
}

// storeCopy returns the operations that store text as the copy of a document whose history becomes h, and its closed branches.
func (d database) storeCopy(found document, text string, h history) []cluster.Op {
	at, closed := d.copyAt(found.id), found.closedAfter(h)
	operations := []cluster.Op{cluster.Delete(at), cluster.Create(at, text)}
	if !closed.equal(found.copy.closed) {
		operations = append(operations, d.storeBranches(found.id, closed)...)
	}
	return operations
}

// settle returns the update that copies a document's history or, if the document has been deleted outside this package,
// writes its tombstone. seen is the tree in which a feed has found the document or its copy.
func (d database) settle(seen *tree.Tree, id string) update {
	root, _ := seen.Get(d.path)
	return update{id: id, size: historyBytes, within: root.Created(), decide: func(found document) (nextState, error) {
		if !found.item.Exists() {
			last, was := found.copy.history, d.get(seen, id)
			if was.item.Exists() && found.changed <= seen.Revision() && (len(last.ids) == 0 || was.history.has(last)) {
				return nextState{history: was.history.next(tree.Value{}, true), effect: deleted}, nil
			}
			if len(last.ids) > 0 {
				return nextState{history: found.copy.deletion(), effect: deleted}, nil
			}
		}
		if found.needsCopy() {
			return nextState{effect: copied, copy: d.newCopy(found)}, nil
		}
		return nextState{}, nil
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
	gone, existing, buried := c.db.backlog(x)
	if len(gone) > 0 {
		_ = h.settleAll(c.ctx, c.db, x.tree, gone)
		x = h.latestIndex(c, x)
		_, existing, buried = c.db.backlog(x)
	}
	// At a limit, the existing documents get the room: without a copy, a service's deletion would be lost.
	err = h.settleAll(c.ctx, c.db, x.tree, existing)
	if err == nil {
		_ = h.settleAll(c.ctx, c.db, x.tree, buried)
	}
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
