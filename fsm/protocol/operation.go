package protocol

import (
	"fmt"
	"strconv"

	"example.com/gstate/tree"
)

// OperationKind is the type of an [Operation]. Kinds are written to the log, so a
// number is never reused.
type OperationKind uint8

// Operation kinds. The first six correspond to the methods of [tree.Edit]. OpAdd to
// OpCreate are atomic read-modify-write operations, which need no condition or
// retry.
const (
	// OpSet merges Value into the item at Path, creating the item if necessary.
	OpSet OperationKind = 1
	// OpInsert creates the item, and fails if it exists.
	OpInsert OperationKind = 2
	// OpUpdate merges Value into the item, and fails if it does not exist.
	OpUpdate OperationKind = 3
	// OpReplace overwrites the item with Value, and fails if it does not exist.
	OpReplace OperationKind = 4
	// OpRemove removes the item, and fails if it does not exist.
	OpRemove OperationKind = 5
	// OpDelete removes the item if it exists.
	OpDelete OperationKind = 6
	// OpAdd adds Value to the number at Path. A missing item is set to Value. The sum
	// is a float if either number is. Adding a float to an integer fails with
	// [ErrWrongKind] below feature level 3, or if the integer would lose digits.
	// Overflow fails with [tree.ErrTooLarge]. From level 3 on, null counts as missing, and
	// the numbers are those of [tree.Value.IsNumber], also for OpMin and OpMax.
	OpAdd OperationKind = 7
	// OpMin stores the smaller of Value and the number at Path. A missing item is set
	// to Value.
	OpMin OperationKind = 8
	// OpMax stores the larger of Value and the number at Path. A missing item is set to
	// Value.
	OpMax OperationKind = 9
	// OpAppend appends Value to the array at Path. A missing item counts as an empty
	// array. From feature level 3 on so does null, also for OpUnion and OpDifference,
	// and all array operations accept the gaps described at [tree.Item.NextIndex].
	OpAppend OperationKind = 10
	// OpUnion appends, in order, the elements of Value that the array at Path does not
	// contain. A missing item counts as an empty array. From feature level 3 on, OpUnion and
	// OpDifference compare as [tree.Item.Equivalent] does.
	OpUnion OperationKind = 11
	// OpDifference removes every occurrence of the elements of Value from the array at
	// Path. A missing item stays missing.
	OpDifference OperationKind = 12
	// OpCreate inserts Value as a child of Path under a generated key, which sorts
	// after all previously generated keys.
	OpCreate OperationKind = 13
	// OpExpire gives the item a lease of Value milliseconds, replacing any existing
	// lease. The item is removed when the lease expires.
	OpExpire OperationKind = 14
	// OpPersist removes the item's lease and OpDeleteWhenEmpty mark and detaches it from its
	// owners, so that it is no longer removed automatically.
	OpPersist OperationKind = 15
	// OpKeepWhile adds the item at Keeper as an owner of the item at Path. An item is
	// removed when any of its owners is removed.
	OpKeepWhile OperationKind = 16
	// OpEphemeral makes the command's session an owner of the item, replacing any other
	// session. Value is the TTL of the session's lease in milliseconds.
	OpEphemeral OperationKind = 17
	// OpOnLeave registers Leave as the operations to apply when the item is removed for
	// any reason, replacing any registered earlier. They are applied atomically. From feature
	// level 9 on, one whose item is missing is skipped. After any other failure all are dropped; see
	// fsm.Machine.OnDroppedLeave.
	OpOnLeave OperationKind = 18
	// OpQuota sets the [Quota] of Path, whether or not an item exists there. An empty
	// object removes the quota. It requires feature level 1. [PathQuota.Operation] encodes a pattern.
	OpQuota OperationKind = 19
	// OpSettings changes the cluster [Settings] that Value contains and leaves the
	// others alone. Path must be empty. It requires feature level 1.
	OpSettings OperationKind = 20
	// OpDeleteWhenEmpty marks the object at Path to be deleted when it has no children,
	// together with the otherwise empty parents that the same command created. It is a
	// lifetime operation, and requires feature level 3.
	OpDeleteWhenEmpty OperationKind = 21
	// OpPut overwrites the item with Value, or creates it as OpInsert does, or below feature
	// level 9 as OpSet does. The item keeps its lifetime. It requires feature level 3.
	OpPut OperationKind = 22
	// OpRemoveAt removes the element with the index Value from the array at Path, and
	// moves the later elements up. It fails with [tree.ErrNotFound] if there is no such
	// element. It requires feature level 3.
	OpRemoveAt OperationKind = 23
	// OpHoldHistory registers the existing item at Path as a fsm.Cursor. It requires feature
	// level 3.
	OpHoldHistory OperationKind = 24
	// OpCompactHistory discards the history before the revision Value, which must not be in
	// the future; see fsm.State.Compacted. Path must be empty. It requires feature level 3.
	OpCompactHistory OperationKind = 25
	// OpDeclare declares that Path belongs to a recipe; [Declare.Operation] encodes Value. Whatever its
	// position in the write, it is checked before the first operation, by fsm.State.CheckDeclare, and takes
	// effect after the last, if the item exists then. It requires feature level 5.
	OpDeclare OperationKind = 26
)

