package fsm

import (
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The key of a lifetime record has one of three forms, which sort in this order:
//
//	hashed    the hexadecimal hash of the item's path; see itemKey
//	ordered   "p", and then each key of the path after its length, which is one UTF-8 character
//	session   "s" and a session ID, which from level 4 on is followed by "-" and a TTL
//
// From OrderedLevel on, the new record of an item gets an ordered key. The records of a subtree are then
// adjacent, so a removal finds them without visiting others, and a record need not store its path. A sweep
// converts the hashed records of earlier levels, except those to which other entries refer.
const orderedPrefix = "p"

func isHashedKey(key string) bool { return key < orderedPrefix }

// isPlainKey reports whether key is ordered and contains its whole path.
func isPlainKey(key string) bool {
	return len(key) <= protocol.MaxPlainKey && strings.HasPrefix(key, orderedPrefix)
}

// keyRange selects the records whose ordered keys have it as a prefix, unless it is hashedRange.
type keyRange string

// hashedRange selects all hashed records, and orderedRange all ordered ones.
const hashedRange, orderedRange keyRange = "", orderedPrefix

// rangeOf returns the range of the ordered records at and below path. If the path is too long, exact is
// false, and the range includes other paths with the same beginning.
func rangeOf(path tree.Path) (r keyRange, exact bool) {
	key := append(make([]byte, 0, protocol.MaxRecordKey), orderedPrefix...)
	for _, name := range path {
		key = append(utf8.AppendRune(key, rune(len(name))), name...)
		if len(key) > protocol.MaxPlainKey {
			end := protocol.MaxPlainKey
			for !utf8.RuneStart(key[end]) {
				end--
			}
			return keyRange(key[:end]), false
		}
	}
	return keyRange(key), true
}

func orderedKey(path tree.Path) string {
	r, exact := rangeOf(path)
	if exact {
		return string(r)
	}
	return string(r) + itemKey(path)
}

// appendKeyPath appends the path in a plain key to dst. The result shares memory with key.
func appendKeyPath(dst tree.Path, key string) tree.Path {
	for key = key[len(orderedPrefix):]; key != ""; {
		length, start := utf8.DecodeRuneInString(key)
		end := min(start+int(length), len(key))
		dst, key = append(dst, key[start:end]), key[end:]
	}
	return dst
}

func (r keyRange) contains(key string) bool {
	if r == hashedRange {
		return isHashedKey(key)
	}
	return strings.HasPrefix(key, string(r))
}

// widen returns the narrowest range that contains r and key, which must both be ordered.
func (r keyRange) widen(key string) keyRange {
	for !r.contains(key) {
		_, size := utf8.DecodeLastRuneInString(string(r))
		r = r[:len(r)-size]
	}
	return r
}

// from iterates over the records in r, starting at the given key, or at the first if that key is empty.
func (r keyRange) from(records tree.Item, start string) iter.Seq2[string, tree.Item] {
	return func(yield func(string, tree.Item) bool) {
		first := max(start, string(r))
		if first == "" {
			first = "0" // the lowest key
		}
		for key, record := range records.ChildrenFromKey(first) {
			if !r.contains(key) || !yield(key, record) {
				return
			}
		}
	}
}

// occupied reports whether r has a record.
func (r keyRange) occupied(records tree.Item) bool {
	for range r.from(records, "") {
		return true
	}
	return false
}

// count returns the number of records in r.
func (r keyRange) count(records tree.Item) int {
	if r == hashedRange {
		return records.Position(orderedPrefix)
	}
	return records.Position(string(r)+"\xff") - records.Position(string(r)) // UTF-8 has no such byte
}

// findRecord returns the record for path and its key. If there is none, it returns the key that a new one gets.
func findRecord(records tree.Item, path tree.Path, ordered bool) (key string, record tree.Item) {
	if ordered {
		key = orderedKey(path)
		record, _ = records.Child(key)
		if record.Exists() || !hasHashed(records) {
			return key, record
		}
	}
	hashed := itemKey(path)
	record, _ = records.Child(hashed)
	if record.Exists() || !ordered {
		key = hashed
	}
	return key, record
}

// visitRecords visits the records of item, which is at root, and of its descendants, and possibly stale records
// below root. It reads either the records that may belong to the subtree or its items, whichever is cheaper.
// A path is valid only during the call of visit.
func visitRecords(records tree.Item, root tree.Path, item tree.Item, visit func(path tree.Path, record tree.Item)) {
	keys, _ := rangeOf(root)
	path := slices.Grow(slices.Clip(root), 4) // a copy
	if keys.count(records)+hashedRange.count(records) > 2*item.Count() {
		walk(path, item, func(path tree.Path) {
			if _, record := findRecord(records, path, true); record.Exists() {
				visit(path, record)
			}
		})
		return
	}
	for _, r := range []keyRange{hashedRange, keys} {
		for key, record := range r.from(records, "") {
			if isPlainKey(key) {
				path = appendKeyPath(path[:0], key)
			} else {
				path = decodeLifetime(record).path
			}
			if path.HasPrefix(root) {
				visit(path, record)
			}
		}
	}
}

// walk visits the paths of item and its descendants. It may write to the spare capacity of path.
func walk(path tree.Path, item tree.Item, visit func(tree.Path)) {
	visit(path)
	for key, child := range item.Children() {
		walk(append(path, key), child, visit)
	}
}

// hasHashed is a faster hashedRange.occupied.
func hasHashed(records tree.Item) bool {
	for key := range records.Children() {
		return isHashedKey(key)
	}
	return false
}

// recordAt returns the record for path, which may be that of a removed item, or the zero Item.
func (s State) recordAt(path tree.Path) tree.Item {
	records, _ := s.Lives.Get(atRecords)
	_, record := findRecord(records, path, s.Level >= protocol.OrderedLevel)
	return record
}

// at returns the record for path, which may be that of a removed item, and reports whether it exists. If not,
// the result has the key and the path of a new record.
func (l lifetimeIndex) at(path tree.Path) (lifetime, bool) {
	key, record := findRecord(l.records(), path, l.ordered)
	found := decodeFields(record)
	found.key, found.path = key, path
	return found, record.Exists()
}
