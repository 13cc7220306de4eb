package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// An item can have owners and is removed when any of them ends. An owner is either an item, which
// ends when it is removed in any way, or a session, which ends when its lease expires or is
// revoked. Owners can have owners themselves.
//
// Draft.endRemoved finds the owners that an operation has removed, from the paths that it wrote.
// Draft.cascade then removes their dependents.

// keepWhile makes the item at o.Keeper an owner of the item at o.Path.
func (d *Draft) keepWhile(o protocol.Operation) error {
	dependent, err := d.itemAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	owner, err := d.itemAt(o.Kind, o.Keeper)
	if err != nil {
		return err
	}
	if o.Path.Equal(o.Keeper) {
		return &tree.PathError{Op: o.Kind.String(), Path: o.Path, Err: tree.ErrInvalid}
	}
	// A removed item may have left a stale record at either path, and ending it can
	// delete the other path's record. End both before using either.
	d.lifetimes.current(o.Path, dependent.Created())
	d.lifetimes.current(o.Keeper, owner.Created())
	d.lifetimes.addOwner(d.lifetimeOf(o.Path, dependent), d.lifetimeOf(o.Keeper, owner))
	return nil
}

// addOwner records that the first item depends on the second, its owner.
func (l lifetimeIndex) addOwner(dependent, owner lifetime) {
	if dependent.hasOwners && orderedRange.contains(owner.key) {
		// The new owner replaces an earlier item at its path, whose record may have been hashed.
		l.remove(tree.Path{indexRecords, dependent.key, fieldOwners, itemKey(owner.path)})
	}
	l.set(tree.Path{indexRecords, dependent.key, fieldOwners, owner.key}, tree.IntValue(int64(owner.created)))
	l.set(tree.Path{indexRecords, owner.key, fieldDependents, dependent.key}, tree.IntValue(int64(dependent.created)))
	if !owner.hasCascade {
		l.addToBeneath(owner)
	}
}

// detach detaches an item from all its owners.
func (l lifetimeIndex) detach(dependent lifetime) {
	at := tree.Path{indexRecords, dependent.key, fieldOwners}
	if owners, _ := l.edit.Get(at); l.cost.enforced && owners.Len() > maxImmediateDetach {
		l.queueDetach(dependent)
		return
	}
	for _, owner := range l.list(at) {
		l.detachFrom(dependent, owner)
	}
}

// detachFrom detaches an item from one owner, which may already have ended.
func (l lifetimeIndex) detachFrom(dependent lifetime, owner string) {
	l.removeFrom(tree.Path{indexRecords, dependent.key, fieldOwners}, owner)
	l.removeFrom(tree.Path{indexRecords, owner, fieldDependents}, dependent.key)
	l.cleanUp(owner)
}

// cleanUp cleans up a record if it no longer has dependents or on-leave operations: it removes the
// record from the "beneath" index, ends a session's lease, and deletes the record if it is empty.
func (l lifetimeIndex) cleanUp(key string) {
	left, ok := l.get(key)
	l.cost.charge(protocol.CheckCost + pathCost(left.path))
	if !ok || left.hasCascade {
		return
	}
	l.removeFromBeneath(left)
	if left.isSession() {
		l.endLease(left)
	}
	l.prune(key)
}

// addToBeneath adds an item that has dependents or on-leave operations to the "beneath"
// index, under its own path and each ancestor. Sessions have no path and are not
// indexed.
func (l lifetimeIndex) addToBeneath(indexed lifetime) {
	l.cost.charge(indexed.indexListsCost())
	for _, list := range indexed.indexLists() {
		l.set(list.Child(indexed.key), tree.NullValue())
	}
}

// removeFromBeneath removes an item from the "beneath" index.
func (l lifetimeIndex) removeFromBeneath(indexed lifetime) {
	l.cost.charge(indexed.indexListsCost())
	for _, list := range indexed.indexLists() {
		l.removeFrom(list, indexed.key)
	}
}

// indexLists returns the lists of the "beneath" index in which the item belongs.
func (l lifetime) indexLists() []tree.Path {
	if l.isSession() {
		return nil
	}
	lists := make([]tree.Path, len(l.path)+1)
	for n := range lists {
		lists[n] = beneath(l.path[:n])
	}
	return lists
}

// indexListsCost returns the cost of updating the item's lists in the "beneath" index. Each list is
// keyed by the hash of a prefix of the path.
func (l lifetime) indexListsCost() int64 {
	return int64(len(l.path)+1) * (protocol.IndexCost + pathCost(l.path)/2)
}

