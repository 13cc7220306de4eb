package fsm

import (
	"math"

	"example.com/gstate/tree"
)

// Growth is an upper bound, in bytes, of what a command adds to [State.Memory] in any state. It is
// the sum of Values, Lifetimes and Unpacking, and ignores what the command frees. It has the same
// prices as [MemoryDelta].Gross, but needs neither a state nor a decoded command.
type Growth struct {
	// Values covers the items that the command writes, the on-leave operations that it
	// registers and the backup part that it stages. It is 0 for a command that only
	// removes items or elements, manages leases and owners, or changes settings.
	Values int
	// Lifetimes covers new records of leases, owners, on-leave operations, quotas and
	// cursors. Renewing an existing lease counts too, although it adds nothing.
	Lifetimes int
	// Unpacking covers the stored items whose packing the command may end; see [tree.Item.Memory].
	// Few commands add any of it.
	Unpacking int
	// Shifts reports that the command may move array elements to lower indexes. That adds
	// nothing, but it changes what a concurrent write overwrites. See [MemoryDelta].
	Shifts bool
	// Consumes reports that the command has an [OpDeclare] with a [Need].
	Consumes bool
}

// CommandGrowth estimates the growth of the state by a command that
// [AppendCommand] encoded. It reads the command once and builds no values.
// Malformed input is safe. A [KindRestore] command counts as 0, because its size is
// that of the staged backup.
func CommandGrowth(command []byte) Growth { return estimateCommand(command).growth }

// BodyGrowth is like [CommandGrowth] for a body returned by [EncodeBody].
func BodyGrowth(body []byte) Growth { return estimateBody(body).growth }

// estimate is what the encoding of a command reveals without decoding it.
type estimate struct {
	// cost is the part of the command's cost that does not depend on the state.
	cost   int64
	growth Growth
}

func estimateCommand(command []byte) estimate {
	e := estimator{rest: command}
	kind := Kind(e.byte())
	e.header()
	switch kind {
	case KindStage:
		e.growth.Values = len(command)
	case KindRestoreAt, KindPrepareRestore:
		e.uvarint()
		e.flag()
		fallthrough
	case KindRestore:
		e.uvarint()
		e.uvarint()
		return estimateBody(e.rest)
	case KindRevert, KindPrepareRevert:
		e.uvarint()
		e.skipPath()
		fallthrough
	case KindApplyStaged:
		if memory := e.uvarint(); kind != KindPrepareRevert {
			addGrowth(&e.growth.Values, int64(min(memory, math.MaxInt32)))
		}
		e.uvarint()
		e.uvarint()
		e.cost = estimateBody(e.rest).cost
	case KindApply:
		return estimateBody(e.rest)
	}
	return e.estimate
}

func estimateBody(body []byte) estimate {
	e := estimator{rest: body}
	e.cost = int64(len(body)) * byteCost
	for n := e.count(); n > 0; n-- {
		e.condition()
	}
	e.operations()
	if e.flag() {
		e.operations()
	}
	return e.estimate
}

// onLeaveCost returns the cost of decoding and building stored on-leave operations.
func onLeaveCost(encoded []byte) int64 {
	if len(encoded) == 0 {
		return 0
	}
	e := estimator{rest: encoded}
	e.onLeave()
	return e.cost + int64(len(encoded))*byteCost
}

// onLeaveMemory returns the most that encoded on-leave operations can add to State.Memory when they
// run, whatever the state is then. It builds no values.
func onLeaveMemory(encoded []byte) deferredMemory {
	if len(encoded) == 0 {
		return deferredMemory{}
	}
	e := estimator{rest: encoded}
	return e.onLeaveMemory()
}

// maxDecodedExcess is the most by which the bytes of an item exceed its encoding: the size of a number
// or a link, and its index.
const maxDecodedExcess = 32

// The sizes of a decoded Operation, and of a value or path key in it.
const decodedOperationBytes, decodedItemBytes = 128, 24

// onLeaveMemory scans a list of on-leave operations. An operation that builds nothing counts with its
// decoded size.
func (e *estimator) onLeaveMemory() (memory deferredMemory) {
	written := 0 // the encoded size of the last path, to which an empty path may refer
	for n := e.count(); n > 0; n-- {
		before := len(e.rest)
		kind, _ := e.operationKind()
		items := e.skipPath()
		if items > 0 {
			written = before - len(e.rest)
		}
		var valueItems, parents int64
		if kind.CarriesValue() {
			valueItems, parents, _ = e.skipValue()
			items += valueItems
		}
		size, extra := before-len(e.rest), maxDecodedExcess
		if kind == OpUnion {
			extra += maxIndexBytes
		}
		switch {
		case kind == OpExpire:
			memory.narrow += recordMemory(written+createdKeyBytes) + leaseMemory
		case kind.grows() && kind != OpDifference:
			memory.narrow += items*tree.EstimateMemory(1, extra) + tree.EstimateMemory(0, size+createdKeyBytes)
			unpacking := narrowModel.maxUnpacking(kind, int(parents))
			memory.add(deferredMemory{narrow: unpacking, wide: ownModel.maxUnpacking(kind, int(parents)) - unpacking})
		default:
			memory.narrow += decodedOperationBytes + items*decodedItemBytes
		}
	}
	return memory
}

