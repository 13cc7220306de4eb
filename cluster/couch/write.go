package couch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// update is a pending change to one document.
type update struct {
	id string
	// size is the approximate size of the write in bytes.
	size int
	// within, if not zero, is the creation revision of the only database to which the update applies. Otherwise
	// the update creates the database if necessary.
	within uint64
	// replicates reports that a replicator has or is about to get the document's history.
	replicates bool
	// decide computes the document's next state from its current one. It is called again after a conflict
	// with a concurrent write.
	decide func(found document) (nextState, error)
}

// nextState is the state that an update gives a document.
type nextState struct {
	// history is empty if the document needs no write, except with contentEdited and copied, which do not use it.
	history history
	effect  contentEffect
	content tree.Value // unused with contentUnchanged
	copy    string     // for copied: the text of the copy
}

type contentEffect uint8

const (
	contentReplaced  contentEffect = iota
	contentEdited                  // like contentReplaced, with a new revision whose ID depends on the content as it is stored
	contentUnchanged               // only the history changes
	deleted
	copied // only the copy of the history changes
)

// outcome is the result of an update: the document's revision, or an error.
type outcome struct {
	id, revision string
	err          error
}

// writeAccess confirms the caller's permissions before each attempt to write, until an attempt may have been
// applied. From then on the request is completed, because a refusal means that nothing was applied.
type writeAccess struct {
	// permit is nil for a write that is not the caller's.
	permit  *permit.Permit[web.Right]
	applied bool
}

// confirm confirms an attempt. waited reports that its plan has waited for a linearizable read.
func (a *writeAccess) confirm(waited bool) error {
	switch {
	case a.applied:
		return nil
	case waited:
		return a.permit.Confirm()
	}
	return a.permit.ConfirmIfOld()
}

// decide commits a transaction for the caller.
func (a *writeAccess) decide(ctx context.Context, node Backend, transaction cluster.Transaction) error {
	mayWrite := func(path tree.Path) bool { return a.permit != nil && a.permit.Allows(web.Write, path) }
	if !mayWrite(nil) {
		transaction = transaction.ProtectLeaves(mayWrite)
	}
	_, err := node.Decide(ctx, transaction)
	a.applied = a.applied || err == nil || errors.Is(err, cluster.ErrOutcomeUnknown)
	return err
}

// write applies updates, each of which succeeds or fails independently, and returns their outcomes in
// order.
func (h *handler) write(ctx context.Context, d database, updates []update) []outcome {
	outcomes := make([]outcome, 0, len(updates))
	for len(updates) > 0 {
		n := batchSize(updates)
		outcomes = append(outcomes, h.writeRound(ctx, d, updates[:n])...)
		updates = updates[n:]
	}
	return outcomes
}

// Limits of one batch of updates. A command may have at most 4 MiB and 4,096 conditions, and each key of
// a document ID needs one to three conditions.
const (
	maxRoundKeys  = 1024
	maxRoundBytes = 2 << 20
)

