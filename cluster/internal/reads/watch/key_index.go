package watch

import (
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// keyIndex lists the entries of a collection by their keys on one axis. Unlike a tree.Index, it can have an entry several times.
type keyIndex struct {
	axis *tree.Route
	path tree.Path // of the collection
	keys map[uint64]postings
	// entries is the length of the collection.
	entries int
	// mostKeys is the greatest length of keys so far, because a map does not shrink. bytes is the memory of the postings.
	mostKeys int
	bytes    int64
}

// postings has the entries with one key, as paths within the collection. Those are the entries in added, less those
// in removed. Removals are applied together, so that each is cheap in a long list too.
type postings struct{ added, removed []string }

const (
	// Estimated heap sizes, in bytes, of a key's slot in the map, and of an element of postings without its text.
	indexKeyMemory, postingMemory = 112, 32
	// indexGrowthStep is the number of bytes by which an index grows before it asks the account again.
	indexGrowthStep = 64 << 10
)

func newKeyIndex(axis *tree.Route, path tree.Path) *keyIndex {
	return &keyIndex{axis: axis, path: path, keys: make(map[uint64]postings)}
}

func (x *keyIndex) memory() int64 { return x.bytes + indexKeyMemory*int64(x.mostKeys) }

// update takes x from one tree to another. It calls charge with its memory as it grows, and at the end.
// If charge fails, x stops growing and is unusable.
func (x *keyIndex) update(old, new *tree.Tree, charge func(bytes int64) error) (err error) {
	charged := x.memory()
	x.axis.KeyChanges(old, new, func(entry tree.Path, from, to []uint64, _ bool) {
		if err != nil || slices.Equal(from, to) {
			return
		}
		x.move(strings.Clone(entry[len(x.path):].String()), from, to) // a key can point into the storage of its siblings
		if x.memory() > charged+indexGrowthStep {
			charged = x.memory()
			err = charge(charged)
		}
	})
	if err != nil {
		return err
	}
	return charge(x.memory())
}

// move changes the keys of an entry.
func (x *keyIndex) move(entry string, from, to []uint64) {
	if len(from) == 0 {
		x.entries++
	} else if len(to) == 0 {
		x.entries--
	}
	for _, key := range from {
		if lacks(to, key) {
			x.remove(key, entry)
		}
	}
	for _, key := range to {
		if lacks(from, key) {
			p := x.keys[key]
			p.added = append(p.added, entry)
			x.keys[key], x.bytes = p, x.bytes+postingBytes(entry)
		}
	}
	x.mostKeys = max(x.mostKeys, len(x.keys))
}

func postingBytes(entry string) int64 { return postingMemory + int64(len(entry)) }

func (x *keyIndex) remove(key uint64, entry string) {
	p := x.keys[key]
	p.removed, x.bytes = append(p.removed, entry), x.bytes+postingBytes(entry)
	if 2*len(p.removed) >= len(p.added) {
		for _, gone := range p.removed {
			x.bytes -= 2 * postingBytes(gone)
		}
		p = postings{added: p.remaining()}
	}
	if len(p.added) == 0 {
		delete(x.keys, key)
	} else {
		x.keys[key] = p
	}
}

// remaining returns the entries that have been added more often than removed. It sorts p.
func (p postings) remaining() []string {
	slices.Sort(p.added)
	slices.Sort(p.removed)
	remaining, removed := make([]string, 0, len(p.added)-len(p.removed)), p.removed
	for _, entry := range p.added {
		if len(removed) > 0 && removed[0] == entry {
			removed = removed[1:]
		} else {
			remaining = append(remaining, entry)
		}
	}
	return remaining
}

// count returns the number of entries with each of the keys, summed over the keys.
func (x *keyIndex) count(keys []uint64) (n int) {
	for _, key := range keys {
		p := x.keys[key]
		n += len(p.added) - len(p.removed)
	}
	return n
}

// find returns the entries that have one of the keys. It may repeat some, and add some that have lost their key.
func (x *keyIndex) find(keys []uint64) (entries []tree.Path, _ error) {
	for _, key := range keys {
		for _, entry := range x.keys[key].added {
			relative, err := tree.ParsePath(entry)
			if err != nil {
				return nil, err
			}
			entries = append(entries, slices.Concat(x.path, relative))
		}
	}
	return entries, nil
}
