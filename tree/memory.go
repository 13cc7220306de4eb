package tree

import (
	"errors"
	"fmt"
	"io"
)

const (
	// itemMemory is the average overhead of an item. A leaf takes about 120 bytes, an array or object
	// with packed children 200, and any other 300.
	itemMemory = 192
	// packedLeafMemory is the overhead of a packed leaf, and blockMemory that of its block.
	packedLeafMemory, blockMemory = 12, 48
)

// MaxUnpackingMemory is the most by which the memory of an array or object rises, beyond that of
// the written item, when a write ends its compact storage. See [Item.Memory].
const MaxUnpackingMemory = maxPackedLeaves*(itemMemory-packedLeafMemory) - blockMemory

// packingSaves returns the memory that packing saves for the given number of leaves.
func packingSaves(leaves int) int64 { return int64(leaves)*(itemMemory-packedLeafMemory) - blockMemory }

// EstimateMemory returns the approximate heap size in bytes of the given number of
// items whose keys and values have the given total size (see [Item.Bytes]). It
// counts 192 bytes per item, and adds an eighth to the size for the allocator's
// rounding. The result is the same on every platform.
func EstimateMemory(items, bytes int) int64 {
	return int64(items)*itemMemory + int64(bytes) + int64(bytes)/8
}

// Memory returns the approximate heap size in bytes of the item and its descendants in constant
// time, or 0 if the item does not exist. It depends only on their keys and values. It is
// [Item.UnpackedMemory], except that an array or object of 1 to 16 leaves, without links and with at
// most 512 bytes in all (see [Item.Bytes]), is packed: it counts 48 bytes more, and each leaf 180 less.
func (i Item) Memory() int64 { return i.UnpackedMemory() - i.totals().saved }

// UnpackedMemory returns [EstimateMemory] of the item and its descendants in constant time, or 0 if
// the item does not exist. Unlike [Item.Bytes], it includes the targets of links.
func (i Item) UnpackedMemory() int64 {
	sum := i.totals()
	return EstimateMemory(int(sum.count), sum.content())
}

// linkUnit is the number of bytes that one unit of link weight stands for. It lets the weight of
// 64 GiB of links fit in 32 bits.
const linkUnit = 16

// linkWeight returns the size of a link's target in units of linkUnit, which is at least 1, or 0 if v
// is not a link.
func (v Value) linkWeight() uint32 {
	if _, link := v.ref.(linkData); !link {
		return 0
	}
	const stringHeader = 16
	bytes := 0
	for _, key := range v.target() {
		bytes += stringHeader + len(key)
	}
	return uint32(1 + bytes/linkUnit)
}

// content returns the size of the keys, values and link targets.
func (t totals) content() int { return t.bytes + int(t.links)*linkUnit }

// MemoryAt returns what [Item.Memory] would be for an item with the given key and
// the value v. It takes time proportional to the number of values in v.
func (v Value) MemoryAt(key string) int64 {
	items, bytes, saved := v.extent()
	return EstimateMemory(items, bytes+len(key)) - saved
}

// UnpackedMemoryAt is like [Value.MemoryAt] for [Item.UnpackedMemory].
func (v Value) UnpackedMemoryAt(key string) int64 {
	items, bytes, _ := v.extent()
	return EstimateMemory(items, bytes+len(key))
}

// extent returns the number of items that v becomes, their size without v's key, and the memory that
// packing saves.
func (v Value) extent() (items, bytes int, saved int64) {
	packable := true
	add := func(keyBytes int, child Value) {
		childItems, childBytes, childSaved := child.extent()
		items, bytes, saved = items+childItems, bytes+keyBytes+childBytes, saved+childSaved
		packable = packable && child.Kind() < Link
	}
	switch v.Kind() {
	case Array:
		digits, next := 1, 10
		for i, element := range v.elements() {
			if i == next {
				digits, next = digits+1, next*10
			}
			add(digits, element)
		}
	case Object:
		for _, m := range v.members() {
			add(len(m.key), m.value)
		}
	default:
		bytes = v.leafBytes() + int(v.linkWeight())*linkUnit
	}
	if packable && items > 0 && items <= maxPackedLeaves && bytes <= maxPackedBytes {
		saved = packingSaves(items)
	}
	return items + 1, bytes, saved
}

// ErrMemory means that [DecodeWithin] stopped because the tree exceeds its limit.
var ErrMemory = errors.New("memory limit exceeded")

// DecodeWithin is like [Decode], but stops with an error that wraps [ErrMemory] as
// soon as the items read so far exceed limit bytes, by [Item.Memory].
func DecodeWithin(r io.Reader, limit int64) (*Tree, error) {
	d := decoder{blocks: blockReader{r: r}, workers: inlineWorkers{}, limit: max(limit, 1)}
	t, err := d.tree()
	if err != nil {
		return nil, fmt.Errorf("read tree: %w", err)
	}
	return t, nil
}

// count adds one item of the given size to what has been decoded, and checks the limit.
func (d *decoder) count(bytes int) error {
	d.items, d.bytes = d.items+1, d.bytes+bytes
	// The last leaves may yet be packed.
	if d.limit > 0 && EstimateMemory(d.items, d.bytes)-d.saved-MaxUnpackingMemory > d.limit {
		return ErrMemory
	}
	return nil
}