// batchSize returns how many of the leading updates fit in one transaction. No two of them may affect the
// same document, or documents of which one is below the other.
func batchSize(updates []update) int {
	ids, above := make(map[string]bool, min(len(updates), maxRoundKeys)), make(map[string]bool)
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

// parentsOf returns the IDs of id's ancestors: "a" and "a.b" for "a.b.c".
func parentsOf(id string) []string {
	var parents []string
	for i := range len(id) {
		if id[i] == '.' {
			parents = append(parents, id[:i])
		}
	}
	return parents
}

// writeRound commits updates in one optimistic transaction. It plans them against the local tree, and
// turns what it read into conditions, so the transaction fails if that tree was stale. After such a
// failure, and before rejecting any document, it plans again from a linearizable read.
func (h *handler) writeRound(ctx context.Context, d database, updates []update) []outcome {
	t, err := h.node.ReadAt(ctx, 0)
	for current := false; err == nil; current = true {
		made, outcomes := d.plan(t, updates)
		if current || !slices.ContainsFunc(outcomes, func(o outcome) bool { return o.err != nil }) {
			if refusal := d.access.confirm(current); refusal != nil {
				return failAll(updates, refusal)
			}
			if len(made.Then) == 0 {
				return outcomes
			}
			if !current && !d.access.applied {
				refusal := d.access.permit.CatchUp(ctx)
				if refusal != nil {
					return failAll(updates, refusal)
				}
			}
			err = h.commit(ctx, d, t, made)
			if err == nil {
				return outcomes
			}
			if !isStale(err) {
				break
			}
		}
		t, err = h.node.Read(ctx)
	}
	if d.allOrNothing && errors.Is(err, cluster.ErrQuota) {
		return failAll(updates, err)
	}
	// One document may be the cause, so the others get another try.
	if half := len(updates) / 2; half > 0 && (errors.Is(err, cluster.ErrQuota) || isPermanent(err)) {
		return append(h.writeRound(ctx, d, updates[:half]), h.writeRound(ctx, d, updates[half:])...)
	}
	// A database that is full must still accept deletions.
	if !d.atLimit && (errors.Is(err, cluster.ErrQuota) || isPermanent(err)) {
		d.atLimit = true
		return h.writeRound(ctx, d, updates)
	}
	return failAll(updates, err)
}

// commit commits a plan that was made against t.
func (h *handler) commit(ctx context.Context, d database, t *tree.Tree, made planned) error {
	if made.closesBranch {
		err := h.checkQuotaBeside(t, d, d.known().Child(closedKey), &made.Transaction)
		if err != nil {
			return err
		}
	}
	return d.access.decide(ctx, h.node, made.Transaction)
}

// failAll returns err as the outcome of each update.
func failAll(updates []update, err error) []outcome {
	outcomes := make([]outcome, len(updates))
	for i, u := range updates {
		outcomes[i] = outcome{id: u.id, err: err}
	}
	return outcomes
}

// isStale reports whether a write was rejected because of a concurrent write.
func isStale(err error) bool {
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return false
	}
	return errors.Is(err, cluster.ErrConflict) || errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrNotFound)
}

// plan evaluates updates against t and returns a transaction for those that are not rejected.
func (d database) plan(t *tree.Tree, updates []update) (all planned, outcomes []outcome) {
	root, _ := t.Get(d.path)
	_, hasCopies := t.Get(d.known())
	bound := false
	outcomes = make([]outcome, 0, len(updates))
	for _, u := range updates {
		if u.within != 0 && (u.within != root.Created() || root.Kind() != tree.Object) {
			outcomes = append(outcomes, outcome{id: u.id}) // nothing of a removed database is left
			continue
		}
		one, revision, err := d.planOne(t, u, hasCopies)
		all.storesCopy, all.closesBranch = all.storesCopy || one.storesCopy, all.closesBranch || one.closesBranch
		bound = bound || u.within != 0
		if all.Then == nil && one.Then != nil { // most documents need two conditions and one operation
			all.If, all.Then = slices.Grow(all.If, 2*len(updates)), slices.Grow(all.Then, len(updates))
		}
		all.If, all.Then = append(all.If, one.If...), append(all.Then, one.Then...)
		outcomes = append(outcomes, outcome{u.id, revision, err})
	}
	if bound {
		all.If = append(all.If, cluster.Held(d.path, root.Created()))
	}
	if all.storesCopy {
		all.Then = append(all.Then, cluster.KeepWhile(d.known(), d.path))
	}
	return all, outcomes
}

// planned is the transaction of one or more updates.
type planned struct {
	cluster.Transaction
	storesCopy bool
	// closesBranch reports that a deleted document continues on another branch.
	closesBranch bool
}

