package couch

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"strings"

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
	// tombstones holds the histories of deleted documents, by ID.
	tombstones = "_deleted"
	// locals is a sibling of the databases. It holds their local (unreplicated) documents, by database
	// name.
	locals = "_local"
)

// database is a subtree that is served as a CouchDB database.
type database struct {
	name string
	path tree.Path
}

// at returns the path of a document. A document's ID is its dotted path relative to the database.
func (d database) at(id string) tree.Path { return d.path.Child(strings.Split(id, ".")...) }

// tombstone returns the path that holds a deleted document's history.
func (d database) tombstone(id string) tree.Path { return d.path.Child(tombstones, id) }

// locals returns the parent of the database's local documents.
func (d database) locals() tree.Path { return d.path[:len(d.path)-1].Child(locals, d.name) }

// local returns the path of a local document, which is not replicated.
func (d database) local(id string) tree.Path { return d.locals().Child(id) }

// last returns the position after the database's latest change.
func (d database) last(t *tree.Tree) position {
	root, _ := t.Get(d.path)
	return position{root.Newest(), afterAllIDs}
}

// checkID returns an error if id is not a valid document ID.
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
	// item is the document's item. It does not exist if the document is deleted.
	item tree.Item
	// recorded reports whether history is stored in the tree. It is false if the last write bypassed this
	// package, in which case history is derived.
	recorded bool
	// changed is the tree revision of the document's latest change.
	changed uint64
}

// deleted reports whether the document once existed and has been deleted.
func (d document) deleted() bool { return !d.item.Exists() && len(d.history.ids) > 0 }

// get returns the document with the given ID. The result has no item and no history if the document never
// existed, or if its path is inside another document.
func (d database) get(t *tree.Tree, id string) document {
	if d.checkID(id) != nil {
		return document{id: id}
	}
	for _, parent := range parentsOf(id) {
		if above, _ := t.Get(d.at(parent)); isDocument(above) {
			return document{id: id}
		}
	}
	buried, wasDeleted := t.Get(d.tombstone(id))
	was, _ := parseHistory(buried.Value().Str())
	item, exists := t.Get(d.at(id))
	if exists && isDocument(item) {
		return live(id, item, was)
	}
	return document{id: id, history: was, recorded: wasDeleted, changed: buried.Newest()}
}

// live returns the document for an existing item. was is the history from its tombstone, if any.
func live(id string, item tree.Item, was history) document {
	found := document{id: id, item: item, history: was, changed: item.Newest()}
	rev, _ := item.Child(revMember)
	if parsed, err := parseHistory(rev.Value().Str()); err == nil {
		found.history, found.recorded = parsed, rev.Modified() == item.Newest()
	}
	if !found.recorded {
		found.history = found.history.next(found.content(), false)
	}
	return found
}

// isDocument reports whether item is a document, as opposed to a leaf or a container of documents.
func isDocument(item tree.Item) bool {
	if item.Kind() != tree.Object {
		return false
	}
	if rev, ok := item.Child(revMember); ok && rev.IsLeaf() {
		return true
	}
	value, ok := item.Child(valueMember)
	return ok && !isDocument(value)
}

// fields yields the document's fields, except those that CouchDB reserves.
func (d document) fields() iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		for key, member := range d.item.Children() {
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

// body returns the document's JSON. It includes _revisions if revisions is set.
func (d document) body(db database, revisions bool) (json.RawMessage, error) {
	head := reservedFields{ID: d.id, Rev: d.history.revision(), Deleted: d.deleted()}
	if revisions {
		head.Revisions = &revisionList{d.history.generation, d.history.ids}
	}
	text, err := marshal(head)
	text = text[:max(len(text)-len("}\n"), 0)]
	for key, member := range d.fields() {
		name, unfit := marshal(key)
		value, failed := db.exportLinks(member.Value()).MarshalJSON()
		if err = errors.Join(err, unfit, failed); err != nil {
			return nil, err
		}
		text = append(append(append(append(text, ','), bytes.TrimSpace(name)...), ':'), value...)
	}
	return append(text, '}'), err
}

// all yields, in no particular order, each document changed or deleted after tree revision since.
func (d database) all(t *tree.Tree, since uint64) iter.Seq[document] {
	return func(yield func(document) bool) {
		root, _ := t.Get(d.path)
		buried, _ := root.Child(tombstones)
		for id, item := range d.items(t, since) {
			tombstone, _ := buried.Child(id)
			was, _ := parseHistory(tombstone.Value().Str())
			if !yield(live(id, item, was)) {
				return
			}
		}
		if buried.Newest() <= since {
			return
		}
		for id, tombstone := range buried.Children() {
			if tombstone.Newest() <= since {
				continue
			}
			if found := d.get(t, id); found.deleted() && !yield(found) {
				return
			}
		}
	}
}

// items yields the existing documents that changed after tree revision since.
func (d database) items(t *tree.Tree, since uint64) iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		if root, _ := t.Get(d.path); root.Newest() > since {
			walkDocuments(root, "", since, yield)
		}
	}
}

// walkDocuments yields the documents below item that changed after since. Their IDs begin with prefix.
func walkDocuments(item tree.Item, prefix string, since uint64, yield func(string, tree.Item) bool) bool {
	for key, child := range item.Children() {
		if child.Newest() <= since || child.IsLeaf() || strings.Contains(key, ".") || prefix == "" && strings.HasPrefix(key, "_") {
			continue
		}
		going := false
		if isDocument(child) {
			going = yield(prefix+key, child)
		} else {
			going = walkDocuments(child, prefix+key+".", since, yield)
		}
		if !going {
			return false
		}
	}
	return true
}

// idAt returns the ID of the document that contains path, or whose tombstone is at path.
func (d database) idAt(t *tree.Tree, path tree.Path) (id string, ok bool) {
	keys := path[len(d.path):]
	if len(keys) == 2 && keys[0] == tombstones {
		return keys[1], true
	}
	for n := range keys {
		if strings.Contains(keys[n], ".") || strings.HasPrefix(keys[0], "_") {
			return "", false
		}
		if item, _ := t.Get(path[:len(d.path)+n+1]); isDocument(item) {
			return strings.Join(keys[:n+1], "."), true
		}
	}
	return "", false
}