// operationKinds is indexed by OperationKind. Index 0 is unused.
var operationKinds = [...]struct {
	name string
	// value reports whether such operations have a value.
	value bool
	// root reports whether the path may be empty.
	root bool
	// lifetime reports whether the kind sets an item's lifetime. An empty path then means
	// the item that the previous operation wrote.
	lifetime bool
	// level is the feature level that the kind requires.
	level Level
}{
	OpSet:        {name: "set", value: true, root: true},
	OpInsert:     {name: "insert", value: true},
	OpUpdate:     {name: "update", value: true},
	OpReplace:    {name: "replace", value: true},
	OpRemove:     {name: "remove"},
	OpDelete:     {name: "delete"},
	OpAdd:        {name: "add", value: true},
	OpMin:        {name: "min", value: true},
	OpMax:        {name: "max", value: true},
	OpAppend:     {name: "append", value: true},
	OpUnion:      {name: "union", value: true},
	OpDifference: {name: "difference", value: true},
	OpCreate:     {name: "create", value: true, root: true},
	OpExpire:     {name: "expire", value: true, lifetime: true},
	OpPersist:    {name: "persist", lifetime: true},
	OpKeepWhile:  {name: "keep-while", lifetime: true},
	OpEphemeral:  {name: "ephemeral", value: true, lifetime: true},
	OpOnLeave:    {name: "on-leave", lifetime: true},
	OpQuota:      {name: "quota", value: true, root: true, level: 1},
	OpSettings:   {name: "settings", value: true, root: true, level: 1},

	OpDeleteWhenEmpty: {name: "delete-when-empty", lifetime: true, level: DeleteWhenEmptyLevel},
	OpPut:             {name: "put", value: true, level: 3},
	OpRemoveAt:        {name: "remove-at", value: true, level: 3},
	OpHoldHistory:     {name: "hold-history", level: 3},
	OpCompactHistory:  {name: "compact-history", value: true, root: true, level: 3},

	OpDeclare: {name: "declare", value: true, level: DeclareLevel},
}

// Known reports whether this release has the kind.
func (k OperationKind) Known() bool { return k > 0 && int(k) < len(operationKinds) }

// String returns the kind's name, such as "update".
func (k OperationKind) String() string {
	if !k.Known() {
		return fmt.Sprintf("operation(%d)", uint8(k))
	}
	return operationKinds[k].name
}

// CarriesValue reports whether operations of this kind use [Operation].Value.
func (k OperationKind) CarriesValue() bool { return k.Known() && operationKinds[k].value }

// AllowedOnLeave reports whether this kind is allowed as an on-leave operation.
func (k OperationKind) AllowedOnLeave() bool {
	return k.Known() && k != OpKeepWhile && k != OpEphemeral && k != OpOnLeave && k != OpDeleteWhenEmpty && k != OpDeclare && !k.changesSettings()
}

// Grows reports whether operations of this kind can make the tree larger.
func (k OperationKind) Grows() bool {
	return k.Known() && !k.SetsLifetime() && k != OpRemove && k != OpDelete && k != OpRemoveAt && k != OpDeclare && !k.changesSettings()
}

// SetsLifetime reports whether operations of this kind set an item's lifetime.
func (k OperationKind) SetsLifetime() bool { return k.Known() && operationKinds[k].lifetime }

