package fsm

import (
	"strconv"

	"example.com/gstate/tree"
)

// When an item or session ends, its dependents are removed and then its on-leave
// operations run. This cascade is part of the same revision, up to cascadeAtOnce
// steps and the cleanup budget (cost.go).
//
// The remainder is queued for the following ticks, which the leader proposes
// immediately, and later cascades wait behind it. A long chain therefore cannot
// stall a replica, and no write's revision includes another write's cascade.

// cascadeAtOnce limits the dependent removals and on-leave operations that follow
// one command or tick.
const cascadeAtOnce = 1024

// queue adds the cascade of an ended lifetime to the queue. Its dependents will be removed with the
// given reason.
func (l lives) queue(ended life, why Reason) {
	members := map[string]tree.Value{
		endKey: tree.StringValue(ended.key), lifeCreated: tree.IntValue(int64(ended.created)), endReason: tree.IntValue(int64(why)),
	}
	if leave, ok := l.edit.Get(tree.Path{livesOf, ended.key, lifeLeave}); ok {
		members[lifeLeave] = leave.Value()
	}
	dependents := tree.Path{livesOf, ended.key, lifeKeeps}
	keeps, ok := l.edit.Get(dependents)
	if ok && !l.cost.enforced {
		members[lifeKeeps] = keeps.Value() // checkpoints cover the metadata of this copy
	}
	l.hide(ended)
	if at := l.enqueue(members); ok && l.cost.enforced {
		l.must(l.edit.Move(dependents, at.Child(lifeKeeps)))
	}
}

// enqueue appends an entry to the queue and returns its path.
func (l lives) enqueue(members map[string]tree.Value) tree.Path {
	l.cost.charge(recordCost)
	last, _ := l.edit.Get(tree.Path{livesLast})
	n := last.Value().Int() + 1
	l.set(tree.Path{livesLast}, tree.IntValue(n))
	at := tree.Path{livesEnded, strconv.FormatInt(n, 10)}
	l.set(at, tree.ObjectValue(members))
	return at
}

// backlog reports whether earlier cascades are still queued.
func (d *Draft) backlog() bool {
	queue, _ := d.lives.edit.Get(atEnded)
	return queue.Len() > 0
}

// cascade runs queued cascades, oldest first, up to cascadeAtOnce steps and as far
// as the cleanup budget allows.
func (d *Draft) cascade() {
	defer d.cost.resume(d.cost.clean())
	for left := cascadeAtOnce; left > 0 && !d.cost.paused(); {
		d.deleteEmptied()
		queue, _ := d.lives.edit.Get(atEnded)
		first, ok := firstChild(queue)
		if !ok {
			return
		}
		left -= d.follow(first)
	}
}

// follow performs the next step of one cascade and returns how much that counts
// towards cascadeAtOnce.
func (d *Draft) follow(ended tree.Item) int {
	at := tree.Path{livesEnded, ended.Key()}
	if _, ok := ended.Child(endScan); ok {
		d.resumeScan(at, ended)
		return 0
	}
	if _, ok := ended.Child(lifeKeepers); ok {
		d.lives.resumeRelease(at, ended)
		return 0
	}
	d.cost.charge(checkCost)
	keeps, _ := ended.Child(lifeKeeps)
	if kept, ok := firstChild(keeps); ok {
		key, created := kept.Key(), uint64(kept.Value().Int())
		d.lives.removeFrom(at.Child(lifeKeeps), key)
		held, ok := d.lives.get(key)
		if d.cost.charge(pathCost(held.path)); ok && held.created == created {
			d.removeKept(held, ended)
		}
		return 1
	}
	leave, _ := ended.Child(lifeLeave)
	encoded := leave.Value().Bytes()
	cost := leaveCost(encoded)
	if d.cost.enforced && cost <= MaxCost && d.cost.spent+cost > MaxCost {
		return cascadeAtOnce // defer to a tick, which has the full budget
	}
	if reason, _ := ended.Child(endReason); d.reasons == 0 {
		d.reasons = d.reasons.With(Reason(reason.Value().Int()))
	}
	d.lives.remove(at)
	return 1 + d.leave(encoded, cost)
}

// removeKept removes a dependent whose owner has ended. It does nothing if the item
// has since been detached, or now depends on a new item at the owner's path.
func (d *Draft) removeKept(kept life, ended tree.Item) {
	key, _ := ended.Child(endKey)
	created, _ := ended.Child(lifeCreated)
	keeper, ok := d.lives.edit.Get(tree.Path{livesOf, kept.key, lifeKeepers, key.Value().Str()})
	if !ok || !keeper.Value().Equal(created.Value()) {
		return
	}
	d.lives.end(kept, ReasonKeeper)
	if d.alive(kept) {
		reason, _ := ended.Child(endReason)
		d.expel(kept.path, Reason(reason.Value().Int()))
	}
}

// firstChild returns the first child of item and reports whether there is one.
func firstChild(item tree.Item) (tree.Item, bool) {
	for _, child := range item.Children() {
		return child, true
	}
	return tree.Item{}, false
}
