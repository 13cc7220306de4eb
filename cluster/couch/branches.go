package couch

import (
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// A deletion loses to a concurrent edit, and the document continues on the edit's branch. The deletion then closes the
// old branch. The cluster must remember it, because an offline device may still hold a live revision of that branch.
// That device would keep the old content, and its push would look like another concurrent edit.
//
// A tombstone has room for one history, and is lost when a service overwrites the database. The closed branches are
// therefore stored with the copies (see known.go), in one string for each document: the histories, newest first, separated by spaces.
// They can far outgrow the database, so a client can close a branch only while they fit in the database's quota.

const (
	// closedKey is the child of a database's copies that holds the closed branches, by ID.
	closedKey = "_closed"
	// maxBranches limits the closed branches of a document. A device that holds an earlier one has missed
	// more than maxRevisions revisions, so the limit adds no case in which a device is not recognized.
	maxBranches = maxRevisions
)

// branches holds the histories of deletions, newest first. None of them descends from another.
type branches []history

// closedAt returns the path of a document's closed branches.
func (d database) closedAt(id string) tree.Path { return d.known().Child(closedKey, id) }

// storedBranches returns the closed branches that are stored for a document.
func (d database) storedBranches(t *tree.Tree, id string) (stored branches) {
	for text := range strings.FieldsSeq(d.beside(t, d.closedAt(id)).Value().Str()) {
		h, err := parseHistory(text)
		if err == nil {
			stored = append(stored, h)
		}
	}
	return stored
}

// storeBranches returns the operations that store the closed branches of a document.
func (d database) storeBranches(id string, b branches) []cluster.Op {
	// Set alone would not renew an equal item that beside ignores.
	operations := []cluster.Op{cluster.Delete(d.closedAt(id))}
	if len(b) == 0 {
		return operations
	}
	texts := make([]string, len(b))
	for i, h := range b {
		texts[i] = h.String()
	}
	return append(operations, cluster.Set(d.closedAt(id), strings.Join(texts, " ")))
}

// has reports whether h's newest revision is on one of the branches.
func (b branches) has(h history) bool {
	return slices.ContainsFunc(b, func(branch history) bool { return branch.has(h) })
}

// equal reports whether b and other end in the same revisions.
func (b branches) equal(other branches) bool {
	return slices.EqualFunc(b, other, func(x, y history) bool { return x.revision() == y.revision() })
}

// with returns b and a deletion, which may be empty.
func (b branches) with(deletion history) branches {
	if len(deletion.ids) == 0 || b.has(deletion) {
		return b
	}
	return append(branches{deletion}, b.apartFrom(deletion)...)
}

// apartFrom returns the branches from which h does not descend.
func (b branches) apartFrom(h history) branches { return slices.DeleteFunc(slices.Clone(b), h.has) }

// closedAfter returns the closed branches of a document whose history becomes h.
func (d document) closedAfter(h history) branches {
	closed := d.closed.apartFrom(h)
	if d.deleted() && !h.has(d.history) {
		closed = closed.with(d.history)
	}
	return closed[:min(len(closed), maxBranches)]
}
