package protocol

import "example.com/gstate/tree"

// This file is the price list: the most that one operation adds to State.Memory, in any state. A price
// depends only on an OperationSize, so it serves both estimates of a command:
//
//   - CommandGrowth (memory_estimate.go) measures the encoded operations, and adds up their prices.
//   - State.MemoryDelta (fsm/memory_delta.go) measures the decoded operations. Its Gross is the sum of
//     their prices, and its Net leaves out what the state already contains.
//
// A new kind of operation needs one case in price. It is then charged in full until
// growthPass.missing in package fsm gives it credit. TestAdmissionNeverChargesLessThanTheGrowth checks the result.
//
// Prices only decide what a leader proposes, so they may change without a feature level. The cost of a
// command (cost.go) and quotas are separate, because replicas must agree on them.

// Price returns the most that an operation adds to State.Memory, apart from MaxUnpacking.
func Price(kind OperationKind, size OperationSize) int64 {
	path := size.path
	switch kind {
	case OpExpire:
		return path.Record() + LeaseMemory
	case OpEphemeral:
		return path.Record() + path.LongKey() + SessionOwnerMemory
	case OpKeepWhile:
		return path.Record() + size.owner.Record() + size.owner.Cascade() + path.Link(size.owner)
	case OpDeleteWhenEmpty:
		return (1 + min(max(path.keys-1, 0), MaxMarkedParents)) * (path.Record() + FieldMemory)
	case OpOnLeave:
		if size.OnLeave > 0 {
			return path.Record() + path.Cascade() + size.OnLeave
		}
	case OpQuota:
		if size.elements > 0 {
			return path.Quota() + size.elements*FieldMemory
		}
	case OpHoldHistory:
		return path.cursor()
	case OpDeclare:
		return tree.Internals.EstimateMemory(int(path.keys)+2, len(IndexDeclared)+MaxKindBytes+path.Encoded()+8)
	case OpDifference:
	case OpAppend, OpCreate:
		return path.generatedChild().items() + size.value
	case OpUnion:
		// The new elements may get longer keys than they have in the operand.
		return path.items() + size.value + size.elements*tree.Internals.EstimateMemory(0, MaxIndexBytes+1)
	default:
		if kind.Grows() {
			return path.items() + size.value
		}
	}
	return 0
}

// The most bytes of a generated key and of an array index.
const createdKeyBytes, MaxIndexBytes = 22, 19

// Upper bounds of the memory of entries in the lifetime index.
var (
	// keyedEntryMemory is for an entry whose key is a record key, and FieldMemory for any other.
	keyedEntryMemory, FieldMemory = tree.Internals.EstimateMemory(1, 80), tree.Internals.EstimateMemory(1, 24)
	// ScheduleMemory is for a lease's entry in "due", with a list of its own.
	ScheduleMemory = keyedEntryMemory + FieldMemory
	// LeaseMemory is all that a lease adds to a record.
	LeaseMemory = 2*FieldMemory + ScheduleMemory
	// ownerMemory is for the two entries that link an item and its owner, each with a list of its own.
	ownerMemory = 2 * (FieldMemory + keyedEntryMemory)
	// SessionOwnerMemory is ownerMemory for a session, which may need a record and a lease too.
	SessionOwnerMemory = ownerMemory + keyedEntryMemory + FieldMemory + LeaseMemory
)

// OperationSize is all that the price of an operation depends on. Each field may be an upper bound.
type OperationSize struct {
	// path is that of the target, also if the operation refers to the item written before it.
	path, owner PathSize
	// value is the unpacked memory of the value without its key, and elements the number of its children.
	value, elements int64
	// OnLeave is MemoryModel.Registered of the on-leave operations, or 0 if there are none.
	OnLeave int64
}

// SizeOf measures a decoded operation whose Path is that of its target.
func (m MemoryModel) SizeOf(o Operation) OperationSize {
	size := OperationSize{path: SizeOfPath(o.Path), owner: SizeOfPath(o.Keeper)}
	if o.Kind.CarriesValue() {
		size.value, size.elements = tree.Internals.UnpackedMemoryAt(o.Value, ""), int64(o.Value.Len())
	}
	if len(o.Leave) > 0 {
		size.OnLeave = m.Registered(AppendOperations(nil, o.Leave))
	}
	return size
}