// planOne evaluates one update against t, and returns its transaction and resulting revision.
// hasCopies reports whether the database has any copy of a history.
func (d database) planOne(t *tree.Tree, u update, hasCopies bool) (made planned, revision string, err error) {
	found := d.get(t, u.id)
	become, err := u.decide(found)
	if err != nil || len(become.history.ids) == 0 && become.effect != copied && become.effect != contentEdited {
		return planned{}, found.history.revision(), err
	}
	at, tombstone := d.at(u.id), d.tombstone(u.id)
	if become.effect == copied { // a service that keeps changing the document's fields must not prevent this
		made.If = []cluster.Condition{unchanged(t, d.copyAt(u.id)), unchanged(t, tombstone), unchanged(t, at.Child(revMember))}
		made.Then, made.storesCopy = d.storeCopy(found, become.copy, found.history), true
		return made, found.history.revision(), nil
	}
	made.If = []cluster.Condition{unchanged(t, at), unchanged(t, tombstone)}
	if become.effect == deleted {
		made.Then = slices.Concat(d.deletion(found, become.history), d.keepFields(t, u.id, become))
		// A revert can remove the tombstone, and the document must then descend from the deletion.
		made.If = append(made.If, unchanged(t, d.copyAt(u.id)))
		// A first copy is left to the feed that reports the deletion, so that the tombstone does not need room for it.
		if (u.replicates || found.copy.item.Exists()) && !d.atLimit {
			made.Then, made.storesCopy = append(made.Then, d.storeCopy(found, copyText(become.history, deletionSum), become.history)...), true
		}
		return made, become.history.revision(), nil
	}
	if become.effect != contentUnchanged && found.item.Exists() {
		d.reserve(found.memory())
		become.content, err = d.keepHidden(found, become.content)
		if err != nil {
			return planned{}, "", err
		}
	}
	if err := become.content.ValidateAt(at); err != nil {
		return planned{}, "", err
	}
	existing, occupied := t.Get(at)
	if occupied && !found.item.Exists() && !isVacant(existing) {
		return planned{}, "", forbidden("Cannot write %q: its path holds other documents or a value that is not a document.", u.id)
	}
	for _, parent := range parentsOf(u.id) {
		above, exists := t.Get(d.at(parent))
		if exists && (above.IsLeaf() || isDocument(above)) {
			return planned{}, "", forbidden("Cannot write %q: it would be inside the document or value %q.", u.id, parent)
		}
		// The parent must not become a document meanwhile. The key exists if an ID has it as a segment.
		made.If = append(made.If, unchanged(t, d.at(parent).Child(revMember)))
	}
	var sum string
	if become.effect == contentUnchanged {
		sum = d.sumOf(found)
	} else {
		sum = contentSum(become.content)
	}
	if become.effect == contentEdited {
		become.history = found.history.edited(sum)
	}
	made.Then = []cluster.Op{become.operation(at, occupied)}
	made.closesBranch = found.deleted() && !become.history.has(found.history)
	if u.replicates || hasCopies {
		made.Then, made.storesCopy = append(made.Then, d.storeCopy(found, copyText(become.history, sum), become.history)...), true
	}
	// A tombstone stays while it is on a closed branch, for its kept fields and for a database that is moved without its copies.
	if !found.closedAfter(become.history).has(found.buried) {
		_, buried := t.Get(tombstone)
		if buried {
			made.Then = append(made.Then, cluster.Delete(tombstone))
		}
		made.Then = append(made.Then, d.keepFields(t, u.id, nextState{})...)
	}
	return made, become.history.revision(), nil
}

// keepFields returns the operations that replace the kept fields of a document with those of a deletion.
func (d database) keepFields(t *tree.Tree, id string, deletion nextState) (operations []cluster.Op) {
	if _, exists := t.Get(d.kept(id)); exists {
		operations = append(operations, cluster.Delete(d.kept(id)))
	}
	if deletion.content.Len() > 0 && !d.atLimit {
		operations = append(operations, cluster.Set(d.kept(id), deletion.stored(deletion.history.revision())))
	}
	return operations
}

// unchanged returns the condition that the item at path, or its absence, is the same as in t.
func unchanged(t *tree.Tree, path tree.Path) cluster.Condition {
	if _, exists := t.Get(path); !exists {
		return cluster.Missing(path)
	}
	return cluster.Unmodified(path, t.Revision())
}

// deletion returns the operations that delete a document and store h in its tombstone.
func (d database) deletion(found document, h history) []cluster.Op {
	operations := []cluster.Op{cluster.Set(d.tombstone(found.id), h.String())}
	if !found.item.Exists() {
		return operations // whatever is at the path belongs to other documents
	}
	at := d.at(found.id)
	parent := at[:len(at)-1]
	if len(parent) > len(d.path) && slices.Contains(parent[len(d.path)+1:], valueMember) {
		operations = append(operations, cluster.Set(parent.Child(containerMark), true))
	}
	return append(operations, cluster.Delete(at))
}

// operation returns the operation that stores s, which is not a deletion, at a path.
func (s nextState) operation(at tree.Path, occupied bool) cluster.Op {
	if s.effect == contentUnchanged {
		return cluster.Set(at.Child(revMember), s.history.String())
	}
	if occupied {
		return cluster.Replace(at, s.stored(s.history.String()))
	}
	return cluster.Set(at, s.stored(s.history.String()))
}

// stored returns the content with rev as its revMember.
func (s nextState) stored(rev string) tree.Value {
	members := make(map[string]tree.Value, s.content.Len()+1)
	maps.Insert(members, s.content.Members())
	members[revMember] = tree.StringValue(rev)
	return tree.ObjectValue(members)
}

