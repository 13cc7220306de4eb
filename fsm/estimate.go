package fsm

import (
	"math"

	"example.com/gstate/tree"
)

// Growth is an upper estimate, in bytes, of the memory that a command adds to the
// state. It ignores what the command frees, and the copies of changed items that
// older trees retain.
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
}

// CommandGrowth estimates the growth of the state by a command that
// [AppendCommand] encoded. It reads the command once and builds no values.
// Malformed input is safe. A [KindRestore] command counts as 0, because its size is
// that of the staged backup.
func CommandGrowth(command []byte) Growth { return estimateCommand(command).growth }

// BodyGrowth is like [CommandGrowth] for a body returned by [EncodeBody].
//
// Deprecated: Use [CommandGrowth].
func BodyGrowth(body []byte) Growth { return estimateBody(body).growth }

// estimate is what the encoding of a command reveals without decoding it.
type estimate struct {
	// cost is the part of the command's cost that does not depend on the state.
	cost   int64
	growth Growth
}

func estimateCommand(command []byte) estimate {
	e := estimator{decoder: decoder{rest: command}}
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
	case KindApplyStaged:
		addGrowth(&e.growth.Values, int64(min(e.uvarint(), math.MaxInt32)))
		e.uvarint()
		e.uvarint()
		e.cost = estimateBody(e.rest).cost
	case KindApply:
		return estimateBody(e.rest)
	}
	return e.estimate
}

func estimateBody(body []byte) estimate {
	e := estimator{decoder: decoder{rest: body}}
	e.cost = int64(len(body)) * byteCost
	for n := e.count(); n > 0; n-- {
		e.condition()
	}
	e.operations(false)
	if e.flag() {
		e.operations(false)
	}
	return e.estimate
}

// onLeaveCost returns the cost of decoding and building stored on-leave operations.
func onLeaveCost(encoded []byte) int64 {
	if len(encoded) == 0 {
		return 0
	}
	e := estimator{decoder: decoder{rest: encoded}}
	e.operations(true)
	return e.cost + int64(len(encoded))*byteCost
}

// onLeaveMemory returns the most that encoded on-leave operations can add to State.Memory when they
// run, whatever the state is then. It builds no values.
func onLeaveMemory(encoded []byte) int64 {
	if len(encoded) == 0 {
		return 0
	}
	e := estimator{decoder: decoder{rest: encoded}}
	return e.onLeaveMemory()
}

// The sizes of a decoded Operation, and of a value or path key in it.
const decodedOperationBytes, decodedItemBytes = 128, 24

// onLeaveMemory scans a list of on-leave operations. An operation that builds nothing counts with its
// decoded size.
func (e *estimator) onLeaveMemory() (memory int64) {
	written := 0 // the encoded size of the last path, to which an empty path may refer
	for n := e.count(); n > 0; n-- {
		before := len(e.rest)
		kind := OperationKind(e.byte())
		items := e.skipPath()
		if items > 0 {
			written = before - len(e.rest)
		}
		var valueItems, parents int64
		if kind.CarriesValue() {
			valueItems, parents, _ = e.skipValue()
			items += valueItems
		}
		// An item may exceed its encoding by the size of a number or a link, and by its index.
		size, extra := before-len(e.rest), 32
		if kind == OpUnion {
			extra += maxIndexBytes
		}
		switch {
		case kind == OpExpire:
			memory += recordMemory(written+createdKeyBytes) + leaseMemory
		case kind.grows() && kind != OpDifference:
			memory += items*tree.EstimateMemory(1, extra) + tree.EstimateMemory(0, size+createdKeyBytes) + maxUnpacking(kind, int(parents))
		default:
			memory += decodedOperationBytes + items*decodedItemBytes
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

// skipPath skips a path and returns its number of keys.
func (e *estimator) skipPath() int64 {
	keys := int64(min(e.uvarint(), tree.MaxDepth))
	for range keys {
		e.bytes(e.uvarint())
	}
	return keys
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

// operations scans a list of operations. onLeave is true for on-leave operations, which have
// no owner path or nested operations.
func (e *estimator) operations(onLeave bool) {
	written := 0 // the encoded size of the last path, to which an empty path may refer
	for n := e.count(); n > 0; n-- {
		before := len(e.rest)
		kind := OperationKind(e.byte())
		keys := e.skipPath()
		if keys > 0 {
			written = before - len(e.rest)
		} else {
			before += written
		}
		items, built := keys+1, (keys+1)*(itemCost+parentCost) // every key may become an item
		unpacking := maxUnpacking(kind, 0)
		if kind.CarriesValue() {
			valueItems, parents, cost := e.skipValue()
			items, built, unpacking = items+valueItems, built+cost, maxUnpacking(kind, int(parents))
		}
		e.cost += operationCost + built
		if kind == OpKeepWhile && !onLeave {
			keys = e.skipPath()
			e.cost += keys * lookupCost
		}
		encoded := int64(before-len(e.rest)) * 5 / 4 // allocations are rounded up
		// An on-leave operation is stored even if it builds nothing.
		if onLeave {
			addGrowth(&e.growth.Lifetimes, decodedOperationBytes+items*decodedItemBytes+encoded)
		}
		switch {
		case kind == OpKeepWhile || kind == OpOnLeave:
			if keys == 0 {
				keys = tree.MaxDepth // the path is that of the previous operation
			}
			addGrowth(&e.growth.Lifetimes, 2*recordCost+(keys+1)*indexCost+encoded)
		case kind == OpQuota:
			addGrowth(&e.growth.Lifetimes, recordCost+keys*indexCost+2*encoded)
		case kind == OpDifference || kind == OpRemoveAt:
			e.growth.Shifts = true
		case kind == OpExpire || kind == OpEphemeral || kind == OpHoldHistory:
			addGrowth(&e.growth.Lifetimes, 2*recordCost+encoded)
		case kind == OpDeleteWhenEmpty:
			addGrowth(&e.growth.Lifetimes, (1+maxMarkedParents)*(recordCost+encoded))
		case kind.grows():
			addGrowth(&e.growth.Values, built+items*itemCost/4+encoded)
			addGrowth(&e.growth.Unpacking, unpacking)
		}
		if kind == OpOnLeave && !onLeave {
			e.operations(true)
		}
	}
}

// addGrowth adds bytes to a field of a Growth. It saturates, because int may have 32 bits.
func addGrowth(field *int, bytes int64) { *field = int(min(int64(*field)+bytes, math.MaxInt)) }
