package couch

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// Keys of documents and databases in the tree. The reserved keys of a database begin with an underscore,
// which no document ID does.
const (
	// revMember holds a document's history.
	revMember = "_rev"
	// valueMember is where GState's adapter stores an item's value. An object with this key is a document
	// even without revMember.
	valueMember = "v"
	// containerMark keeps an emptied container from being read as the content of a document; see
	// isDocument. It contains a dot, so no ID can name it.
	containerMark = "_.container"
	// tombstones holds the history of each document's latest deletion, by ID. It stays if the document continues on another branch.
	tombstones = "_deleted"
	// keptFields is the child of tombstones that holds, by ID, the fields that a client left in a deletion
	// for replication filters, and the deletion's revision.
	keptFields = "_fields"
	// locals is a sibling of the databases. It holds their local (unreplicated) documents, by database
	// name.
	locals = owned.LocalsKey
)

// database is a subtree that is served as a CouchDB database.
type database struct {
	// reserve waits for the memory to build one document or index.
	reserve func(bytes int64)
	// access authorizes the request's writes to documents.
	access *writeAccess
	// verified is shared by all requests.
	verified *verifiedSet
	name     string
	path     tree.Path
	// atLimit makes deletions write only the tombstone. They keep no fields, and update neither the copy of the history nor the closed branches.
	atLimit bool
	// allOrNothing makes a batch of updates fail as a whole at a quota, instead of being tried in parts.
	allOrNothing bool
}

// at returns the path of a document. A document's ID is its dotted path relative to the database.
func (d database) at(id string) tree.Path {
	path := append(make(tree.Path, 0, len(d.path)+1+strings.Count(id, ".")), d.path...)
	return slices.AppendSeq(path, strings.SplitSeq(id, "."))
}

// tombstone returns the path that holds a deleted document's history.
func (d database) tombstone(id string) tree.Path { return d.path.Child(tombstones, id) }

// kept returns the path that holds the fields of a deleted document.
func (d database) kept(id string) tree.Path { return d.path.Child(tombstones, keptFields, id) }

// locals returns the parent of the database's local documents.
func (d database) locals() tree.Path { return d.path[:len(d.path)-1].Child(locals, d.name) }

// local returns the path of a local document, which is not replicated.
func (d database) local(id string) tree.Path { return d.locals().Child(id) }

// last returns the position after the database's latest change.
func (d database) last(t *tree.Tree) position {
	root, _ := t.Get(d.path)
	return position{root.Newest(), afterAllIDs}
}

// isSame reports whether the database has been neither removed nor replaced with another kind of item between two trees.
func (d database) isSame(before, after *tree.Tree) bool {
	was, _ := before.Get(d.path)
	is, _ := after.Get(d.path)
	return was.Created() == is.Created() && was.Kind() == is.Kind()
}

func (d database) checkID(id string) error {
	switch {
	case id == "":
		return badRequest("Document id must not be empty")
	case strings.HasPrefix(id, "_design/"):
		return forbidden("Design documents are not supported.")
	case strings.HasPrefix(id, "_"):
		return badRequest("Only reserved document ids may start with underscore.")
	case d.tombstone(id).Validate() != nil:
		return badRequest("Document id: %v", d.tombstone(id).Validate())
	case !strings.Contains(id, "."): // the tombstone's path has the same keys as the document's
		return nil
	}
	if err := d.at(id).Validate(); err != nil {
		return badRequest("Document id: %v", err)
	}
	return nil
}

// document is the state of one document ID at one tree revision.
type document struct {
	id string
	// history is empty if the document never existed.
	history history
	// closed has the deletions on other branches than history; see branches.go. Replicators copy them, so that devices
	// that still have such a branch do not keep it.
	closed branches
	// buried is the history in the tombstone, or empty.
	buried history
	// item is the document's item. It does not exist if the document is deleted.
	item tree.Item
	// kept is the item in keptFields, if it belongs to the tombstone's revision. An older release does not update it.
	kept tree.Item
	// copy is the copy of the history that outlives the item; see known.go.
	copy historyCopy
	// stored is the history in the item; see storedHistory.
	stored history
	// recorded reports whether history is stored in the item or its tombstone. It is false after a change that bypassed this
	// package, in which case history is derived.
	recorded bool
	// changed is the tree revision of the document's latest change.
	changed uint64
}

