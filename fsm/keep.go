package fsm

import "example.com/gstate/tree"

// An item can have owners and is removed when any of them ends. An owner is either an item, which
// ends when it is removed in any way, or a session, which ends when its lease expires or is
// revoked. Owners can have owners themselves.
//
// Draft.noteEnds finds the owners that an operation has removed, from the paths that it wrote.
// Draft.cascade then removes their dependents.

// keepWhile makes the item at o.Keeper an owner of the item at o.Path.
func (d *Draft) keepWhile(o Operation) error {
	kept, err := d.itemAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	keeper, err := d.itemAt(o.Kind, o.Keeper)
	if err != nil {
		return err
	}
	if o.Path.Equal(o.Keeper) {
		return &tree.PathError{Op: o.Kind.String(), Path: o.Path, Err: tree.ErrInvalid}
	}
	// A removed item may have left a stale record at either path, and ending it can
	// delete the other path's record. End both before using either.
	d.lives.endOther(o.Path, kept.Created())
	d.lives.endOther(o.Keeper, keeper.Created())
	d.lives.keep(d.lifeOf(o.Path, kept), d.lifeOf(o.Keeper, keeper))
	return nil
}

// keep records that the first item depends on the second, its owner.
func (l lives) keep(kept, keeper life) {
	l.set(tree.Path{livesOf, kept.key, lifeKeepers, keeper.key}, tree.IntValue(int64(keeper.created)))
	l.set(tree.Path{livesOf, keeper.key, lifeKeeps, kept.key}, tree.IntValue(int64(kept.created)))
	if !keeper.follows {
		l.show(keeper)
	}
}

// release detaches an item from all its owners.
func (l lives) release(kept life) {
	at := tree.Path{livesOf, kept.key, lifeKeepers}
	if keepers, _ := l.edit.Get(at); l.cost.enforced && keepers.Len() > releasedAtOnce {
		l.queueRelease(kept)
		return
	}
	for _, keeper := range l.list(at) {
		l.releaseFrom(kept, keeper)
	}
}

// releaseFrom detaches an item from one owner, which may already have ended.
func (l lives) releaseFrom(kept life, keeper string) {
	l.removeFrom(tree.Path{livesOf, kept.key, lifeKeepers}, keeper)
	l.removeFrom(tree.Path{livesOf, keeper, lifeKeeps}, kept.key)
	l.settle(keeper)
}

// settle cleans up a record if it no longer has dependents or on-leave operations: it removes the
// record from the "beneath" index, ends a session's lease, and deletes the record if it is empty.
func (l lives) settle(key string) {
	left, ok := l.get(key)
	l.cost.charge(checkCost + pathCost(left.path))
	if !ok || left.follows {
		return
	}
	if l.hide(left); left.isSession() {
		l.endLease(left)
	}
	l.prune(key)
}

// show adds an item that has dependents or on-leave operations to the "beneath"
// index, under its own path and each ancestor. Sessions have no path and are not
// indexed.
func (l lives) show(shown life) {
	l.cost.charge(shown.listsCost())
	for _, list := range shown.lists() {
		l.set(list.Child(shown.key), tree.NullValue())
	}
}

// hide removes an item from the "beneath" index.
func (l lives) hide(shown life) {
	l.cost.charge(shown.listsCost())
	for _, list := range shown.lists() {
		l.removeFrom(list, shown.key)
	}
}

// lists returns the lists of the "beneath" index in which the item belongs.
func (l life) lists() []tree.Path {
	if l.isSession() {
		return nil
	}
	lists := make([]tree.Path, len(l.path)+1)
	for n := range lists {
		lists[n] = beneath(l.path[:n])
	}
	return lists
}

// listsCost returns the cost of updating the item's lists in the "beneath" index. Each list is
// keyed by the hash of a prefix of the path.
func (l life) listsCost() int { return (len(l.path) + 1) * (indexCost + pathCost(l.path)/2) }

// countBeneath returns the number of indexed items at or below path.
func (l lives) countBeneath(path tree.Path) int {
	if all, _ := l.edit.Get(atBeneath); all.Len() == 0 {
		return 0
	}
	l.cost.charge(checkCost/2 + pathCost(path))
	shown, _ := l.edit.Get(beneath(path))
	return shown.Len()
}

// beneath returns the location of the index list for the subtree at path.
func beneath(path tree.Path) tree.Path { return tree.Path{livesBeneath, itemKey(path)} }

// noteEnds ends the lifetimes of items that o removed, if they have dependents or
// on-leave operations or were created in the current change.
func (d *Draft) noteEnds(o Operation) {
	if shown, _ := d.lives.edit.Get(atBeneath); shown.Len() == 0 && len(d.young) == 0 {
		return
	}
	switch o.Kind {
	case OpSet, OpUpdate:
		d.noteMerge(o.Path, o.Value)
	case OpReplace, OpRemove, OpDelete, OpUnion, OpDifference:
		d.noteBeneath(o.Path)
	default:
		return
	}
	d.noteYoung(o.Path)
}

// noteYoung ends the lifetimes of items at or below path that the current change
// both created and removed.
func (d *Draft) noteYoung(path tree.Path) {
	d.cost.charge(len(d.young) * (compareCost + pathCost(path)/lookupCost))
	for _, young := range d.young {
		if !young.path.HasPrefix(path) {
			continue
		}
		if d.cost.charge(pathCost(young.path)); d.alive(young) {
			continue
		}
		if left, ok := d.lives.get(young.key); ok {
			d.lives.end(left, ReasonKeeper)
		}
	}
}

// noteMerge is noteEnds for a merged value. Merging an object can remove items only
// under the keys that it contains.
func (d *Draft) noteMerge(path tree.Path, value tree.Value) {
	defer d.cost.resume(d.cost.clean())
	if d.lives.countBeneath(path) == 0 {
		return
	}
	if value.Kind() != tree.Object {
		d.noteBeneath(path)
		return
	}
	for key, member := range value.Members() {
		if d.cost.paused() {
			// The scan will visit items that the merge left alone, so the command pays for it.
			d.cost.spent += min(d.lives.countBeneath(path), MaxCost/checkCost/8) * checkCost
			d.noteBeneath(path)
			return
		}
		d.noteMerge(path.Child(key), member)
	}
}

// noteBeneath ends the lifetime of every indexed item at or below path that no
// longer exists, as far as the cleanup budget allows.
func (d *Draft) noteBeneath(path tree.Path) {
	if d.cost.enforced {
		defer d.cost.resume(d.cost.clean())
		d.scanOrQueue(beneath(path))
		return
	}
	for _, key := range d.lives.list(beneath(path)) {
		if shown, ok := d.lives.get(key); ok && !d.alive(shown) {
			d.lives.end(shown, ReasonKeeper)
		}
	}
}
