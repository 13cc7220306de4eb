package tree

const (
	// packedItemMemory is the overhead of a packed item, and blockMemory that of a block.
	packedItemMemory, blockMemory = 12, 48
	// maxCredited is the number of packed children, along one path, that count at their packed size. A write
	// can unpack every parent on its path, and package fsm reserves memory for that with each write. A
	// higher number would estimate large records more closely, but make all those reservations larger.
	maxCredited = 16
	// maxFlatBytes is the size up to which Item.FlatMemory counts an item as packed.
	maxFlatBytes = 512
)

// MaxUnpackingMemory is the most by which the memory of the arrays and objects on one path rises, beyond
// that of the written item, when a write ends their compact storage. See [Item.PackingSaves].
const MaxUnpackingMemory = maxCredited*(itemMemory-packedItemMemory) - blockMemory

// savedMemory is the memory that packing saves, by Item.Memory (all) and by Item.FlatMemory (flat).
type savedMemory struct{ all, flat int64 }

func (s savedMemory) plus(t savedMemory) savedMemory {
	return savedMemory{s.all + t.all, s.flat + t.flat}
}

// packingSaves returns the savings for the direct children, which must be packed.
func (c *children) packingSaves() (s savedMemory) {
	s.all = max(int64(min(c.length, maxCredited-int32(c.inner)))*(itemMemory-packedItemMemory)-blockMemory, 0)
	if c.inner == 0 && c.length <= maxCredited && c.bytes <= maxFlatBytes {
		s.flat = s.all
	}
	return s
}

// PackingSaves returns the bytes by which [Item.Memory] is lower because the item's direct children
// are packed, or 0. It takes constant time.
//
// An array or object is packed if it has at most 32 children, 64 descendants and 1,024 bytes below it (see
// [Item.Bytes]), and no link. The arrays and objects on any one path below it may have 32 children together.
// It then counts 48 bytes more, and each child 180 less. That discount is given to at most 16 children
// along any one path, the deepest first.
func (i Item) PackingSaves() int64 {
	if c := i.children(new(children)); c != nil && c.packed != nil {
		return c.packingSaves().all
	}
	return 0
}

// StoredMemory is like [Item.Memory], but a child of a packed array or object counts only what it takes
// there. The results for an item's children therefore add up to less than the result for the item.
func (i Item) StoredMemory() int64 {
	if i.packed != nil {
		return i.Memory() - (itemMemory - packedItemMemory)
	}
	return i.Memory()
}

// FlatMemory is like [Item.Memory], but counts only arrays and objects of at most 16 leaves and 512 bytes as
// packed. It is the memory that the item takes in a release whose highest feature level is 4.
func (i Item) FlatMemory() int64 { return i.UnpackedMemory() - i.totals().saved.flat }

// FlatMemoryAt is like [Value.MemoryAt] for [Item.FlatMemory].
func (v Value) FlatMemoryAt(key string) int64 {
	sum := v.totalsAt(key)
	return sum.unpackedMemory() - sum.saved.flat
}
