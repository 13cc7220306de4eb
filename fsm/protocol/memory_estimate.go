package protocol

import (
	"math"

	"example.com/gstate/tree"
)

// Growth is an upper bound, in bytes, of what a command adds to fsm.State.Memory in any state. It is
// the sum of Values, Lifetimes and Unpacking, and ignores what the command frees. It has the same
// prices as fsm.MemoryDelta.Gross, but needs neither a state nor a decoded command.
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
	// nothing, but it changes what a concurrent write overwrites. See fsm.MemoryDelta.
	Shifts bool
	// Consumes reports that the command has an [OpDeclare] with a [Need].
	Consumes bool
}

// CommandGrowth estimates the growth of the state by a command that
// [AppendCommand] encoded. It reads the command once and builds no values.
// Malformed input is safe. A [KindRestore] command counts as 0, because its size is
// that of the staged backup.
func CommandGrowth(command []byte) Growth { return EstimateCommand(command).growth }

// BodyGrowth is like [CommandGrowth] for a body returned by [EncodeBody].
func BodyGrowth(body []byte) Growth { return estimateBody(body).growth }

// Estimate is what the encoding of a command reveals without decoding it.
type Estimate struct {
	// Cost is the part of the command's cost that does not depend on the state.
	Cost   int64
	growth Growth
}

// EstimateCommand measures an encoded command without decoding it.
func EstimateCommand(command []byte) Estimate {
	e := Estimator{Rest: command}
	kind := Kind(e.byte())
	e.Header()
	switch kind {
	case KindStage:
		e.growth.Values = len(command)
	case KindRestoreAt, KindPrepareRestore:
		e.Uvarint()
		e.Flag()
		fallthrough
	case KindRestore:
		e.Uvarint()
		e.Uvarint()
		return estimateBody(e.Rest)
	case KindRevert, KindPrepareRevert:
		e.Uvarint()
		e.SkipPath()
		fallthrough
	case KindApplyStaged:
		if memory := e.Uvarint(); kind != KindPrepareRevert {
			addGrowth(&e.growth.Values, int64(min(memory, math.MaxInt32)))
		}
		e.Uvarint()
		e.Uvarint()
		e.Cost = estimateBody(e.Rest).Cost
	case KindApply:
		return estimateBody(e.Rest)
	}
	return e.Estimate
}

func estimateBody(body []byte) Estimate {
	e := Estimator{Rest: body, Cost: int64(len(body)) * ByteCost}
	for n := e.count(); n > 0; n-- {
		e.condition()
	}
	e.operations()
	if e.Flag() {
		e.operations()
	}
	return e.Estimate
}

// OnLeaveMemory returns the most that encoded on-leave operations can add to State.Memory when they
// run, whatever the state is then. It builds no values.
func OnLeaveMemory(encoded []byte) DeferredMemory {
	if len(encoded) == 0 {
		return DeferredMemory{}
	}
	e := Estimator{Rest: encoded}
	return e.OnLeaveMemory()
}

// maxDecodedExcess is the most by which the bytes of an item exceed its encoding: the size of a number
// or a link, and its index.
const maxDecodedExcess = 32

// The sizes of a decoded Operation, and of a value or path key in it.
const decodedOperationBytes, DecodedItemBytes = 128, 24

// OnLeaveMemory scans a list of on-leave operations. An operation that builds nothing counts with its
// decoded size.
func (e *Estimator) OnLeaveMemory() (memory DeferredMemory) {
	written := 0 // the encoded size of the last path, to which an empty path may refer
	for n := e.count(); n > 0; n-- {
		before := len(e.Rest)
		kind, _ := e.OperationKind()
		items := e.SkipPath()
		if items > 0 {
			written = before - len(e.Rest)
		}
		var valueItems, parents int64
		if kind.CarriesValue() {
			valueItems, parents, _ = e.SkipValue()
			items += valueItems
		}
		size, extra := before-len(e.Rest), maxDecodedExcess
		if kind == OpUnion {
			extra += MaxIndexBytes
		}
		switch {
		case kind == OpExpire:
			memory.Narrow += recordMemory(written+createdKeyBytes) + LeaseMemory
		case kind.Grows() && kind != OpDifference:
			memory.Narrow += items*tree.Internals.EstimateMemory(1, extra) + tree.Internals.EstimateMemory(0, size+createdKeyBytes)
			unpacking := NarrowModel.MaxUnpacking(kind, int(parents))
			memory.Add(DeferredMemory{Narrow: unpacking, Wide: OwnModel.MaxUnpacking(kind, int(parents)) - unpacking})
		default:
			memory.Narrow += decodedOperationBytes + items*DecodedItemBytes
		}
	}
	return memory
}

// Estimator scans a command in the same order as CommandDecoder. It accepts every input that the
// decoder accepts, so it never stops earlier than the decoder.
type Estimator struct {
	Decoder
	Estimate
}

// count reads the length of a list of conditions or operations.
func (e *Estimator) count() int { return int(min(e.Uvarint(), MaxOperations, uint64(len(e.Rest)))) }