// Registered returns the memory of encoded on-leave operations in a record, with all that they will build.
func (m MemoryModel) Registered(encoded []byte) int64 {
	deferred := OnLeaveMemory(encoded)
	if m <= NarrowModel {
		deferred.Wide = 0
	}
	return FieldMemory + tree.Internals.EstimateMemory(0, len(encoded)) + deferred.Narrow + deferred.Wide
}

// PathSize is the number of keys in a path, and their total length.
type PathSize struct {
	keys  int64
	Bytes int
}

// SizeOfPath measures a path.
func SizeOfPath(path tree.Path) PathSize {
	size := PathSize{keys: int64(len(path))}
	for _, key := range path {
		size.Bytes += len(key)
	}
	return size
}

// generatedChild returns the size of the path of a child that OpAppend or OpCreate adds.
func (p PathSize) generatedChild() PathSize { return PathSize{p.keys + 1, p.Bytes + createdKeyBytes} }

// Encoded returns an upper bound of the size of the path, as tree.Internals.AppendPath encodes it.
func (p PathSize) Encoded() int { return 1 + 2*int(p.keys) + p.Bytes }

// items returns the memory of the path's parents and of all its keys. The extra byte is for rounding.
func (p PathSize) items() int64 {
	return tree.Internals.EstimateMemory(max(int(p.keys)-1, 0), p.Bytes+1)
}

// Record returns the memory of an empty lifetime record for the path.
func (p PathSize) Record() int64 { return recordMemory(p.Encoded()) + p.LongKey() }

// LongKey returns what an entry with the ordered key of the path takes beyond keyedEntryMemory.
func (p PathSize) LongKey() int64 {
	bytes := p.Encoded()
	if bytes > MaxPlainKey {
		bytes = MaxRecordKey
	}
	return max(tree.Internals.EstimateMemory(1, bytes+9)-keyedEntryMemory, 0) // with a number, and a byte for rounding
}

// Link returns the memory of the entries that link the item at the path and its owner.
func (p PathSize) Link(owner PathSize) int64 { return ownerMemory + p.LongKey() + owner.LongKey() }

// Leased returns the memory of a record that has only a lease, at the given feature level.
func (p PathSize) Leased(level Level) int64 {
	if level >= OrderedLevel && p.Encoded() <= MaxPlainKey {
		return tree.Internals.EstimateMemory(1, p.Encoded()+CompactBytes) + OrderedScheduleMemory
	}
	return p.Record() + LeaseMemory
}

// Cascade returns the memory of the path's entries in the "beneath" index.
func (p PathSize) Cascade() int64 { return (p.keys + 1) * (2*keyedEntryMemory + p.LongKey()) }

// Quota returns the memory of a quota on the path, without its limits.
func (p PathSize) Quota() int64 { return p.Record() + p.ParsedQuota() }

// ParsedQuota returns the memory of a quota in the trie of package fsm's quotaNode, which has a map for each key.
func (p PathSize) ParsedQuota() int64 {
	return tree.Internals.EstimateMemory(2*int(p.keys), p.Encoded())
}

// cursor returns the memory of a cursor at the path.
func (p PathSize) cursor() int64 {
	return keyedEntryMemory + tree.Internals.EstimateMemory(0, p.Encoded())
}

// recordMemory returns the memory of an empty lifetime record whose encoded path has the given size.
func recordMemory(pathBytes int) int64 {
	return keyedEntryMemory + 2*FieldMemory + tree.Internals.EstimateMemory(0, pathBytes)
}

// The lifetime index has one trie of declared paths for each kind:
//
//	declared.KIND.KEY1...KEYn     the Class of the path KEY1...KEYn
//	declared.KIND/n.KEY1...KEYn   the same, if the first trie had a path above or below it
//
// Paths of one length cannot nest, so each path is a leaf, and no trie has an empty object. A listing therefore
// visits only what it returns, and removing a subtree removes one item from each trie.
const IndexDeclared = "declared"

const (
	// MaxPlainKey is the length up to which an ordered key contains its whole path. A longer one is
	// truncated, and ends in the hash of the path.
	MaxPlainKey = 256
	// MaxRecordKey is the length of the longest key.
	MaxRecordKey = MaxPlainKey + 64
)

// A lifetime record is an object with the fields that fsm/lifetime.go lists. Most records have nothing but a
// lease, so such a record with a plain key is compact: one leaf with created, ttl and due, 8 bytes each.
const CompactBytes = 24

// OrderedScheduleMemory is for a lease's entry in a list from OrderedLevel on. A lease with a list of its own takes
// twice as much, which the estimate of its record covers.
const OrderedScheduleMemory = 128
