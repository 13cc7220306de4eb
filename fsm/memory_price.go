package fsm

import "example.com/gstate/tree"

// This file is the price list: the most that one operation adds to State.Memory, in any state. A price
// depends only on an operationSize, so it serves both estimates of a command:
//
//   - CommandGrowth (memory_estimate.go) measures the encoded operations, and adds up their prices.
//   - State.MemoryDelta (memory_delta.go) measures the decoded operations. Its Gross is the sum of
//     their prices, and its Net leaves out what the state already contains.
//
// A new kind of operation needs one case in price. It is then charged in full until
// growthPass.missing gives it credit. TestAdmissionNeverChargesLessThanTheGrowth checks the result.
//
// Prices only decide what a leader proposes, so they may change without a feature level. The cost of a
// command (cost.go) and quotas are separate, because replicas must agree on them.

// price returns the most that an operation adds to State.Memory, apart from maxUnpacking.
func price(kind OperationKind, size operationSize) int64 {
	path := size.path
	switch kind {
	case OpExpire:
		return path.record() + leaseMemory
	case OpEphemeral:
		return path.record() + path.longKey() + sessionOwnerMemory
	case OpKeepWhile:
		return path.record() + size.owner.record() + size.owner.cascade() + path.link(size.owner)
	case OpDeleteWhenEmpty:
		return (1 + min(max(path.keys-1, 0), maxMarkedParents)) * (path.record() + fieldMemory)
	case OpOnLeave:
		if size.onLeave > 0 {
			return path.record() + path.cascade() + size.onLeave
		}
	case OpQuota:
		if size.elements > 0 {
			return path.quota() + size.elements*fieldMemory
		}
	case OpHoldHistory:
		return path.cursor()
	case OpDeclare:
		return tree.EstimateMemory(int(path.keys)+2, len(indexDeclared)+MaxKindBytes+path.encoded()+8)
	case OpDifference:
	case OpAppend, OpCreate:
		return path.generatedChild().items() + size.value
	case OpUnion:
		// The new elements may get longer keys than they have in the operand.
		return path.items() + size.value + size.elements*tree.EstimateMemory(0, maxIndexBytes+1)
	default:
		if kind.grows() {
			return path.items() + size.value
		}
	}
	return 0
}

// The most bytes of a generated key and of an array index.
const createdKeyBytes, maxIndexBytes = 22, 19

// Upper bounds of the memory of entries in the lifetime index.
var (
	// keyedEntryMemory is for an entry whose key is a record key, and fieldMemory for any other.
	keyedEntryMemory, fieldMemory = tree.EstimateMemory(1, 80), tree.EstimateMemory(1, 24)
	// scheduleMemory is for a lease's entry in "due", with a list of its own.
	scheduleMemory = keyedEntryMemory + fieldMemory
	// leaseMemory is all that a lease adds to a record.
	leaseMemory = 2*fieldMemory + scheduleMemory
	// ownerMemory is for the two entries that link an item and its owner, each with a list of its own.
	ownerMemory = 2 * (fieldMemory + keyedEntryMemory)
	// sessionOwnerMemory is ownerMemory for a session, which may need a record and a lease too.
	sessionOwnerMemory = ownerMemory + keyedEntryMemory + fieldMemory + leaseMemory
)

// operationSize is all that the price of an operation depends on. Each field may be an upper bound.
type operationSize struct {
	// path is that of the target, also if the operation refers to the item written before it.
	path, owner pathSize
	// value is the unpacked memory of the value without its key, and elements the number of its children.
	value, elements int64
	// onLeave is MemoryModel.registered of the on-leave operations, or 0 if there are none.
	onLeave int64
}

// sizeOf measures a decoded operation whose Path is that of its target.
func (m MemoryModel) sizeOf(o Operation) operationSize {
	size := operationSize{path: sizeOfPath(o.Path), owner: sizeOfPath(o.Keeper)}
	if o.Kind.CarriesValue() {
		size.value, size.elements = o.Value.UnpackedMemoryAt(""), int64(o.Value.Len())
	}
	if len(o.Leave) > 0 {
		size.onLeave = m.registered(appendOperations(nil, o.Leave))
	}
	return size
}

// registered returns the memory of encoded on-leave operations in a record, with all that they will build.
func (m MemoryModel) registered(encoded []byte) int64 {
	deferred := onLeaveMemory(encoded)
	if m <= narrowModel {
		deferred.wide = 0
	}
	return fieldMemory + tree.EstimateMemory(0, len(encoded)) + deferred.narrow + deferred.wide
}

// pathSize is the number of keys in a path, and their total length.
type pathSize struct {
	keys  int64
	bytes int
}

func sizeOfPath(path tree.Path) pathSize {
	size := pathSize{keys: int64(len(path))}
	for _, key := range path {
		size.bytes += len(key)
	}
	return size
}

// generatedChild returns the size of the path of a child that OpAppend or OpCreate adds.
func (p pathSize) generatedChild() pathSize { return pathSize{p.keys + 1, p.bytes + createdKeyBytes} }

// encoded returns an upper bound of the size of the path, as tree.AppendPath encodes it.
func (p pathSize) encoded() int { return 1 + 2*int(p.keys) + p.bytes }

// items returns the memory of the path's parents and of all its keys. The extra byte is for rounding.
func (p pathSize) items() int64 { return tree.EstimateMemory(max(int(p.keys)-1, 0), p.bytes+1) }

// record returns the memory of an empty lifetime record for the path.
func (p pathSize) record() int64 { return recordMemory(p.encoded()) + p.longKey() }

// longKey returns what an entry with the ordered key of the path takes beyond keyedEntryMemory.
func (p pathSize) longKey() int64 {
	bytes := p.encoded()
	if bytes > maxPlainKey {
		bytes = maxRecordKey
	}
	return max(tree.EstimateMemory(1, bytes+9)-keyedEntryMemory, 0) // with a number, and a byte for rounding
}

// link returns the memory of the entries that link the item at the path and its owner.
func (p pathSize) link(owner pathSize) int64 { return ownerMemory + p.longKey() + owner.longKey() }

// leased returns the memory of a record that has only a lease, at the given feature level.
func (p pathSize) leased(level Level) int64 {
	if level >= orderedLevel && p.encoded() <= maxPlainKey {
		return tree.EstimateMemory(1, p.encoded()+compactBytes) + orderedScheduleMemory
	}
	return p.record() + leaseMemory
}

// cascade returns the memory of the path's entries in the "beneath" index.
func (p pathSize) cascade() int64 { return (p.keys + 1) * (2*keyedEntryMemory + p.longKey()) }

// quota returns the memory of a quota on the path, without its limits.
func (p pathSize) quota() int64 { return p.record() + p.parsedQuota() }

// parsedQuota returns the memory of a quota in the trie of quotaNode, which has a map for each key.
func (p pathSize) parsedQuota() int64 { return tree.EstimateMemory(2*int(p.keys), p.encoded()) }

// cursor returns the memory of a cursor at the path.
func (p pathSize) cursor() int64 { return keyedEntryMemory + tree.EstimateMemory(0, p.encoded()) }

// recordMemory returns the memory of an empty lifetime record whose encoded path has the given size.
func recordMemory(pathBytes int) int64 {
	return keyedEntryMemory + 2*fieldMemory + tree.EstimateMemory(0, pathBytes)
}
