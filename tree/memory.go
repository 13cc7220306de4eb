package tree

import (
	"errors"
	"fmt"
	"io"
)

// itemMemory is the average overhead of an item. A leaf takes about 120 bytes and a
// small object or array about 290, so a tree of one-field records comes close to it.
const itemMemory = 192

// EstimateMemory returns the approximate heap size in bytes of the given number of
// items whose keys and values have the given total size (see [Item.Bytes]). It
// counts 192 bytes per item, and adds an eighth to the size for the allocator's
// rounding. The result is the same on every platform.
func EstimateMemory(items, bytes int) int64 {
	return int64(items)*itemMemory + int64(bytes) + int64(bytes)/8
}

// Memory returns [EstimateMemory] of the item and its descendants in constant time,
// or 0 if the item does not exist. Unlike [Item.Bytes], it includes the targets of links.
func (i Item) Memory() int64 { return EstimateMemory(i.rec.size(), i.rec.totals().content()) }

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
	items, bytes := v.extent()
	return EstimateMemory(items, bytes+len(key))
}

// extent returns the number of items that v becomes, and their size without v's key.
func (v Value) extent() (items, bytes int) {
	add := func(keyBytes int, child Value) {
		childItems, childBytes := child.extent()
		items, bytes = items+childItems, bytes+keyBytes+childBytes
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
	return items + 1, bytes
}

// ErrMemory means that [DecodeWithin] stopped because the tree exceeds its limit.
var ErrMemory = errors.New("memory limit exceeded")

// DecodeWithin is like [Decode], but stops with an error that wraps [ErrMemory] as
// soon as the items read so far exceed limit bytes, by [EstimateMemory].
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
	if d.limit > 0 && EstimateMemory(d.items, d.bytes) > d.limit {
		return ErrMemory
	}
	return nil
}