// path skips a path and returns its size.
func (e *Estimator) path() PathSize {
	size := PathSize{keys: int64(min(e.Uvarint(), tree.MaxDepth))}
	for range size.keys {
		size.Bytes += len(e.Bytes(e.Uvarint()))
	}
	return size
}

// SkipPath skips a path and returns its number of keys.
func (e *Estimator) SkipPath() int64 { return e.path().keys }

// skipNames skips the names of fields, and adds their cost.
func (e *Estimator) skipNames() {
	for range min(e.Uvarint(), MaxFields, uint64(len(e.Rest))) {
		e.Bytes(e.Uvarint())
		e.Cost += LookupCost
	}
}

// SkipValue skips a value and returns its number of items, the arrays and objects among them, and their cost.
func (e *Estimator) SkipValue() (items, parents, cost int64) {
	all, inner, rest := tree.Internals.SkipValue(e.Rest)
	e.Rest = rest
	return int64(all), int64(inner), int64(all)*ItemCost + int64(inner)*ParentCost
}

func (e *Estimator) condition() {
	kind := ConditionKind(e.byte())
	e.Cost += conditionCost + e.SkipPath()*LookupCost
	switch {
	case kind == CondFieldsUnmodified:
		e.Uvarint()
		e.Uvarint()
		e.skipNames()
	case kind == CondSearched:
		e.Uvarint()
		e.searched()
	case kind.CarriesRevision():
		e.Uvarint()
	case kind == CondEquals:
		_, _, cost := e.SkipValue()
		e.Cost += cost
	case kind == CondResult:
		e.Cost += int64(len(e.Bytes(e.Uvarint()))) * queryByteCost
		e.Bytes(uint64(len(ResultSum{})))
	}
}

// operation scans the kind, path and value of an operation, and adds their cost. It also returns the
// number of arrays and objects in the value.
func (e *Estimator) operation() (kind OperationKind, size OperationSize, parents int) {
	kind, prefix := e.OperationKind()
	size.path = e.path()
	e.Cost += OperationCost + (size.path.keys+1)*(ItemCost+ParentCost) // every key may become an item
	if kind.CarriesValue() {
		value := e.Rest
		items, inner, cost := e.SkipValue()
		size.value = items*tree.Internals.EstimateMemory(1, maxDecodedExcess) + tree.Internals.EstimateMemory(0, len(value)-len(e.Rest))
		e.growth.Consumes = e.growth.Consumes || kind == OpDeclare && encodedNeed(value) != NeedNone
		size.elements, parents, e.Cost = items-1, int(inner), e.Cost+cost
	}
	if prefix.keeps.Any() {
		e.skipNames()
	}
	e.growth.Shifts = e.growth.Shifts || kind == OpDifference || kind == OpRemoveAt
	return kind, size, parents
}

// encodedNeed returns the Need in the encoded value of an OpDeclare; see [Declare.Operation].
func encodedNeed(value []byte) Need {
	d := Decoder{Rest: value}
	d.byte()    // the tag of a byte string
	d.Uvarint() // its length
	d.byte()    // the class
	return Need(d.byte())
}

// operations scans the operations of one branch, and adds their prices to the growth.
func (e *Estimator) operations() {
	var written PathSize // the path to which an empty one may refer
	for n := e.count(); n > 0; n-- {
		kind, size, parents := e.operation()
		switch {
		case size.path.keys == 0 && kind.SetsLifetime():
			size.path = written
		case kind == OpCreate:
			written = size.path.generatedChild()
		case kind != OpDeclare:
			written = size.path
		}
		stores := kind.Grows() && kind != OpDifference
		if stores {
			addGrowth(&e.growth.Unpacking, OwnModel.MaxUnpacking(kind, parents))
		}
		switch kind {
		case OpKeepWhile:
			size.owner = e.path()
			e.Cost += size.owner.keys * LookupCost
		case OpOnLeave:
			var encoded []byte
			encoded, stores = e.OnLeave()
			if len(encoded) > 1 { // an empty list takes one byte
				size.OnLeave = OwnModel.Registered(encoded)
			}
		}
		if stores {
			addGrowth(&e.growth.Values, Price(kind, size))
		} else {
			addGrowth(&e.growth.Lifetimes, Price(kind, size))
		}
	}
}

// OnLeave scans a list of on-leave operations, which have no owner path or nested operations. It returns
// their encoding, and whether any of them stores a value.
func (e *Estimator) OnLeave() (encoded []byte, stores bool) {
	encoded = e.Rest
	for n := e.count(); n > 0; n-- {
		kind, _, _ := e.operation()
		stores = stores || kind.Grows() && kind != OpDifference
	}
	return encoded[:len(encoded)-len(e.Rest)], stores
}

// addGrowth adds bytes to a field of a Growth. It saturates, because int may have 32 bits.
func addGrowth(field *int, bytes int64) { *field = int(min(int64(*field)+bytes, math.MaxInt)) }
