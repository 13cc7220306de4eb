package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Some lists in the lifetime index are unbounded: the owners in a removed subtree, the owners of
// one item, and the list of all records. From CostLevel on, a command processes such a list until
// its cleanup budget is spent, and queues the rest in the index. Meanwhile a removed item keeps its
// record, which is harmless because a record includes its item's creation revision.

// scan ends the records in list whose items no longer exist, starting at the given key. It returns
// the key at which to continue if the budget runs out, and otherwise "".
func (d *Draft) scan(list tree.Path, from string) (next string) {
	const chunk = 256
	for {
		keys := d.lifetimes.keysFrom(list, from, chunk+1)
		d.cost.charge(int64(len(keys)) * protocol.LookupCost)
		for _, key := range keys[:min(len(keys), chunk)] {
			if d.cost.paused() {
				return key
			}
			listed, ok := d.lifetimes.get(key)
			d.cost.charge(protocol.CheckCost + pathCost(listed.path))
			if ok && !d.alive(listed) {
				d.lifetimes.end(listed, ReasonKeeper)
			}
		}
		if len(keys) <= chunk {
			return ""
		}
		from = keys[chunk]
	}
}

// keysFrom returns up to n keys of list, starting at the given key, or at the first if that key is
// empty.
func (l lifetimeIndex) keysFrom(list tree.Path, from string, n int) []string {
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

// scanOrQueue scans a list of the "beneath" index, and queues the rest if the budget runs out.
func (d *Draft) scanOrQueue(list tree.Path) {
	if next := d.scan(list, ""); next != "" {
		d.lifetimes.enqueue(map[string]tree.Value{endScan: tree.StringValue(list[1]), endFrom: tree.StringValue(next)})
	}
}

// resumeScan continues a queued scan. at is its location in the queue.
func (d *Draft) resumeScan(at tree.Path, queued tree.Item) {
	list, _ := queued.Child(endScan)
	from, _ := queued.Child(endFrom)
	d.cost.charge(protocol.CheckCost)
	if next := d.scan(tree.Path{indexBeneath, list.Value().Str()}, from.Value().Str()); next != "" {
		d.lifetimes.set(at.Child(endFrom), tree.StringValue(next))
	} else {
		d.lifetimes.remove(at)
	}
}

// sweep collects the records of removed items below OrderedLevel, continuing an unfinished pass.
func (d *Draft) sweep() {
	if !d.cost.enforced {
		d.lifetimes.sweep(d.alive)
		return
	}
	d.cost.phase()
	from, _ := d.lifetimes.edit.Get(atSweepFrom)
	if next := d.scan(atRecords, from.Value().Str()); next != "" {
		d.lifetimes.set(atSweepFrom, tree.StringValue(next))
		return
	}
	all, _ := d.lifetimes.edit.Get(atRecords)
	d.lifetimes.remove(atSweepFrom)
	d.lifetimes.set(tree.Path{indexSweep}, tree.IntValue(int64(2*all.Len())))
	if _, again := d.lifetimes.edit.Get(atSweepAgain); again {
		d.lifetimes.remove(atSweepAgain)
		d.requestSweep()
	}
}

// maxImmediateDetach is the most owners that an item is detached from immediately. With more, the work
// is queued.
const maxImmediateDetach = 16

// queueDetach detaches an item from all its owners in constant time. The owners still list the
// item as a dependent until resumeDetach reaches them. That is safe because Draft.removeDependent
// checks the item's own list of owners.
func (l lifetimeIndex) queueDetach(dependent lifetime) {
	at := l.enqueue(map[string]tree.Value{endKey: tree.StringValue(dependent.key)})
	l.must(l.edit.Move(tree.Path{indexRecords, dependent.key, fieldOwners}, at.Child(fieldOwners)))
}

// resumeDetach updates the next owner of an item that queueDetach detached.
func (l lifetimeIndex) resumeDetach(at tree.Path, queued tree.Item) {
	l.cost.charge(protocol.RecordCost)
	owners, _ := queued.Child(fieldOwners)
	first, ok := firstChild(owners)
	if !ok {
		l.remove(at)
		return
	}
	key, _ := queued.Child(endKey)
	dependent, owner := key.Value().Str(), first.Key()
	l.remove(at.Child(fieldOwners, owner))
	if _, again := l.edit.Get(tree.Path{indexRecords, dependent, fieldOwners, owner}); !again {
		l.removeFrom(tree.Path{indexRecords, owner, fieldDependents}, dependent)
		l.cleanUp(owner)
	}
}
