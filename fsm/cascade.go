package fsm

import (
	"strconv"

	"example.com/gstate/tree"
)

// When an item or session ends, its dependents are removed and then its on-leave
// operations run. This cascade is part of the same revision, up to cascadeAtOnce
// steps. The remainder is queued for the following ticks, which the leader proposes
// immediately, and later cascades wait behind it. A long chain therefore cannot
// stall a replica, and no write's revision includes another write's cascade.

// cascadeAtOnce limits the dependent removals and on-leave operations that follow
// one command or tick.
const cascadeAtOnce = 1024

// queue adds the cascade of an ended lifetime to the queue. Its dependents will be
// removed with the reason why.
func (l lives) queue(ended life, why Reason) {
	last, _ := l.edit.Get(tree.Path{livesLast})
	n := last.Value().Int() + 1
	l.set(tree.Path{livesLast}, tree.IntValue(n))
	members := map[string]tree.Value{
		endKey: tree.StringValue(ended.key), lifeCreated: tree.IntValue(int64(ended.created)), endReason: tree.IntValue(int64(why)),
	}
	for _, name := range []string{lifeKeeps, lifeLeave} {
		if follows, ok := l.edit.Get(tree.Path{livesOf, ended.key, name}); ok {
			members[name] = follows.Value()
		}
	}
	l.hide(ended)
	l.set(tree.Path{livesEnded, strconv.FormatInt(n, 10)}, tree.ObjectValue(members))
}

// backlog reports whether earlier cascades are still queued.
func (d *Draft) backlog() bool {
	queue, _ := d.lives.edit.Get(atEnded)
	return queue.Len() > 0
}

// cascade runs queued cascades, oldest first, up to cascadeAtOnce steps.
func (d *Draft) cascade() {
	for left := cascadeAtOnce; left > 0; {
		queue, _ := d.lives.edit.Get(atEnded)
		first, ok := firstChild(queue)
		if !ok {
			return
		}
		left -= d.follow(first)
	}
}

// follow performs the next step of one cascade and returns the work done.
func (d *Draft) follow(ended tree.Item) int {
	at := tree.Path{livesEnded, ended.Key()}
	keeps, _ := ended.Child(lifeKeeps)
	if kept, ok := firstChild(keeps); ok {
		key, created := kept.Key(), uint64(kept.Value().Int())
		d.lives.removeFrom(at.Child(lifeKeeps), key)
		if held, ok := d.lives.get(key); ok && held.created == created {
			d.removeKept(held, ended)
		}
		return 1
	}
	if reason, _ := ended.Child(endReason); d.reasons == 0 {
		d.reasons = d.reasons.With(Reason(reason.Value().Int()))
	}
	leave, _ := ended.Child(lifeLeave)
	encoded := leave.Value().Bytes()
	d.lives.remove(at)
	return 1 + d.leave(encoded)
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

// firstChild returns the first child of an item, false when there is none.
func firstChild(item tree.Item) (tree.Item, bool) {
	for _, child := range item.Children() {
		return child, true
	}
	return tree.Item{}, false
}