// estimator scans a command in the same order as commandDecoder. It accepts every input that the
// decoder accepts, so it never stops earlier than the decoder.
type estimator struct {
	decoder
	estimate
}

// count reads the length of a list of conditions or operations.
func (e *estimator) count() int { return int(min(e.uvarint(), MaxOperations, uint64(len(e.rest)))) }

// path skips a path and returns its size.
func (e *estimator) path() pathSize {
	size := pathSize{keys: int64(min(e.uvarint(), tree.MaxDepth))}
	for range size.keys {
		size.bytes += len(e.bytes(e.uvarint()))
	}
	return size
}

// skipPath skips a path and returns its number of keys.
func (e *estimator) skipPath() int64 { return e.path().keys }

// skipNames skips the names of fields, and adds their cost.
func (e *estimator) skipNames() {
	for range min(e.uvarint(), MaxFields, uint64(len(e.rest))) {
		e.bytes(e.uvarint())
		e.cost += lookupCost
	}
}

// skipValue skips a value and returns its number of items, the arrays and objects among them, and their cost.
func (e *estimator) skipValue() (items, parents, cost int64) {
	all, inner, rest := tree.SkipValue(e.rest)
	e.rest = rest
	return int64(all), int64(inner), int64(all)*itemCost + int64(inner)*parentCost
}

func (e *estimator) condition() {
	kind := ConditionKind(e.byte())
	e.cost += conditionCost + e.skipPath()*lookupCost
	switch {
	case kind == CondFieldsUnmodified:
		e.uvarint()
		e.uvarint()
		e.skipNames()
	case kind == CondSearched:
		e.uvarint()
		e.searched()
	case kind.CarriesRevision():
		e.uvarint()
	case kind == CondEquals:
		_, _, cost := e.skipValue()
		e.cost += cost
	case kind == CondResult:
		e.cost += int64(len(e.bytes(e.uvarint()))) * queryByteCost
		e.bytes(uint64(len(ResultSum{})))
	}
}

// operation scans the kind, path and value of an operation, and adds their cost. It also returns the
// number of arrays and objects in the value.
func (e *estimator) operation() (kind OperationKind, size operationSize, parents int) {
	kind, prefix := e.operationKind()
	size.path = e.path()
	e.cost += operationCost + (size.path.keys+1)*(itemCost+parentCost) // every key may become an item
	if kind.CarriesValue() {
		value := e.rest
		items, inner, cost := e.skipValue()
		size.value = items*tree.EstimateMemory(1, maxDecodedExcess) + tree.EstimateMemory(0, len(value)-len(e.rest))
		e.growth.Consumes = e.growth.Consumes || kind == OpDeclare && encodedNeed(value) != NeedNone
		size.elements, parents, e.cost = items-1, int(inner), e.cost+cost
	}
	if prefix.keeps.Any() {
		e.skipNames()
	}
	e.growth.Shifts = e.growth.Shifts || kind == OpDifference || kind == OpRemoveAt
	return kind, size, parents
}

// encodedNeed returns the Need in the encoded value of an OpDeclare; see [Declare.Operation].
func encodedNeed(value []byte) Need {
	d := decoder{rest: value}
	d.byte()    // the tag of a byte string
	d.uvarint() // its length
	d.byte()    // the class
	return Need(d.byte())
}

// operations scans the operations of one branch, and adds their prices to the growth.
func (e *estimator) operations() {
	var written pathSize // the path to which an empty one may refer
	for n := e.count(); n > 0; n-- {
		kind, size, parents := e.operation()
		switch {
		case size.path.keys == 0 && kind.known() && operationKinds[kind].lifetime:
			size.path = written
		case kind == OpCreate:
			written = size.path.generatedChild()
		case kind != OpDeclare:
			written = size.path
		}
		stores := kind.grows() && kind != OpDifference
		if stores {
			addGrowth(&e.growth.Unpacking, ownModel.maxUnpacking(kind, parents))
		}
		switch kind {
		case OpKeepWhile:
			size.owner = e.path()
			e.cost += size.owner.keys * lookupCost
		case OpOnLeave:
			var encoded []byte
			if encoded, stores = e.onLeave(); len(encoded) > 1 { // an empty list takes one byte
				size.onLeave = ownModel.registered(encoded)
			}
		}
		if stores {
			addGrowth(&e.growth.Values, price(kind, size))
		} else {
			addGrowth(&e.growth.Lifetimes, price(kind, size))
		}
	}
}

// onLeave scans a list of on-leave operations, which have no owner path or nested operations. It returns
// their encoding, and whether any of them stores a value.
func (e *estimator) onLeave() (encoded []byte, stores bool) {
	encoded = e.rest
	for n := e.count(); n > 0; n-- {
		kind, _, _ := e.operation()
		stores = stores || kind.grows() && kind != OpDifference
	}
	return encoded[:len(encoded)-len(e.rest)], stores
}

// addGrowth adds bytes to a field of a Growth. It saturates, because int may have 32 bits.
func addGrowth(field *int, bytes int64) { *field = int(min(int64(*field)+bytes, math.MaxInt)) }