// deleted reports whether the document once existed and has been deleted.
func (d document) deleted() bool { return !d.item.Exists() && len(d.history.ids) > 0 }

// lookup returns the item and the tombstone of a document. Either may not exist.
func (d database) lookup(t *tree.Tree, id string) (item, tombstone tree.Item) {
	if d.checkID(id) != nil {
		return item, tombstone
	}
	item, _ = t.Get(d.path)
	buried, _ := item.Child(tombstones)
	tombstone, _ = buried.Child(id)
	for key, rest, more := "", id, true; more; {
		key, rest, more = strings.Cut(rest, ".")
		// A path inside another document is not a document.
		if item, _ = item.Child(key); isDocument(item) == more {
			return tree.Item{}, tombstone
		}
	}
	return item, tombstone
}

// isContent reports whether the path of id holds a part of another document.
func (d database) isContent(t *tree.Tree, id string) bool {
	_, exists := t.Get(d.at(id))
	return exists && slices.ContainsFunc(parentsOf(id), func(parent string) bool {
		item, _ := t.Get(d.at(parent))
		return isDocument(item)
	})
}

// get returns the document with the given ID. The result has no item and no history if the document never
// existed.
func (d database) get(t *tree.Tree, id string) document {
	item, tombstone := d.lookup(t, id)
	was, _ := parseHistory(tombstone.Value().Str())
	found := document{id: id, item: item, history: was, buried: was, copy: d.copyOf(t, id, tombstone), changed: item.Newest()}
	if tombstone.Exists() {
		kept, _ := t.Get(d.kept(id))
		if rev, _ := kept.Child(revMember); rev.Value().Str() == was.revision() {
			found.kept = kept
		}
	}
	if !item.Exists() {
		found.recorded, found.changed = tombstone.Exists(), tombstone.Newest()
		// The tombstone that a feed is yet to write must already keep a device from pushing the document back.
		if len(found.copy.history.ids) > 0 {
			found.history, found.recorded = found.copy.deletion(), false
		}
		found.closed = found.copy.closed.with(was).apartFrom(found.history)
		return found
	}
	found.stored = storedHistory(item, was, found.copy)
	edited := true // the content is not that of found.history
	switch {
	case len(found.stored.ids) > 0:
		rev, _ := item.Child(revMember)
		edited = rev.Modified() != item.Newest() || d.contradictsHistory(found)
		found.history, found.recorded = found.stored, !edited
	case found.copy.isReplicable(): // the whole document has been overwritten or reverted
		found.history, edited = found.copy.history, found.copy.sum != d.sumOf(found)
	}
	found.closed = found.copy.closed.with(was).apartFrom(found.history)
	if edited {
		d.reserve(found.memory())
		found.history = found.history.next(found.content(), false)
	}
	return found
}

// storedHistory returns the history in a document's item. It is empty if there is none, or if it would not replace
// what devices hold, as after a revert: it has been deleted, or does not descend from the copy.
func storedHistory(item tree.Item, buried history, c historyCopy) history {
	rev, _ := item.Child(revMember)
	stored, err := parseHistory(rev.Value().Str())
	if err != nil || buried.has(stored) || c.closed.has(stored) || c.isReplicable() && stored.lacks(c.history) {
		return history{}
	}
	return stored
}

// leaves returns the revisions of the document that have no descendant, the current one first.
func (d document) leaves() []document {
	if len(d.history.ids) == 0 {
		return nil
	}
	leaves := []document{d}
	for _, h := range d.closed {
		leaves = append(leaves, document{id: d.id, history: h, buried: d.buried, kept: d.kept})
	}
	return leaves
}

// knows reports whether h's newest revision is on any branch of the document.
func (d document) knows(h history) bool { return d.history.has(h) || d.closed.has(h) }

// source returns the item that has the document's fields. A deletion has some only while it is in the tombstone.
func (d document) source() tree.Item {
	if d.item.Exists() || !d.buried.has(d.history) {
		return d.item
	}
	return d.kept
}

// isDocument reports whether item is a document, as opposed to a leaf or a container of documents.
//
// An ID such as john.v.doe also gives the container john a valueMember. That key therefore makes a
// document only of an object below which no client has stored one.
func isDocument(item tree.Item) bool {
	if item.Kind() != tree.Object {
		return false
	}
	if rev, ok := item.Child(revMember); ok && rev.IsLeaf() {
		return true
	}
	value, ok := item.Child(valueMember)
	// value is searched first, because it may have very many siblings.
	return ok && !isDocument(value) && !holdsStored(value) && !holdsStored(item)
}

