package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"

	"example.com/gstate/tree"
)

// A lifetime record holds an item's lease, its owners and dependents, and its on-leave operations.
// The record belongs to the item, not to its path: it survives other writes to the item, ends with
// the item, and does not apply to a new item at the same path. A session that owns items has a
// record too.

// lifetimeIndex holds the lifetimes of items. It is a tree, so that snapshots and
// transaction rollbacks take constant time:
//
//	of.KEY            a record:
//	                    path     the item's path, by tree.AppendPath; absent for
//	                             a session
//	                    created  the item's creation revision; for a session, a
//	                             number unique among its records
//	                    ttl, due the lease in milliseconds, and its expiry time
//	                             once it has started
//	                    keepers  {KEY: created, ...}: owners
//	                    keeps    {KEY: created, ...}: dependents
//	                    leave    encoded on-leave operations
//	                    empty    the mark of OpDeleteWhenEmpty
//	new.KEY           null: leases granted since the last tick
//	next.KEY          null: leases that start at the next tick
//	due.MS.KEY        null: running leases, ordered by expiry time
//	beneath.KEY.KEY   null: for each path, the records at or below it that have
//	                  dependents or on-leave operations
//	ended.N           {"key", "created", "keeps", "leave", "reason"}: the queue
//	                  of pending cascades. From level 3 on it also holds
//	                  {"scan", "from"} and {"key", "keepers"}: deferred scans and detaches
//	declared          the paths of recipes; see declaration_index.go
//	last              the last N used
//	sweep             the record count that triggers the next garbage collection
//	sweep-from        the KEY at which an unfinished collection continues
//	sweep-again       null: another collection must follow the unfinished one
//
// KEY is the hash of a path, which may be too long for a key, or "s" and a session
// ID, which from level 4 on is followed by "-" and a TTL.
type lifetimeIndex struct {
	edit *tree.Edit
	cost *meter
}

// The top-level keys of the lifetime index, and the fields of a record.
const (
	indexRecords, indexNew, indexNext, indexDue = "of", "new", "next", "due"
	indexBeneath, indexEnded                    = "beneath", "ended"
	indexLast, indexSweep, indexSweepAgain      = "last", "sweep", "sweep-again"
	fieldPath, fieldCreated, fieldTTL, fieldDue = "path", "created", "ttl", "due"
	fieldOwners, fieldDependents, fieldOnLeave  = "keepers", "keeps", "leave"
	endKey, endReason                           = "key", "reason"
	endScan, endFrom, indexSweepFrom            = "scan", "from", "sweep-from"
)

// atRecords, atBeneath and atEnded are preallocated because every command reads
// them.
var atRecords, atBeneath, atEnded = tree.Path{indexRecords}, tree.Path{indexBeneath}, tree.Path{indexEnded}

var atSweepFrom, atSweepAgain = tree.Path{indexSweepFrom}, tree.Path{indexSweepAgain}

// minSweepRecords is the number of records from which a sweep runs whenever the count
// has doubled since the last one, at a constant amortized cost per record. Below
// removalLevel, that is how most stale records are collected.
const minSweepRecords = 1024

// lifetime is a decoded lifetime record.
type lifetime struct {
	key     string
	path    tree.Path
	created uint64
	// ttl is 0 if there is no lease. The field due is valid only once the lease has started.
	ttl, due uint64
	started  bool
	// hasOwners reports that the item has owners. The second flag reports that it has
	// dependents or on-leave operations.
	hasOwners, hasCascade bool
	// empty is the mark of OpDeleteWhenEmpty.
	empty emptyMark
}

// itemKey returns the record key for the item at path.
func itemKey(path tree.Path) string { return encodedItemKey(tree.AppendPath(nil, path)) }

// encodedItemKey is itemKey for a path that tree.AppendPath has encoded.
func encodedItemKey(path []byte) string {
	sum := sha256.Sum256(path)
	return hex.EncodeToString(sum[:])
}

// sessionKey returns the record key for a session.
func sessionKey(session uint64) string { return sessionPrefix + strconv.FormatUint(session, 10) }

func (l lifetime) isSession() bool { return l.path == nil }

// get returns the record with the given key and reports whether it exists.
func (l lifetimeIndex) get(key string) (lifetime, bool) {
	item, ok := l.edit.Get(tree.Path{indexRecords, key})
	if !ok {
		return lifetime{}, false
	}
	return decodeLifetime(item), true
}

// decodeLifetime decodes a lifetime record.
func decodeLifetime(item tree.Item) lifetime {
	number := func(name string) uint64 {
		member, _ := item.Child(name)
		return uint64(member.Value().Int())
	}
	has := func(name string) bool {
		_, ok := item.Child(name)
		return ok
	}
	read := lifetime{
		key: item.Key(), created: number(fieldCreated),
		ttl: number(fieldTTL), due: number(fieldDue), started: has(fieldDue),
		hasOwners: has(fieldOwners), hasCascade: has(fieldDependents) || has(fieldOnLeave),
		empty: emptyMark(number(fieldEmpty)),
	}
	if encoded, ok := item.Child(fieldPath); ok {
		read.path, _, _ = tree.ConsumePath(encoded.Value().Bytes()) // written by tree.AppendPath
	}
	return read
}

