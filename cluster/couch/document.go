package couch

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"strings"

	"example.com/gstate/tree"
)

// Members of documents and databases in the tree. Those of databases begin with what
// no id of a document begins with.
const (
	// revMember has the history of a document.
	revMember = "_rev"
	// valueMember is where GState's adapter has the value of an item. It makes an
	// object a document that has none of the other.
	valueMember = "v"
	// tombstones has the histories of deleted documents, by their ids.
	tombstones = "_deleted"
	// locals stands beside the databases. It has, by their names, the documents that are
	// not replicated.
	locals = "_local"
)

// database is the part of the tree that clients take for a database.
type database struct {
	name string
	path tree.Path
}

// at returns the path of a document. Its id is that path, from the database on, with
// dots between the keys.
func (d database) at(id string) tree.Path { return d.path.Child(strings.Split(id, ".")...) }

// tombstone returns where the history of a document stands that was deleted.
func (d database) tombstone(id string) tree.Path { return d.path.Child(tombstones, id) }

// locals returns the parent of the database's local documents.
func (d database) locals() tree.Path { return d.path[:len(d.path)-1].Child(locals, d.name) }

// local returns the path of a local document, which is not replicated.
func (d database) local(id string) tree.Path { return d.locals().Child(id) }

// last returns the position after all changes.
func (d database) last(t *tree.Tree) position {
	root, _ := t.Get(d.path)
	return position{root.Newest(), endOf}
}

// checkID refuses what no document can be called.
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

// document is what a database has under an id, at one moment.
type document struct {
	id string
	// history is empty if there never was such a document.
	history history
	// item is the document itself. It does not exist if it is deleted.
	item tree.Item
	// recorded says that the tree has the history as it is. It has not where the
	// last change was made by somebody who knows nothing of CouchDB.
	recorded bool
	// changed is the revision of the tree that has changed the document last.
	changed uint64
}

// deleted reports whether there was a document.
func (d document) deleted() bool { return !d.item.Exists() && len(d.history.ids) > 0 }

// get returns the document with an id. It is without an item and a history if there
// is and was none, as where another document stands above.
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

// live returns a document that is there. was is the history of one that was deleted
// under this id before.
func live(id string, item tree.Item, was history) document {
	found := document{id: id, item: item, history: was, changed: item.Newest()}
	rev, _ := item.Child(revMember)
	if told, err := parseHistory(rev.Value().Str()); err == nil {
		found.history, found.recorded = told, rev.Modified() == item.Newest()
	}
	if !found.recorded {
		found.history = found.history.next(found.content(), false)
	}
	return found
}

// isDocument reports whether an object is a document, and not one that has some
// beneath it.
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

// own yields the members that the document has beside those that are CouchDB's.
func (d document) own() iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		for key, member := range d.item.Children() {
			if !strings.HasPrefix(key, "_") && !yield(key, member) {
				return
			}
		}
	}
}

// content returns them as one value.
func (d document) content() tree.Value {
	members := make(map[string]tree.Value)
	for key, member := range d.own() {
		members[key] = member.Value()
	}
	return tree.ObjectValue(members)
}

// body returns the document as clients get it, with the revisions that led to it if
// they are wanted.
func (d document) body(db database, revisions bool) (json.RawMessage, error) {
	head := special{ID: d.id, Rev: d.history.revision(), Deleted: d.deleted()}
	if revisions {
		head.Revisions = &revisionList{d.history.generation, d.history.ids}
	}
	text, err := marshal(head)
	text = text[:max(len(text)-len("}\n"), 0)]
	for key, member := range d.own() {
		name, unfit := marshal(key)
		value, failed := db.outward(member.Value()).MarshalJSON()
		if err = errors.Join(err, unfit, failed); err != nil {
			return nil, err
		}
		text = append(append(append(append(text, ','), bytes.TrimSpace(name)...), ':'), value...)
	}
	return append(text, '}'), err
}

// all yields each document that was changed after a revision of the tree, and those
// that were deleted since, in no order.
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

// items yields the documents that are there and were changed after a revision.
func (d database) items(t *tree.Tree, since uint64) iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		if root, _ := t.Get(d.path); root.Newest() > since {
			beneath(root, "", since, yield)
		}
	}
}

// beneath yields the documents beneath an item, whose ids begin with prefix.
func beneath(item tree.Item, prefix string, since uint64, yield func(string, tree.Item) bool) bool {
	for key, child := range item.Children() {
		if child.Newest() <= since || child.IsLeaf() || strings.Contains(key, ".") || prefix == "" && strings.HasPrefix(key, "_") {
			continue
		}
		going := false
		if isDocument(child) {
			going = yield(prefix+key, child)
		} else {
			going = beneath(child, prefix+key+".", since, yield)
		}
		if !going {
			return false
		}
	}
	return true
}

// idAt returns the id of the document that an item belongs to, or of the deleted one
// whose history it is.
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