// changesSettings reports whether operations of this kind change the settings instead of the tree.
func (k OperationKind) changesSettings() bool {
	return k == OpQuota || k == OpSettings || k == OpHoldHistory || k == OpCompactHistory
}

// OperationKindOf returns the kind with the given name and reports whether there is
// one.
//
// It is exported for gstate's own packages.
func OperationKindOf(name string) (OperationKind, bool) {
	for kind, known := range operationKinds {
		if kind > 0 && known.name == name {
			return OperationKind(kind), true
		}
	}
	return 0, false
}

// Operation is one step of a [Transaction].
type Operation struct {
	// Kind is the action to perform.
	Kind OperationKind
	// Protected is a number of ancestors of Path, counted from the top, for OpSet. If one of
	// them is a leaf other than null, the operation fails with [ErrProtected] instead of replacing it.
	//
	// For OpPersist, it is the length of the path at which a recipe would have the item as an entry. The operation
	// fails if a recipe is declared there, and the item is leased or owned. Any such child of a recipe of [ClassLive]
	// is an entry too, unless Protected is the length of the item's own path.
	Protected uint8
	// Spares selects the items that an OpRemove, OpDelete or OpPut must not remove.
	//
	// It is exported for gstate's own packages.
	Spares Spare
	// Keeps says what an OpPut or OpReplace does with the items that its value omits.
	//
	// It is exported for gstate's own packages.
	Keeps Keep
	// Omitted names the fields of the record that Value lacks. It is ignored unless Keeps.Any is true.
	//
	// It is exported for gstate's own packages.
	Omitted []string
	// Path is the target item, or the parent for OpCreate. An empty path is the root,
	// except in the lifetime operations (OpExpire to OpOnLeave, and OpDeleteWhenEmpty). There
	// it means the item that the previous operation wrote, such as the child made by OpCreate.
	Path tree.Path
	// Value is the operand. It is ignored unless Kind.CarriesValue is true.
	Value tree.Value
	// Keeper is the path of the owner for OpKeepWhile.
	Keeper tree.Path
	// Leave holds the operations that OpOnLeave registers. They must not include
	// OpKeepWhile, OpEphemeral, OpOnLeave, OpDeleteWhenEmpty, OpDeclare, or those that change quotas,
	// settings or the history.
	Leave []Operation
}

// OfWritten reports whether o targets the item that the previous operation wrote,
// that is, whether it is a lifetime operation with an empty path.
func (o Operation) OfWritten() bool {
	return o.Kind.Known() && operationKinds[o.Kind].lifetime && len(o.Path) == 0
}

// Validate checks that o is well formed. The error wraps [tree.ErrInvalid] or
// [tree.ErrTooLarge]. Failures that depend on the tree, such as a missing item, are
// detected only when o is applied.
func (o Operation) Validate() error { return o.validate(fromCaller) }

func (o *Operation) validate(from provenance) error {
	if !o.Kind.Known() {
		return fmt.Errorf("%w: unknown %v", tree.ErrInvalid, o.Kind)
	}
	if len(o.Path) == 0 && !operationKinds[o.Kind].root && !o.OfWritten() {
		return fmt.Errorf("%w: %v needs a non-empty path: it cannot be applied to the root", tree.ErrInvalid, o.Kind)
	}
	if o.Protected > 0 && o.Kind != OpPersist && (o.Kind != OpSet || int(o.Protected) >= len(o.Path)) {
		return fmt.Errorf("%w: %v cannot protect %d ancestors", tree.ErrInvalid, o.Kind, o.Protected)
	}
	if o.Spares > SpareLifetimes || o.Spares > 0 && o.Kind != OpRemove && o.Kind != OpDelete && o.Kind != OpPut {
		return fmt.Errorf("%w: %v cannot spare items of class %d", tree.ErrInvalid, o.Kind, o.Spares)
	}
	if o.Keeps > 0 {
		err := o.validateKeeps()
		if err != nil {
			return err
		}
	}
	path := o.ValuePath()
	if from == fromCaller || len(path) > tree.MaxDepth {
		if err := path.Validate(); err != nil {
			return err
		}
	}
	switch o.Kind {
	case OpKeepWhile:
		return o.validateOwner()
	case OpOnLeave:
		return o.validateOnLeave(from)
	case OpDeclare:
		return o.validateDeclare()
	case OpExpire, OpEphemeral:
		return validLease(o.Value)
	case OpRemoveAt:
		if o.Value.Kind() != tree.Int || o.Value.Int() < 0 {
			return fmt.Errorf("%w: %v takes an index of at least 0, not %.40s", tree.ErrInvalid, o.Kind, o.Value)
		}
	case OpCompactHistory:
		if len(o.Path) > 0 || o.Value.Kind() != tree.Int || o.Value.Int() < 0 {
			return fmt.Errorf("%w: %v takes an empty path and an existing revision, not %.40s", tree.ErrInvalid, o.Kind, o.Value)
		}
	case OpQuota:
		_, err := QuotaOf(o.Path, o.Value)
		return err
	case OpSettings:
		if len(o.Path) > 0 {
			return fmt.Errorf("%w: settings apply to the whole cluster, so the path must be empty", tree.ErrInvalid)
		}
		_, err := SettingsOf(o.Value)
		return err
	}
	if !o.Kind.CarriesValue() {
		return nil
	}
	if err := o.validateKind(); err != nil {
		return err
	}
	if from == FromDecoder && len(path)+depthOf(o.Value) <= tree.MaxDepth {
		return nil
	}
	return o.Value.ValidateAt(path)
}