// ofItem returns the record of the item at path with the given creation revision,
// creating the record if necessary. It first ends any stale record of an earlier
// item there.
func (l lifetimeIndex) ofItem(path tree.Path, created uint64) lifetime {
	l.endStale(path, created)
	key := itemKey(path)
	if existing, ok := l.get(key); ok {
		return existing
	}
	l.set(tree.Path{indexRecords, key}, tree.ObjectValue(map[string]tree.Value{
		fieldPath:    tree.BytesValue(tree.AppendPath(nil, path)),
		fieldCreated: tree.IntValue(int64(created)),
	}))
	made, _ := l.get(key)
	return made
}

// endStale ends the record at path if it belongs to an item with a different
// creation revision.
func (l lifetimeIndex) endStale(path tree.Path, created uint64) {
	if old, ok := l.get(itemKey(path)); ok && old.created != created {
		l.end(old, ReasonKeeper)
	}
}

// end deletes a record and queues its cascade, if any, for Draft.cascade.
func (l lifetimeIndex) end(ended lifetime, reason Reason) {
	l.cost.charge(recordCost + pathCost(ended.path))
	l.endLease(ended)
	l.detach(ended)
	if ended.hasCascade {
		l.queueCascade(ended, reason)
	}
	l.remove(tree.Path{indexRecords, ended.key})
}

// prune deletes a record that has no lease, owners, dependents, on-leave
// operations or mark.
func (l lifetimeIndex) prune(key string) {
	if left, ok := l.get(key); ok && left.ttl == 0 && !left.hasOwners && !left.hasCascade && left.empty == unmarked {
		l.remove(tree.Path{indexRecords, key})
	}
}

// sweepDue reports whether there are enough records to collect the stale ones.
func (l lifetimeIndex) sweepDue() bool {
	all, _ := l.edit.Get(atRecords)
	if _, unfinished := l.edit.Get(atSweepFrom); unfinished || all.Len() < minSweepRecords {
		return unfinished
	}
	least, _ := l.edit.Get(tree.Path{indexSweep})
	return all.Len() >= int(least.Value().Int())
}

// sweep ends all records whose items no longer exist. It has no budget, and is used only below
// costLevel.
func (l lifetimeIndex) sweep(alive func(lifetime) bool) {
	all, _ := l.edit.Get(atRecords)
	var stale []string
	for key, item := range all.Children() {
		if !alive(decodeLifetime(item)) {
			stale = append(stale, key)
		}
	}
	left := all.Len() - len(stale)
	for _, key := range stale {
		over, _ := l.get(key)
		l.end(over, ReasonKeeper)
	}
	l.set(tree.Path{indexSweep}, tree.IntValue(int64(2*left)))
}

// set writes a value to the lifetime index.
func (l lifetimeIndex) set(path tree.Path, value tree.Value) { l.must(l.edit.Set(path, value)) }

// remove deletes a path from the lifetime index, if it exists.
func (l lifetimeIndex) remove(path tree.Path) { l.must(l.edit.Delete(path)) }

// removeFrom deletes key from a list, and deletes the list if it becomes empty.
func (l lifetimeIndex) removeFrom(list tree.Path, key string) {
	l.remove(list.Child(key))
	if item, ok := l.edit.Get(list); ok && item.Len() == 0 {
		l.remove(list)
	}
}

// list returns a copy of a list's keys, so the caller may modify the list while
// iterating.
func (l lifetimeIndex) list(path tree.Path) []string { return l.first(path, math.MaxInt) }

// first returns the first n keys of a list.
func (l lifetimeIndex) first(path tree.Path, n int) []string { return l.keysFrom(path, "", n) }

// must panics on an error that only a bug can cause, since all paths and values
// written to the index are valid. batch.run recovers the panic and stops the
// machine.
func (l lifetimeIndex) must(err error) {
	if err != nil {
		panic(fmt.Sprintf("lifetime index: %v", err))
	}
}

// alive reports whether the item that l describes still exists. A session counts as
// alive until its record is ended.
func (d *Draft) alive(l lifetime) bool {
	if l.isSession() {
		return true
	}
	item, ok := d.edit.Get(l.path)
	return ok && item.Created() == l.created
}

// itemAt returns the item at path, or an error that names the operation if it is missing.
func (d *Draft) itemAt(kind OperationKind, path tree.Path) (tree.Item, error) {
	item, ok := d.edit.Get(path)
	if !ok {
		return tree.Item{}, &tree.PathError{Op: kind.String(), Path: path, Err: tree.ErrNotFound}
	}
	return item, nil
}

// lifetimeOf returns the lifetime record of the item at path, creating the record if necessary.
func (d *Draft) lifetimeOf(path tree.Path, item tree.Item) lifetime {
	d.cost.charge(recordCost + 4*pathCost(path))
	of := d.lifetimes.ofItem(path, item.Created())
	if item.Created() > d.edit.Revision() {
		d.newRecords = append(d.newRecords, of)
	}
	return of
}

// lifetimeAt returns the lifetime record of the item at path, creating the record if necessary. It
// fails if the item does not exist.
func (d *Draft) lifetimeAt(kind OperationKind, path tree.Path) (lifetime, error) {
	item, err := d.itemAt(kind, path)
	if err != nil {
		return lifetime{}, err
	}
	return d.lifetimeOf(path, item), nil
}
