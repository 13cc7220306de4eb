package fsm

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// indexStoredKeys checks the idempotency keys in the lifetime index of a snapshot, and returns their index.
// The code in idempotency_store.go relies on all that it checks. The error wraps tree.ErrCorrupt.
func indexStoredKeys(lives *tree.Tree, level protocol.Level) (*keyIndex, error) {
	index := new(keyIndex)
	all, exists := lives.Get(atKeys)
	if exists && all.Len() == 0 {
		return nil, fmt.Errorf("%w: the list of groups is empty", tree.ErrCorrupt)
	}
	for name, stored := range all.Children() {
		group, known := parseKeyGroup(name)
		if !known {
			return nil, fmt.Errorf("%w: unknown group %q", tree.ErrCorrupt, name)
		}
		numbers, err := checkKeyGroup(stored, lives.Revision(), level)
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", name, err)
		}
		index.groups[group].numbers = numbers
	}
	err := index.displaced.load(lives, level)
	if err != nil {
		return nil, fmt.Errorf("displaced keys: %w", err)
	}
	return index, nil
}

// load checks the hashes of the displaced keys in a lifetime index, and adds them to x, which is empty.
func (x *displacedIndex) load(lives *tree.Tree, level protocol.Level) error {
	chunks, exists := lives.Get(atDisplaced)
	if exists && (level < protocol.DisplacedKeyLevel || chunks.Len() == 0 || chunks.Len() > maxChunks) {
		return fmt.Errorf("%w: %d chunks at feature level %d", tree.ErrCorrupt, chunks.Len(), level)
	}
	// Each chunk began with a key, and each key with a revision.
	highest := lives.Revision()
	if exists {
		_, newest := chunkRange(chunks)
		if newest < uint64(chunks.Len()) || newest > highest {
			return fmt.Errorf("%w: the last of %d chunks is %d, at revision %d", tree.ErrCorrupt, chunks.Len(), newest, highest)
		}
		highest = newest
	}
	closed, _ := lives.Get(atClosed)
	if uint64(closed.Value().Int()) > highest {
		return fmt.Errorf("%w: the closed chunk %d is beyond %d", tree.ErrCorrupt, closed.Value().Int(), highest)
	}
	number := highest - uint64(chunks.Len())
	var buffer chunkBuffer
	for name, chunk := range chunks.Children() {
		number++
		size := chunk.Value().Reader().Len()
		if name != strconv.FormatUint(number, 10) || size == 0 || size > len(buffer) || size%keyHashBytes != 0 {
			return fmt.Errorf("%w: expected chunk %d, got %q with %d bytes", tree.ErrCorrupt, number, name, size)
		}
		for hash := range slices.Chunk(buffer.read(chunk), keyHashBytes) {
			x.add(keyHash(binary.BigEndian.Uint64(hash)), number)
		}
	}
	return nil
}

// checkKeyGroup checks one group in a lifetime index of the given revision, and returns the N of each inline key.
func checkKeyGroup(group tree.Item, revision uint64, level protocol.Level) (map[keyID]uint64, error) {
	order, _ := group.Child(keyOrder)
	ids, _ := group.Child(keyIDs)
	inline, split := make(map[keyID]uint64), make(map[keyID]bool)
	for name, entry := range order.Children() {
		n := keyNumber(entry)
		if n == 0 || n > revision || strconv.FormatUint(n, 10) != name {
			return nil, fmt.Errorf("%w: %q is not a revision from 1 to %d", tree.ErrCorrupt, name, revision)
		}
		id, record, ok := resolveKeyEntry(entry.Value(), ids)
		if !ok || record.inline && level < protocol.InlineKeyLevel {
			return nil, fmt.Errorf("%w: entry %d is not a key of feature level %d", tree.ErrCorrupt, n, level)
		}
		if _, err := record.decode(); err != nil {
			return nil, fmt.Errorf("%w: entry %d has a malformed result: %v", tree.ErrCorrupt, n, err)
		}
		switch {
		case inline[id] != 0 || split[id]:
			return nil, fmt.Errorf("%w: entry %d repeats the ID %x", tree.ErrCorrupt, n, id)
		case record.inline:
			inline[id] = n
		default:
			split[id] = true
		}
	}
	items := 1 + order.Len()
	if len(split) > 0 {
		items += 1 + len(split)
	}
	if order.Len() == 0 || group.Count() != items {
		return nil, fmt.Errorf("%w: %d items for %d keys", tree.ErrCorrupt, group.Count(), order.Len())
	}
	return inline, nil
}

// resolveKeyEntry returns the ID and the record of an entry of "order", and reports whether it has both.
func resolveKeyEntry(entry tree.Value, ids tree.Item) (keyID, keyRecord, bool) {
	if id, inline := inlineID(entry); inline {
		return id, keyRecord{value: entry, inline: true}, true
	}
	id, err := hex.DecodeString(entry.Str())
	if err != nil || len(id) != len(keyID{}) || hex.EncodeToString(id) != entry.Str() {
		return keyID{}, keyRecord{}, false
	}
	rest, found := ids.Child(entry.Str())
	return keyID(id), keyRecord{value: rest.Value()}, found
}
