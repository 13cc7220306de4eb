package fsm

import (
	"encoding/hex"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The idempotency keys are this branch of the lifetime index, where N is the revision of the index that stored a key:
//
//	keys.of.GROUP.order.N   an inline key: Key.ID, Key.Request and the encoded Answer, as bytes;
//	                        or a split key: its ID, as hexadecimal text
//	keys.of.GROUP.ids.ID    the rest of a split key: Key.Request and the encoded Answer
//	keys.forgotten          the highest revision of a command whose key is not known
//	keys.aged               {"last", "due"}: the keys up to N = last expire at the time due
//
// New keys are split below InlineKeyLevel, and inline from that level on. IDs are random, so each split key
// copies its own pages of "ids". Inline keys are added at one end of "order" and removed at the other, so the
// commands of a batch share the pages that they copy. A keyIndex finds them by ID.
//
// idempotency_displaced.go describes the rest of the branch.
//
// Raising the level converts nothing: a split key keeps its place in "order" until it is discarded.
const indexKeys, keyIDs, keyOrder = "keys", "ids", "order"

var atKeys, atForgotten, atAged = tree.Path{indexKeys, "of"}, tree.Path{indexKeys, "forgotten"}, tree.Path{indexKeys, "aged"}

// keyID is the type of Key.ID.
type keyID = [16]byte

// keyGroup is the number of a group of callers. It is below KeyCallers.
type keyGroup uint8

func groupOf(k protocol.Key) keyGroup { return keyGroup(k.Caller % protocol.KeyCallers) }

// keyGroupNames holds the GROUP of each group.
var keyGroupNames = func() (names [protocol.KeyCallers]string) {
	for g := range names {
		names[g] = "c" + strconv.Itoa(g)
	}
	return names
}()

// parseKeyGroup returns the group with the given name, and reports whether there is one.
func parseKeyGroup(name string) (keyGroup, bool) {
	if name == "" {
		return 0, false
	}
	g, err := strconv.ParseUint(name[1:], 10, 8)
	return keyGroup(g), err == nil && g < protocol.KeyCallers && keyGroupNames[g] == name
}

// keyRecord is the value that holds a key's Answer.
type keyRecord struct {
	value tree.Value
	// inline reports that the value begins with the key's ID.
	inline bool
}

// storedKey is a decoded keyRecord.
type storedKey struct {
	request [16]byte
	answer  protocol.Answer
}

// decode decodes r. The error wraps tree.ErrCorrupt.
func (r keyRecord) decode() (stored storedKey, err error) {
	d := protocol.Decoder{Rest: r.value.Bytes()}
	if r.inline {
		d.Bytes(uint64(len(keyID{})))
	}
	copy(stored.request[:], d.Bytes(uint64(len(stored.request))))
	stored.answer = protocol.DecodeAnswer(&d)
	return stored, d.End()
}

// inlineID returns the ID in an entry of "order", and reports whether the entry is an inline key.
func inlineID(entry tree.Value) (id keyID, inline bool) {
	n, _ := entry.Reader().Read(id[:]) // a value of another kind has no bytes
	return id, n == len(id)
}

// keyNumber returns the N of an entry of "order".
func keyNumber(entry tree.Item) uint64 {
	n, _ := strconv.ParseUint(entry.Key(), 10, 64)
	return n
}

// findKey returns the record of key in all, which is the item at atKeys, and reports whether there is one.
func findKey(all tree.Item, index *keyIndex, key protocol.Key) (keyRecord, bool) {
	group, _ := all.Child(keyGroupNames[groupOf(key)])
	order, _ := group.Child(keyOrder)
	ids, split := group.Child(keyIDs)
	if split {
		if rest, found := ids.Child(hex.EncodeToString(key.ID[:])); found {
			return keyRecord{value: rest.Value()}, true
		}
	}
	if order.Len() == ids.Len() {
		return keyRecord{}, false // the group has no inline keys
	}
	entry, found := index.find(order, groupOf(key), key.ID)
	return keyRecord{value: entry, inline: true}, found
}

// storeKey stores the answer to the first command with key, and discards old keys to make room. If the
// capacity was lowered, the excess is discarded over many commands.
func (l lifetimeIndex) storeKey(key protocol.Key, answer protocol.Answer, level protocol.Level) {
	before, _ := l.measureKeys()
	group, n := keyGroupNames[groupOf(key)], l.edit.Revision()+1
	entry := tree.Path{atKeys[0], atKeys[1], group, keyOrder, strconv.FormatUint(n, 10)}
	var buffer [96]byte // enough for most answers
	record := protocol.AppendAnswer(append(append(buffer[:0], key.ID[:]...), key.Request[:]...), answer)
	if l.inlineKeys {
		l.set(entry, tree.BytesValue(record))
		l.keys.add(groupOf(key), key.ID, n)
	} else {
		id := hex.EncodeToString(key.ID[:])
		l.set(tree.Path{atKeys[0], atKeys[1], group, keyIDs, id}, tree.BytesValue(record[len(key.ID):]))
		l.set(entry, tree.StringValue(id))
	}
	size, largest := l.measureKeys()
	for limit := max(int64(min(key.Capacity, MaxKeyBytes)), before-(size-before), 0); size > limit; size, largest = l.measureKeys() {
		id, _ := l.forgetOldestKey(largest, n)
		if level >= protocol.DisplacedKeyLevel {
			l.keepHash(id, key.Capacity)
		}
	}
}

// forgetOldestKey discards the oldest key of a group if its N is at most last. It returns that key's ID, and whether it did.
func (l lifetimeIndex) forgetOldestKey(name string, last uint64) (keyID, bool) {
	at := tree.Path{atKeys[0], atKeys[1], name, keyOrder, ""}
	order, _ := l.edit.Get(at[:len(at)-1])
	oldest, exists := firstChild(order)
	if !exists {
		return keyID{}, false
	}
	n, alone, record := keyNumber(oldest), order.Len() == 1, keyRecord{value: oldest.Value()}
	if n > last {
		return keyID{}, false
	}
	at[len(at)-1] = oldest.Key()
	id, inline := inlineID(record.value)
	if inline {
		group, _ := parseKeyGroup(name)
		l.keys.remove(group, id, n)
		record.inline = true
	} else {
		ids := tree.Path{atKeys[0], atKeys[1], name, keyIDs}
		split, _ := l.edit.Get(ids)
		id, record, _ = resolveKeyEntry(oldest.Value(), split)
		l.removeFrom(ids, oldest.Value().Str())
	}
	stored, _ := record.decode() // written by storeKey, or checked by indexStoredKeys
	l.forgetKeysUpTo(stored.answer.Revision)
	if alone {
		l.removeFrom(atKeys, name)
	} else {
		l.remove(at)
	}
	return id, true
}

// forgetKeysUpTo records that the commands up to revision may have had keys that are not stored.
func (l lifetimeIndex) forgetKeysUpTo(revision uint64) {
	if forgotten, _ := l.edit.Get(atForgotten); int64(revision) > forgotten.Value().Int() {
		l.set(atForgotten, tree.IntValue(int64(revision)))
	}
}

// expireKeys discards the keys that are older than a tick of SessionTTL ago. A key cannot record the
// time of its own command, because the clock of an idle cluster is up to a day behind.
func (l lifetimeIndex) expireKeys(now uint64) {
	if due, ok := l.edit.Get(atAged.Child(fieldDue)); ok && uint64(due.Value().Int()) > now {
		return
	}
	aged, _ := l.edit.Get(atAged.Child(indexLast))
	last := uint64(aged.Value().Int())
	for _, name := range l.list(atKeys) {
		for more := true; more; {
			_, more = l.forgetOldestKey(name, last)
		}
	}
	hashesLeft := l.expireHashes()
	l.remove(atAged)
	_, left := l.edit.Get(atKeys)
	if left || hashesLeft {
		l.set(atAged.Child(indexLast), tree.IntValue(int64(l.edit.Revision())))
		l.set(atAged.Child(fieldDue), tree.IntValue(int64(now+protocol.SessionTTL)))
	}
}

func (l lifetimeIndex) measureKeys() (total int64, largest string) {
	all, _ := l.edit.Get(atKeys)
	return measureKeys(all)
}

// measureKeys returns the size of all, which is the item at atKeys, and the name of its largest group.
//
// Replicas evict by these sizes, so unlike tree.Item.Memory they must not change without a new feature level. An
// inline key counts as if it were split, so that all levels keep the same keys. The difference covers the keyIndex.
func measureKeys(all tree.Item) (total int64, largest string) {
	if !all.Exists() {
		return 0, ""
	}
	// A split key has its ID twice in hexadecimal, and an inline key has it once in binary.
	const splitExtraBytes = 3 * len(keyID{})
	const (
		bytesPerItem    = 192 // the memory of an item that is not packed, without its key and content
		roundingDivisor = 8   // the allocator's rounding adds an eighth to keys and content
	)
	size := func(items, bytes int) int64 {
		return bytesPerItem*int64(1+items) + int64(bytes) + int64(bytes)/roundingDivisor
	}
	allItems, allBytes, most := all.Count(), all.Bytes(), int64(0)
	for name, group := range all.Children() {
		items, bytes := group.Count(), group.Bytes()
		var extraItems, extraBytes int
		if group.Len() == 1 { // the group has only "order", and "ids" counts too
			inline := items - 1
			extraItems, extraBytes = 1+inline, len(keyIDs)+inline*splitExtraBytes
		} else {
			ids, _ := group.Child(keyIDs)
			inline := items - 2 - 2*ids.Len()
			extraItems, extraBytes = inline, inline*splitExtraBytes
		}
		allItems, allBytes = allItems+extraItems, allBytes+extraBytes
		if own := size(items+extraItems, bytes+extraBytes); own > most {
			largest, most = name, own
		}
	}
	return size(allItems, allBytes), largest
}