// depthOf returns the number of levels of descendants that v has.
func depthOf(v tree.Value) (depth int) {
	switch v.Kind() {
	case tree.Array:
		for _, element := range v.Elements() {
			depth = max(depth, 1+depthOf(element))
		}
	case tree.Object:
		for _, member := range v.Members() {
			depth = max(depth, 1+depthOf(member))
		}
	}
	return depth
}

// validateOwner checks the owner path of an OpKeepWhile.
func (o Operation) validateOwner() error {
	if len(o.Keeper) == 0 {
		return fmt.Errorf("%w: %v needs the path of the owner item", tree.ErrInvalid, o.Kind)
	}
	if o.Keeper.Equal(o.Path) {
		return fmt.Errorf("%w: %v: an item cannot depend on itself", tree.ErrInvalid, o.Kind)
	}
	return o.Keeper.Validate()
}

// validateKind rejects a value of a kind that the operation never accepts.
func (o *Operation) validateKind() error {
	switch kind := o.Value.Kind(); o.Kind {
	case OpAdd, OpMin, OpMax:
		if !o.Value.IsNumber() {
			return fmt.Errorf("%w: %v takes a number, not %v", tree.ErrInvalid, o.Kind, kind)
		}
	case OpUnion, OpDifference:
		if kind != tree.Array {
			return fmt.Errorf("%w: %v takes an array of elements, not %v", tree.ErrInvalid, o.Kind, kind)
		}
	case OpSet:
		if len(o.Path) == 0 && kind != tree.Object && kind != tree.Array {
			return fmt.Errorf("%w: the root can be set only to an object or an array", tree.ErrInvalid)
		}
	}
	return nil
}

// placeholderKey stands for a generated key.
var placeholderKey = CreatedKey(0, 0)

// ValuePath returns the path at which o.Value will be written, or a placeholder of
// the same depth.
func (o *Operation) ValuePath() tree.Path {
	if o.Kind == OpAppend || o.Kind == OpCreate {
		return o.Path.Child(placeholderKey)
	}
	return o.Path
}

// IsNumber reports whether kind is that of an integer or a float.
func IsNumber(kind tree.Kind) bool { return kind == tree.Int || kind == tree.Float }

// CreatedKey returns the key of the nth child that a revision creates. Fixed-width
// numbers make key order equal creation order. Sixteen digits last for three
// centuries at a million revisions per second, and n is below MaxOperations.
func CreatedKey(revision uint64, n int) string {
	key := appendPadded(make([]byte, 0, 32), revision, 16)
	return string(appendPadded(append(key, '-'), uint64(n), 4))
}

// appendPadded appends n in decimal, with leading zeros up to the given width.
func appendPadded(dst []byte, n uint64, width int) []byte {
	digits := strconv.AppendUint(make([]byte, 0, 20), n, 10)
	for range width - len(digits) {
		dst = append(dst, '0')
	}
	return append(dst, digits...)
}