// holdsStored reports whether item or a descendant has a stored history or a containerMark.
func holdsStored(item tree.Item) bool {
	if item.Kind() != tree.Object {
		return false
	}
	if rev, ok := item.Child(revMember); ok && rev.IsLeaf() {
		// A stored document has no _id. An object with one is a copy within a service's data.
		_, copied := item.Child("_id")
		_, err := parseHistory(rev.Value().Str())
		return err == nil && !copied
	}
	for key, child := range item.Children() {
		if key == containerMark || holdsStored(child) {
			return true
		}
	}
	return false
}

// isVacant reports whether item holds only the empty containers that deleted documents leave.
func isVacant(item tree.Item) bool {
	for key, child := range item.Children() {
		if key != containerMark && (child.Kind() != tree.Object || !isVacant(child)) {
			return false
		}
	}
	return !item.IsLeaf()
}

// fields yields the document's fields, except those that CouchDB reserves.
func (d document) fields() iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		for key, member := range d.source().Children() {
			if !strings.HasPrefix(key, "_") && !yield(key, member) {
				return
			}
		}
	}
}

// content returns the document's unreserved fields as an object.
func (d document) content() tree.Value {
	members := make(map[string]tree.Value)
	for key, member := range d.fields() {
		members[key] = member.Value()
	}
	return tree.ObjectValue(members)
}

// memory returns what it takes to build the document's content and its JSON. The text is copied as it
// grows and again into its row.
func (d document) memory() int64 {
	item := d.source()
	return tree.Internals.UnpackedMemory(item) + 4*int64(item.Bytes())
}

// body returns the document's JSON. It includes _revisions if revisions is set.
func (d document) body(db database, revisions bool) (json.RawMessage, error) {
	db.reserve(d.memory())
	head := reservedFields{ID: d.id, Rev: d.history.revision(), Deleted: d.deleted()}
	if revisions {
		head.Revisions = &revisionList{d.history.generation, d.history.ids}
	}
	text, err := marshal(head)
	text = text[:max(len(text)-len("}\n"), 0)]
	out := bytes.NewBuffer(text)
	for key, member := range d.fields() {
		value := member.Value()
		if contains(value, isLink) {
			value = db.exportLinks(value)
		}
		out.WriteByte(',')
		_, _ = tree.StringValue(key).WriteTo(out) // only a number can fail
		out.WriteByte(':')
		_, failed := value.WriteTo(out)
		if failed != nil {
			return nil, failed
		}
	}
	out.WriteByte('}')
	return out.Bytes(), err
}

// touched returns the IDs of the documents that may differ between two trees. Its cost is proportional to
// the difference.
func (d database) touched(before, after *tree.Tree) map[string]bool {
	ids := make(map[string]bool)
	var done tree.Path // the differences below done are already in ids
	for difference := range tree.DiffAt(before, after, d.path) {
		keys := difference.Path[len(d.path):]
		if len(keys) == 2 && keys[0] == tombstones {
			ids[keys[1]] = true
		}
		if len(keys) == 0 || strings.HasPrefix(keys[0], "_") || done != nil && keys.HasPrefix(done) {
			continue
		}
		was, _ := before.Get(d.path)
		is, _ := after.Get(d.path)
		for n, key := range keys {
			was, _ = was.Child(key)
			is, _ = is.Child(key)
			if isDocument(was) || isDocument(is) {
				// One of the two may be a container, whose documents have appeared or disappeared.
				done = keys[:n+1]
				collectIDs(was, strings.Join(done, "."), ids)
				collectIDs(is, strings.Join(done, "."), ids)
				break
			}
		}
	}
	return ids
}

// collectIDs adds the IDs of the documents at or below item, whose dotted path is id, to ids. It does not
// validate them.
func collectIDs(item tree.Item, id string, ids map[string]bool) {
	if isDocument(item) {
		ids[id] = true
		return
	}
	for key, child := range item.Children() {
		if !child.IsLeaf() {
			collectIDs(child, id+"."+key, ids)
		}
	}
}
