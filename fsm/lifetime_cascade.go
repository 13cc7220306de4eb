package fsm

import (
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// When an item or session ends, its dependents are removed and then its on-leave
// operations run. This cascade is part of the same revision, up to maxCascadeSteps
// steps and the cleanup budget (cost.go).
//
// The remainder is queued for the following ticks, which the leader proposes
// immediately, and later cascades wait behind it. A long chain therefore cannot
// stall a replica, and no write's revision includes another write's cascade.

// maxCascadeSteps limits the dependent removals and on-leave operations that follow
// one command or tick.
const maxCascadeSteps = 1024

// queueCascade adds the cascade of an ended lifetime to the queue. Its dependents will be removed with the
// given reason.
func (l lifetimeIndex) queueCascade(ended lifetime, reason Reason) {
	members := map[string]tree.Value{
		endKey: tree.StringValue(ended.key), fieldCreated: tree.IntValue(int64(ended.created)), endReason: tree.IntValue(int64(reason)),
	}
	if onLeave, ok := l.edit.Get(tree.Path{indexRecords, ended.key, fieldOnLeave}); ok {
		members[fieldOnLeave] = onLeave.Value()
	}
	dependents := tree.Path{indexRecords, ended.key, fieldDependents}
	owned, ok := l.edit.Get(dependents)
	if ok && !l.cost.enforced {
		members[fieldDependents] = owned.Value() // checkpoints cover the metadata of this copy
	}
	l.removeFromBeneath(ended)
	if at := l.enqueue(members); ok && l.cost.enforced {
		l.must(l.edit.Move(dependents, at.Child(fieldDependents)))
	}
}

// enqueue appends an entry to the queue and returns its path.
func (l lifetimeIndex) enqueue(members map[string]tree.Value) tree.Path {
	l.cost.charge(protocol.RecordCost)
	last, _ := l.edit.Get(tree.Path{indexLast})
	n := last.Value().Int() + 1
	l.set(tree.Path{indexLast}, tree.IntValue(n))
	at := tree.Path{indexEnded, strconv.FormatInt(n, 10)}
	l.set(at, tree.ObjectValue(members))
	return at
}

// hasBacklog reports whether earlier cascades are still queued.
func (d *Draft) hasBacklog() bool {
	queue, _ := d.lifetimes.edit.Get(atEnded)
	return queue.Len() > 0
}

// cascade runs queued cascades, oldest first, up to maxCascadeSteps steps and as far
// as the cleanup budget allows.
func (d *Draft) cascade() {
	defer d.cost.restoreMode(d.cost.enterCleanup())
	for left := maxCascadeSteps; left > 0 && !d.cost.paused(); {
		d.deleteEmptied()
		queue, _ := d.lifetimes.edit.Get(atEnded)
		first, ok := firstChild(queue)
		if !ok {
			return
		}
		left -= d.cascadeStep(first)
	}
}

// cascadeStep performs the next step of one cascade and returns how much that counts
// towards maxCascadeSteps.
func (d *Draft) cascadeStep(ended tree.Item) int {
	at := tree.Path{indexEnded, ended.Key()}
	if _, ok := ended.Child(endScan); ok {
		d.resumeScan(at, ended)
		return 0
	}
	if _, ok := ended.Child(fieldOwners); ok {
		d.lifetimes.resumeDetach(at, ended)
		return 0
	}
	d.cost.charge(protocol.CheckCost)
	owned, _ := ended.Child(fieldDependents)
	if dependent, ok := firstChild(owned); ok {
		key, created := dependent.Key(), uint64(dependent.Value().Int())
		d.lifetimes.removeFrom(at.Child(fieldDependents), key)
		held, ok := d.lifetimes.get(key)
		d.cost.charge(pathCost(held.path))
		if ok && held.created == created {
			d.removeDependent(held, ended)
		}
		return 1
	}
	onLeave, _ := ended.Child(fieldOnLeave)
	encoded := onLeave.Value().Bytes()
	cost := onLeaveCost(encoded)
	if d.cost.enforced && cost <= MaxCost && d.cost.spent+cost > MaxCost {
		return maxCascadeSteps // defer to a tick, which has the full budget
	}
	if reason, _ := ended.Child(endReason); d.reasons == 0 {
		d.reasons = d.reasons.With(Reason(reason.Value().Int()))
	}
	d.lifetimes.remove(at)
	d.implied.onLeave.Subtract(protocol.OnLeaveMemory(encoded))
	return 1 + d.runOnLeave(encoded, cost)
}

// removeDependent removes a dependent whose owner has ended. It does nothing if the item
// has since been detached, or now depends on a new item at the owner's path.
func (d *Draft) removeDependent(dependent lifetime, ended tree.Item) {
	key, _ := ended.Child(endKey)
	created, _ := ended.Child(fieldCreated)
	owner, ok := d.lifetimes.edit.Get(tree.Path{indexRecords, dependent.key, fieldOwners, key.Value().Str()})
	if !ok || !owner.Value().Equal(created.Value()) {
		return
	}
	d.lifetimes.end(dependent, ReasonKeeper)
	if d.alive(dependent) {
		reason, _ := ended.Child(endReason)
		d.autoRemove(dependent.path, Reason(reason.Value().Int()))
	}
}

// firstChild returns the first child of item and reports whether there is one.
func firstChild(item tree.Item) (tree.Item, bool) {
	for _, child := range item.Children() {
		return child, true
	}
	return tree.Item{}, false
}
