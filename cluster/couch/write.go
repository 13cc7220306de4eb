package couch

import (
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// update is a change of a document that is yet to be decided.
type update struct {
	id string
	// size is about how many bytes it takes.
	size int
	// decide says what the document is to become, by what is there. It may be called
	// several times, as others come in between.
	decide func(found document) (next, error)
}

// next is what a document becomes.
type next struct {
	// history is empty if nothing is to be done.
	history history
	becomes kind
	content tree.Value // if it becomes another one
}

// kind is what becomes of the content of a document.
type kind uint8

const (
	another kind = iota
	same         // only the history changes
	deleted
)

// outcome is what has become of an update: the document's revision, or an error.
type outcome struct {
	id, revision string
	err          error
}

// write makes updates, each of them or not, and returns their outcomes in order.
func (h *handler) write(ctx context.Context, d database, updates []update) []outcome {
	outcomes := make([]outcome, 0, len(updates))
	for len(updates) > 0 {
		n := together(updates)
		outcomes = append(outcomes, h.writeRound(ctx, d, updates[:n])...)
		updates = updates[n:]
	}
	return outcomes
}

// One write of the cluster has 4,096 conditions at most, of which each key in the ids
// of documents costs one or two, and 4 MiB.
const (
	maxRoundKeys  = 1024
	maxRoundBytes = 2 << 20
)

// together returns how many of the updates can be made by one write: none of them may
// be about a document that another one is about, or that is beneath it.
func together(updates []update) int {
	ids, above := make(map[string]bool), make(map[string]bool)
	keys, size := 0, 0
	for n, u := range updates {
		parents := parentsOf(u.id)
		keys, size = keys+len(parents)+1, size+u.size
		meets := ids[u.id] || above[u.id]
		for _, parent := range parents {
			meets = meets || ids[parent]
			above[parent] = true
		}
		if n > 0 && (meets || keys > maxRoundKeys || size > maxRoundBytes) {
			return n
		}
		ids[u.id] = true
	}
	return len(updates)
}

// parentsOf returns the ids that those beneath which a document stands would have.
func parentsOf(id string) []string {
	var parents []string
	for i := range len(id) {
		if id[i] == '.' {
			parents = append(parents, id[:i])
		}
	}
	return parents
}

// writeRound makes updates as one write of the cluster. Whatever was decided on is a
// condition of it, so that it is refused where it is applied if this node did not know
// the present state; then, and before any document is refused, the updates are decided
// anew on a linearizable read.
func (h *handler) writeRound(ctx context.Context, d database, updates []update) []outcome {
	t, err := h.node.ReadAt(ctx, 0)
	for current := false; err == nil; current = true {
		transaction, outcomes := d.plan(t, updates)
		if current || !slices.ContainsFunc(outcomes, func(o outcome) bool { return o.err != nil }) {
			if len(transaction.Then) == 0 {
				return outcomes
			}
			if _, err = h.node.Decide(ctx, transaction); err == nil {
				return outcomes
			}
			if !isStale(err) {
				break
			}
		}
		t, err = h.node.Read(ctx)
	}
	if half := len(updates) / 2; half > 0 && isFull(err) {
		return append(h.writeRound(ctx, d, updates[:half]), h.writeRound(ctx, d, updates[half:])...)
	}
	outcomes := make([]outcome, len(updates))
	for i, u := range updates {
		outcomes[i] = outcome{id: u.id, err: err}
	}
	return outcomes
}

// isFull reports whether a write was refused for what it would have left: without some
// of its updates it may pass.
func isFull(err error) bool {
	return errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrTooLarge)
}

// isStale reports whether a write was refused since somebody else was faster.
func isStale(err error) bool {
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return false
	}
	return errors.Is(err, cluster.ErrConflict) || errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrNotFound)
}

// plan decides the updates on a tree, and returns the write that makes those which are
// not refused.
func (d database) plan(t *tree.Tree, updates []update) (all cluster.Transaction, outcomes []outcome) {
	for _, u := range updates {
		one, revision, err := d.planOne(t, u)
		all.If, all.Then = append(all.If, one.If...), append(all.Then, one.Then...)
		outcomes = append(outcomes, outcome{u.id, revision, err})
	}
	return all, outcomes
}

