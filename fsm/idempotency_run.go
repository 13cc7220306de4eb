package fsm

import (
	"bytes"

	"example.com/gstate/tree"
)

// Storing a key as an item, and discarding another, costs about as much as the write that the key belongs to.
// From keyRunLevel on, the keys of one group that follow each other in a log entry therefore share an item of "order",
// and are discarded together. Such a run takes as much of Key.Capacity as its keys would alone, so the keys' branch counts them:
//
//	keys.shared.GROUP   how many of the group's keys are not the first of their item; absent if 0
var atShared = tree.Path{indexKeys, "shared"}

// Replicas end runs by these numbers, so they must not change without a new feature level.
const (
	// maxRunKeys and maxRunBytes bound a search in one run.
	maxRunKeys, maxRunBytes = 32, 2 << 10
	// capacityPerRunKey limits a run to about a sixteenth of Key.Capacity, so that discarding one leaves the recent keys.
	capacityPerRunKey = 8 << 10
)

// keyRun is new keys of one group.
type keyRun struct {
	group keyGroup
	keys  inlineKeys
	count int
	// capacity is Key.Capacity of the last one.
	capacity uint64
}

// inlineKeys is one or more inline keys in a row.
type inlineKeys []byte

// all yields each key. It stops before a malformed one.
func (k inlineKeys) all(yield func(keyID, keyRecord) bool) {
	for d := (decoder{rest: k}); len(d.rest) > 0; {
		key := d.rest
		d.bytes(uint64(len(keyID{}) + len(storedKey{}.request)))
		decodeAnswer(&d)
		if d.err != nil || !yield(keyID(key), keyRecord(key[len(keyID{}):len(key)-len(d.rest)])) {
			return
		}
	}
}

// find returns the record of the key with the given ID, and reports whether there is one.
func (k inlineKeys) find(id keyID) (keyRecord, bool) {
	if !bytes.Contains(k, id[:]) { // usual, and much faster than decoding
		return nil, false
	}
	for other, record := range k.all {
		if other == id {
			return record, true
		}
	}
	return nil, false
}

// findKey is like the function findKey, but includes the keys that are not stored yet.
func (b *batch) findKey(key Key) (keyRecord, bool) {
	if b.newKeys.group == key.group() {
		record, found := b.newKeys.keys.find(key.ID)
		if found {
			return bytes.Clone(record), true // the buffer is reused
		}
	}
	all, _ := b.draft.lifetimes.edit.Get(atKeys)
	return findKey(all, b.draft.lifetimes.keys, key)
}

// addKey keeps the answer to the first command with key, which is stored by the end of the entry. The caller must commit the lifetime index.
func (b *batch) addKey(key Key, answer Answer) {
	run := &b.newKeys
	if run.count > 0 && run.group != key.group() {
		b.storeNewKeys()
	}
	run.keys = appendAnswer(append(append(run.keys, key.ID[:]...), key.Request[:]...), answer)
	run.group, run.count, run.capacity = key.group(), run.count+1, key.Capacity
	if b.state.Level < keyRunLevel || uint64(run.count) >= min(maxRunKeys, key.Capacity/capacityPerRunKey) || len(run.keys) >= maxRunBytes {
		b.storeNewKeys()
	}
}

// endKeyRun stores and commits the keys that are not stored yet. It must precede whatever else reads the keys' branch.
func (b *batch) endKeyRun() {
	if b.newKeys.count > 0 {
		b.storeNewKeys()
		b.draft.lifetimes.edit.Commit()
	}
}

func (b *batch) storeNewKeys() {
	b.draft.lifetimes.storeKeys(b.newKeys, b.state.Level)
	b.newKeys = keyRun{keys: b.newKeys.keys[:0]}
}

// countShared adds n to the number of shared keys of the named group.
func (l lifetimeIndex) countShared(name string, n int) {
	if n == 0 {
		return
	}
	at := tree.Path{atShared[0], atShared[1], name}
	before, _ := l.edit.Get(at)
	count := before.Value().Int() + int64(n)
	if count == 0 {
		l.removeFrom(atShared, name)
	} else {
		l.set(at, tree.IntValue(count))
	}
}