// toState returns the next state for a document received from a client, with history h.
func (s clientDocument) toState(h history) nextState {
	if s.deleted {
		return nextState{history: h, effect: deleted, content: s.content}
	}
	return nextState{history: h, content: s.content}
}

// edit returns the update for an ordinary write, which must name the current revision.
func edit(doc clientDocument) update {
	return update{id: doc.id, size: doc.size, decide: func(found document) (nextState, error) {
		given, present := doc.revision.revision(), found.history.revision()
		switch {
		case !found.item.Exists() && doc.deleted && found.deleted():
			return nextState{}, errDeleted
		case !found.item.Exists() && doc.deleted:
			return nextState{}, errMissing
		case given != present && (found.item.Exists() || given != ""):
			return nextState{}, errConflict
		case doc.deleted:
			return doc.toState(found.history.next(doc.content, true)), nil
		}
		return nextState{effect: contentEdited, content: doc.content}, nil
	}}
}

// replicated returns the update for a revision that was created elsewhere (new_edits=false).
//
// Only one revision of a document is stored. If the incoming revision conflicts with the current one, the
// cluster keeps its content and, if necessary, gives it a new revision that wins on all devices. The
// incoming revision remains as a conflict on its source. The exception is a stored deletion, which loses
// to a live document.
func replicated(doc clientDocument) update {
	return update{id: doc.id, size: doc.size, replicates: true, decide: func(found document) (nextState, error) {
		theirs, ours := doc.revision, found.history
		switch {
		case len(theirs.ids) == 0:
			return nextState{}, badRequest("Document with new_edits=false has no _rev")
		case theirs.generation > maxGeneration:
			return nextState{}, badRequest("Revision %s exceeds the maximum generation, %d", theirs.revision(), int64(maxGeneration))
		case found.knows(theirs):
			return nextState{}, nil
		case len(ours.ids) == 0 || theirs.has(ours) || found.deleted() && !doc.deleted:
			return doc.toState(theirs.onto(ours)), nil
		case doc.deleted && !found.deleted() && ours.hasContentOf(theirs.parent()):
			// The device has deleted the current content. It only missed revisions that outrank a conflict.
			return doc.toState(ours.next(tree.Value{}, true)), nil
		case found.deleted() || doc.deleted || !theirs.beats(ours):
			return nextState{}, nil
		}
		return nextState{history: ours.outrank(theirs), effect: contentUnchanged}, nil
	}}
}

// sortReplicated orders the revisions of one push so that the result does not depend on the order in which
// the replicator sent them. Deletions come first: a device resolves a conflict by deleting one branch and
// editing another, and the edit would lose to the branch that is about to be deleted. Descendants of the
// current revisions in t follow, and then the other revisions, each group with its winner first.
func (d database) sortReplicated(t *tree.Tree, docs []bulkDocument) {
	count := make(map[string]int)
	for _, doc := range docs {
		count[doc.id]++
	}
	current := make(map[string]history)
	for id, n := range count {
		if n > 1 {
			current[id] = d.get(t, id).history
		}
	}
	group := func(doc bulkDocument) int {
		switch {
		case doc.deleted:
			return 0
		case count[doc.id] == 1:
			return 1
		case doc.revision.has(current[doc.id]):
			return 2
		}
		return 3
	}
	slices.SortStableFunc(docs, func(a, b bulkDocument) int {
		if first, second := group(a), group(b); first != second || first == 1 {
			return first - second
		}
		return cmp.Or(cmp.Compare(b.revision.generation, a.revision.generation), slices.Compare(b.revision.ids, a.revision.ids))
	})
}

// needsRecord reports whether a replicator must not get the document yet, because its history is derived or has no copy.
func (d document) needsRecord() bool {
	return d.item.Exists() && (!d.recorded || !d.copy.has(d.history))
}

// record returns the update that stores a document's derived history, or the copy that a feed could not write.
// It must precede replication, so that later revisions and a service's deletion descend from the replicated revision.
func (d database) record(id string) update {
	return update{id: id, size: historyBytes, replicates: true, decide: func(found document) (nextState, error) {
		switch {
		case !found.needsRecord():
			return nextState{}, nil
		case found.recorded:
			return nextState{effect: copied, copy: d.newCopy(found)}, nil
		}
		return nextState{history: found.history, effect: contentUnchanged}, nil
	}}
}
