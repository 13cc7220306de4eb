package fsm

import (
	"slices"
	"strings"
	"sync"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Stamp says when a change was made, and by whom. It is the same on all replicas, and zero below
// [protocol.StampLevel].
type Stamp struct {
	// Time is the leader's clock when it proposed the change, in microseconds since the Unix epoch,
	// or Previous if that is later. Previous is [State].Time before the change.
	Time, Previous int64
	// Author is the author of the command. For an automatic removal it is "gstate:" and the first
	// [Reason], such as "gstate:lease".
	Author string
}

// nextStamp returns the stamp of the change that was just committed, and advances the state's time.
func (d *Draft) nextStamp() Stamp {
	stamp := Stamp{Time: max(d.time, d.proposed), Previous: d.time, Author: d.author}
	d.time = stamp.Time
	if d.automatic && stamp.Time != 0 {
		stamp.Author = "gstate:" + append(d.reasons.List(), "cleanup")[0]
	}
	return stamp
}

// The history has no lifetimes. So that a revert never brings back a lock without its lease, each change
// lists the temporary items that it removes: those with a lease, and those whose owner has one, such as
// an ephemeral item or the claim of a partition.

// ownersExamined bounds the work for one item. An owning session sorts last, and is found regardless.
const ownersExamined = 8

// isTemporary reports whether record, one of the lifetime records, is that of a temporary item.
func isTemporary(records, record tree.Item) bool {
	if record.IsLeaf() {
		return true // compact
	}
	leased := hasLease(record)
	owners, _ := record.Child(fieldOwners)
	for key := range owners.ChildrenFrom(owners.Len() - ownersExamined) {
		owner, _ := records.Child(key)
		leased = leased || hasLease(owner) || strings.HasPrefix(key, sessionPrefix)
	}
	return leased && !strings.HasPrefix(record.Key(), sessionPrefix)
}

// isBound reports whether record is that of an item with an owner or on-leave operations. A revert cannot bring those back either.
func isBound(record tree.Item) bool { return has(record, fieldOwners) || has(record, fieldOnLeave) }

// IsBound reports whether the item at path has an owner or on-leave operations.
func (s State) IsBound(path tree.Path) bool {
	record := s.recordAt(path)
	return isBound(record) && s.alive(decodeLifetime(record))
}

// listFor returns the list of d.removed that tracks the item of record, one of the lifetime records, or nil.
func (d *Draft) listFor(records, record tree.Item) *[]lifetime {
	switch {
	case isTemporary(records, record):
		return &d.removed.temporary
	case d.level >= protocol.BoundLevel && isBound(record):
		return &d.removed.bound
	}
	return nil
}

// removedPaths is [Effects].Temporary and Bound.
type removedPaths struct{ temporary, bound []tree.Path }

// temporaryList is the paths that a change lists at once, and the complete lists if the machine has deferred a part.
type temporaryList struct {
	removedPaths
	deferred *deferredPaths
}

// deferredPaths has lists that are built on first use. Until then it retains an old version of all records.
type deferredPaths struct {
	list func() removedPaths
	// most estimates the length of the lists.
	most int
}

// maxImmediateTemporary is the number of items in removed subtrees up to which listing them is never deferred.
const maxImmediateTemporary = 1024

// removedTemporary lists the temporary items that the current change has removed, the dependents that
// went with them, and the bound items.
func (d *Draft) removedTemporary() (list temporaryList) {
	r := &d.removed
	if !r.tracked || d.journalLimit == 0 || len(r.temporary)+len(r.bound)+len(r.subtrees)+len(d.expelled) == 0 && !r.records.Exists() {
		return list
	}
	for _, record := range r.records.Children() {
		tracked := d.listFor(r.records, record)
		if tracked != nil {
			*tracked = append(*tracked, decodeLifetime(record))
		}
	}
	known := removedPaths{d.removedAmong(r.temporary), d.removedAmong(r.bound)}
	first := len(d.expelled)
	for first > 0 && d.expelled[first-1].Revision > d.edit.Revision() {
		first--
	}
	subtrees, expelled, level, most := r.subtrees, d.expelled[first:], d.level, 0
	for i := range subtrees {
		subtrees[i].now, _ = d.edit.Mark().Get(subtrees[i].path)
		most += subtrees[i].mostTemporary()
	}
	expired := d.reasons.Has(ReasonLease) || d.reasons.Has(ReasonSession)
	if !d.deferTemporary || most <= maxImmediateTemporary {
		return temporaryList{removedPaths: known.completed(subtrees, expelled, expired, level)}
	}
	clipped := removedPaths{slices.Clip(known.temporary), slices.Clip(known.bound)}
	complete := func() removedPaths { return clipped.completed(subtrees, expelled, expired, level) }
	return temporaryList{known, &deferredPaths{sync.OnceValue(complete), most}}
}

// maxPreallocatedPaths bounds the unused capacity of a list that the history retains.
const maxPreallocatedPaths = 128

// removedAmong returns the paths of the items that no longer exist.
func (d *Draft) removedAmong(items []lifetime) (paths []tree.Path) {
	for i, item := range items {
		if !d.alive(item) {
			if paths == nil {
				paths = make([]tree.Path, 0, min(len(items)-i, maxPreallocatedPaths))
			}
			paths = append(paths, item.path)
		}
	}
	return paths
}

// completed appends the items of the subtrees to the lists. It adds the automatic removals to the temporary
// items if the change has removed any, or a lease has expired.
func (lists removedPaths) completed(subtrees []removedSubtree, expelled []Expelled, expired bool, level protocol.Level) removedPaths {
	for _, subtree := range subtrees {
		lists = subtree.appendRemoved(lists, level)
	}
	if len(lists.temporary) > 0 || expired {
		for _, gone := range slices.Backward(expelled) {
			lists.temporary = append(lists.temporary, gone.Path)
		}
	}
	return lists
}

// noteLeased tracks the item of o if it is permanent, and o is about to give it a lease or an owner.
func (d *Draft) noteLeased(o *protocol.Operation) {
	d.removed.persists = d.removed.persists || o.Kind == protocol.OpPersist
	if o.Kind != protocol.OpExpire && o.Kind != protocol.OpEphemeral && o.Kind != protocol.OpKeepWhile || !d.removed.tracked || d.removed.persists {
		return
	}
	path := o.Path
	if o.OfWritten() {
		path = d.written
	}
	if item, exists := d.edit.Get(path); exists && item.Created() <= d.edit.Revision() {
		if record, ok := d.lifetimes.at(path); !ok || record.created != item.Created() || record.ttl == 0 && !record.hasOwners {
			d.removed.leased = append(d.removed.leased, lifetime{path: path, created: item.Created()})
		}
	}
}

// newlyLeased returns [Effects].Leased for the current change.
func (d *Draft) newlyLeased() (paths []tree.Path) {
	for _, item := range d.removed.leased {
		if now, _ := d.edit.Get(item.path); d.alive(item) && now.Newest() > d.edit.Revision() {
			paths = append(paths, item.path)
		}
	}
	return paths
}