// planOne decides one update on a tree.
func (d database) planOne(t *tree.Tree, u update) (cluster.Transaction, string, error) {
	found := d.get(t, u.id)
	become, err := u.decide(found)
	if err != nil || len(become.history.ids) == 0 {
		return cluster.Transaction{}, found.history.revision(), err
	}
	at, tombstone := d.at(u.id), d.tombstone(u.id)
	if err := become.content.ValidateAt(at); err != nil {
		return cluster.Transaction{}, "", err
	}
	standing, stands := t.Get(at)
	if stands && !found.item.Exists() && (standing.IsLeaf() || standing.Len() > 0) {
		return cluster.Transaction{}, "", forbidden("Cannot write %q: its path holds other documents or a value that is not a document.", u.id)
	}
	made := cluster.Transaction{
		If:   []cluster.Condition{unchanged(t, at), unchanged(t, tombstone)},
		Then: d.operations(become, at, tombstone, stands),
	}
	for _, parent := range parentsOf(u.id) {
		above, exists := t.Get(d.at(parent))
		if exists && (above.IsLeaf() || isDocument(above)) {
			return cluster.Transaction{}, "", forbidden("Cannot write %q: it would be inside the document or value %q.", u.id, parent)
		}
		made.If = append(made.If, cluster.Missing(d.at(parent).Child(revMember)))
	}
	return made, become.history.revision(), nil
}

// unchanged is the condition that what stands at a path is as it is in a tree.
func unchanged(t *tree.Tree, path tree.Path) cluster.Condition {
	if _, exists := t.Get(path); !exists {
		return cluster.Missing(path)
	}
	return cluster.Unmodified(path, t.Revision())
}

// operations returns what makes a document what it is to become.
func (d database) operations(become next, at, tombstone tree.Path, stands bool) []cluster.Op {
	switch become.becomes {
	case deleted:
		return []cluster.Op{cluster.Delete(at), cluster.Set(tombstone, become.history.String())}
	case same:
		return []cluster.Op{cluster.Set(at.Child(revMember), become.history.String()), cluster.Delete(tombstone)}
	}
	members := map[string]tree.Value{revMember: tree.StringValue(become.history.String())}
	for key, member := range become.content.Members() {
		members[key] = member
	}
	put := cluster.Set(at, tree.ObjectValue(members))
	if stands {
		put = cluster.Replace(at, tree.ObjectValue(members))
	}
	return []cluster.Op{put, cluster.Delete(tombstone)}
}

// becomes is what a document becomes that a client sends.
func (s sent) becomes(h history) next {
	if s.deleted {
		return next{history: h, becomes: deleted}
	}
	return next{history: h, content: s.content}
}

// edit is the update of a client that knows the present revision.
func edit(doc sent) update {
	return update{doc.id, doc.size, func(found document) (next, error) {
		given, present := doc.revision.revision(), found.history.revision()
		switch {
		case !found.item.Exists() && doc.deleted && found.deleted():
			return next{}, errDeleted
		case !found.item.Exists() && doc.deleted:
			return next{}, errMissing
		case given != present && (found.item.Exists() || given != ""):
			return next{}, errConflict
		}
		return doc.becomes(found.history.next(doc.content, doc.deleted)), nil
	}}
}

// replicated is the update of a client that brings a revision which was made
// elsewhere.
//
// If that was made without knowledge of the present one, both cannot stay: a document
// has one revision here. What the cluster has decided stands, and gets a revision that
// wins on all devices; the other one stays as a conflict where it was made. Only a
// deletion gives way to a document.
func replicated(doc sent) update {
	return update{doc.id, doc.size, func(found document) (next, error) {
		theirs, ours := doc.revision, found.history
		switch {
		case len(theirs.ids) == 0:
			return next{}, badRequest("Document with new_edits=false has no _rev")
		case theirs.generation > maxGeneration:
			return next{}, badRequest("Revision %s exceeds the maximum generation, %d", theirs.revision(), maxGeneration)
		case ours.has(theirs):
			return next{}, nil
		case len(ours.ids) == 0 || theirs.has(ours) || found.deleted() && !doc.deleted:
			return doc.becomes(theirs.onto(ours)), nil
		case found.deleted() || doc.deleted || !theirs.beats(ours):
			return next{}, nil
		}
		return next{history: ours.extend(theirs.generation+1, theirs.revision()), becomes: same}, nil
	}}
}

// record is the update that writes down the history of a document which others have
// changed, before it leaves the cluster: what follows must be known to come after it.
func record(id string) update {
	return update{id, historyBytes, func(found document) (next, error) {
		if found.recorded || !found.item.Exists() {
			return next{}, nil
		}
		return next{history: found.history, becomes: same}, nil
	}}
}

// bury is the update that writes down that others have removed a document, after a
// revision of the tree.
func bury(gone document, since uint64) update {
	return update{gone.id, historyBytes, func(found document) (next, error) {
		if found.item.Exists() || found.changed > since {
			return next{}, nil
		}
		return next{history: gone.history.next(tree.Value{}, true), becomes: deleted}, nil
	}}
}
