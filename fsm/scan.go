package fsm

import "example.com/gstate/tree"

// Some lists of the lifetime index have no bound on their length: the owners in a
// removed subtree, the owners of one item, and all records. From costLevel on, a
// command works on such a list until its cleanup budget is spent, and stores what
// remains in the index. Until then a removed item keeps its record, which is harmless
// because a record names the creation revision of its item.

// scan ends the records in a list whose items no longer exist, from the key from on.
// If the budget runs out, it returns the key at which to continue; otherwise "".
func (d *Draft) scan(list tree.Path, from string) (next string) {
	const chunk = 256
	for {
		keys := d.lives.keysFrom(list, from, chunk+1)
		d.cost.charge(len(keys) * lookupCost)
		for _, key := range keys[:min(len(keys), chunk)] {
			if d.cost.paused() {
				return key
			}
			listed, ok := d.lives.get(key)
			if d.cost.charge(checkCost + pathCost(listed.path)); ok && !d.alive(listed) {
				d.lives.end(listed, ReasonKeeper)
			}
		}
		if len(keys) <= chunk {
			return ""
		}
		from = keys[chunk]
	}
}

// keysFrom returns up to n keys of a list, from the key from on, or from the first
// if from is empty.
func (l lives) keysFrom(list tree.Path, from string, n int) []string {
	item, _ := l.edit.Get(list)
	position := 0
	if from != "" {
		position = item.Position(from)
	}
	keys := make([]string, 0, min(n, item.Len()-position))
	for key := range item.ChildrenFrom(position) {
		if len(keys) == n {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// scanOrQueue scans a list of the "beneath" index, and queues the part for which the
// budget does not suffice.
func (d *Draft) scanOrQueue(list tree.Path) {
	if next := d.scan(list, ""); next != "" {
		d.lives.enqueue(map[string]tree.Value{endScan: tree.StringValue(list[1]), endFrom: tree.StringValue(next)})
	}
}

// resumeScan continues the queued scan at the path at.
func (d *Draft) resumeScan(at tree.Path, queued tree.Item) {
	list, _ := queued.Child(endScan)
	from, _ := queued.Child(endFrom)
	d.cost.charge(checkCost)
	if next := d.scan(tree.Path{livesBeneath, list.Value().Str()}, from.Value().Str()); next != "" {
		d.lives.set(at.Child(endFrom), tree.StringValue(next))
	} else {
		d.lives.remove(at)
	}
}

// sweep collects the records of removed items, continuing an unfinished pass.
func (d *Draft) sweep() {
	if !d.cost.enforced {
		d.lives.sweep(d.alive)
		return
	}
	d.cost.phase()
	from, _ := d.lives.edit.Get(atSweepFrom)
	if next := d.scan(atLives, from.Value().Str()); next != "" {
		d.lives.set(atSweepFrom, tree.StringValue(next))
		return
	}
	all, _ := d.lives.edit.Get(atLives)
	d.lives.remove(atSweepFrom)
	d.lives.set(tree.Path{livesSweep}, tree.IntValue(int64(2*all.Len())))
}

// releasedAtOnce is the number of owners above which release queues the work.
const releasedAtOnce = 16

// queueRelease detaches an item from all its owners in constant time. The owners
// still list it as a dependent until resumeRelease reaches them, but
// Draft.removeKept trusts only the item's own list.
func (l lives) queueRelease(kept life) {
	at := l.enqueue(map[string]tree.Value{endKey: tree.StringValue(kept.key)})
	l.must(l.edit.Move(tree.Path{livesOf, kept.key, lifeKeepers}, at.Child(lifeKeepers)))
}

// resumeRelease updates one owner of the queued release at the path at.
func (l lives) resumeRelease(at tree.Path, queued tree.Item) {
	l.cost.charge(recordCost)
	keepers, _ := queued.Child(lifeKeepers)
	first, ok := firstChild(keepers)
	if !ok {
		l.remove(at)
		return
	}
	key, _ := queued.Child(endKey)
	kept, keeper := key.Value().Str(), first.Key()
	l.remove(at.Child(lifeKeepers, keeper))
	if _, again := l.edit.Get(tree.Path{livesOf, kept, lifeKeepers, keeper}); !again {
		l.removeFrom(tree.Path{livesOf, keeper, lifeKeeps}, kept)
		l.settle(keeper)
	}
}