// countBeneath returns the number of indexed items at or below path.
func (l lifetimeIndex) countBeneath(path tree.Path) int {
	if all, _ := l.edit.Get(atBeneath); all.Len() == 0 {
		return 0
	}
	l.cost.charge(protocol.CheckCost/2 + pathCost(path))
	if !l.mayListBeneath(path) {
		return 0
	}
	indexed, _ := l.edit.Get(beneath(path))
	return indexed.Len()
}

// atBeneathRoot is the list of all indexed items.
var atBeneathRoot = beneath(nil)

// mayListBeneath reports whether the "beneath" index can have a list for path. Most written paths have none, which the
// ordered keys in the root's list show without the hash of the path.
func (l lifetimeIndex) mayListBeneath(path tree.Path) bool {
	all, _ := l.edit.Get(atBeneathRoot)
	if all.Len() == 0 {
		return false
	}
	keys, _ := rangeOf(path)
	return hasHashed(all) || keys.occupied(all)
}

// beneath returns the location of the index list for the subtree at path.
func beneath(path tree.Path) tree.Path { return tree.Path{indexBeneath, itemKey(path)} }

// endRemoved ends the lifetimes of items that o removed, if they have dependents or
// on-leave operations or were created in the current change.
func (d *Draft) endRemoved(o protocol.Operation) {
	if indexed, _ := d.lifetimes.edit.Get(atBeneath); indexed.Len() == 0 && len(d.newRecords) == 0 {
		return
	}
	switch o.Kind {
	case protocol.OpSet, protocol.OpUpdate:
		d.endRemovedByMerge(o.Path, o.Value)
	case protocol.OpReplace, protocol.OpPut, protocol.OpRemove, protocol.OpDelete, protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt:
		d.endRemovedBeneath(o.Path)
	default:
		return
	}
	d.endRemovedNew(o.Path)
}

// endRemovedNew ends the lifetimes of items at or below path that the current change
// both created and removed.
func (d *Draft) endRemovedNew(path tree.Path) {
	d.cost.charge(int64(len(d.newRecords)) * (protocol.CompareCost + pathCost(path)/protocol.LookupCost))
	for _, record := range d.newRecords {
		if !record.path.HasPrefix(path) {
			continue
		}
		d.cost.charge(pathCost(record.path))
		if d.alive(record) {
			continue
		}
		if left, ok := d.lifetimes.get(record.key); ok {
			d.lifetimes.end(left, ReasonKeeper)
		}
	}
}

// endRemovedByMerge is endRemoved for a merged value. Merging an object can remove items only
// under the keys that it contains.
func (d *Draft) endRemovedByMerge(path tree.Path, value tree.Value) {
	defer d.cost.restoreMode(d.cost.enterCleanup())
	if d.lifetimes.countBeneath(path) == 0 {
		return
	}
	if value.Kind() != tree.Object {
		d.endRemovedBeneath(path)
		return
	}
	for key, member := range value.Members() {
		if d.cost.paused() {
			// The scan will visit items that the merge left alone, so the command pays for it.
			d.cost.spent += int64(min(d.lifetimes.countBeneath(path), MaxCost/protocol.CheckCost/8)) * protocol.CheckCost
			d.endRemovedBeneath(path)
			return
		}
		d.endRemovedByMerge(path.Child(key), member)
	}
}

// endRemovedBeneath ends the lifetime of every indexed item at or below path that no
// longer exists, as far as the cleanup budget allows.
func (d *Draft) endRemovedBeneath(path tree.Path) {
	if !d.lifetimes.mayListBeneath(path) {
		return
	}
	if d.cost.enforced {
		defer d.cost.restoreMode(d.cost.enterCleanup())
		d.scanOrQueue(beneath(path))
		return
	}
	for _, key := range d.lifetimes.list(beneath(path)) {
		if indexed, ok := d.lifetimes.get(key); ok && !d.alive(indexed) {
			d.lifetimes.end(indexed, ReasonKeeper)
		}
	}
}

// Owners reports whether the item at path belongs to a session, as after OpEphemeral, and
// whether it belongs to another item, as after OpKeepWhile.
func (s State) Owners(path tree.Path) (session, item bool) {
	held := s.recordAt(path)
	if !held.Exists() || !s.alive(decodeLifetime(held)) {
		return false, false
	}
	owners, _ := held.Child(fieldOwners)
	items := owners.Position(sessionPrefix) // the keys of items sort first
	return items < owners.Len(), items > 0
}
