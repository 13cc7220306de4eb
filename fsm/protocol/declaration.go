package protocol

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/tree"
)

// Limits of a [Declaration].
const (
	// MaxDeclaredDepth is the maximum number of keys in a declared path.
	MaxDeclaredDepth = tree.MaxDepth - 2
	// MaxKinds is the maximum number of different kinds that are declared at one time.
	MaxKinds = 64
	// MaxKindBytes is the maximum length of a kind.
	MaxKindBytes = 64
)

// Declaration records that a path belongs to a recipe, such as a lock or a queue. It lasts as long as
// the item at the path. From [NestingLevel] on, declared paths may nest, and a declaration of [ClassLive] ends
// with the recipe's last leased or owned item.
type Declaration struct {
	// Path is the recipe's path, with 1 to [MaxDeclaredDepth] keys.
	Path tree.Path
	// Kind names the recipe, with 1 to [MaxKindBytes] lowercase letters, digits, dots and hyphens. The
	// state machine only compares it.
	Kind string
	// Class selects what a revert and a restore do with the recipe's items.
	Class Class
}

// Class says what the items of a recipe mean, and so how a revert and a restore treat them. Classes are
// written to the log, so a number is never reused.
type Class uint8

const (
	// ClassData items are reverted and restored like any others.
	ClassData Class = 0
	// ClassLive items describe running processes, such as the holders of a lock. They are leased or owned,
	// and a revert and a restore keep them. Permanent items beside them are ordinary data.
	ClassLive Class = 1
	// ClassProgress items record what work is done, such as the tasks of a queue. The revert of an
	// ancestor leaves them alone. A restore replaces them, except for the child fsm.PausedKey.
	ClassProgress Class = 2
	// ClassSequence is one integer that neither a revert nor a restore lowers.
	ClassSequence Class = 3
)

// String returns "data", "live", "progress" or "sequence".
func (c Class) String() string {
	if names := [...]string{"data", "live", "progress", "sequence"}; int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("class(%d)", uint8(c))
}

// Need says how much a write needs to succeed beyond a quota, the memory limit or the disk limit.
// Needs are written to the log, so a number is never reused.
type Need uint8

const (
	// NeedNone writes produce. They get no room beyond a limit.
	NeedNone Need = 0
	// NeedSpare writes add something that the recipe can do without. They are refused once a quarter
	// of the room is in use, even if they free as much as they add.
	NeedSpare Need = 1
	// NeedRoom writes consume or coordinate.
	NeedRoom Need = 2
)

// Declare is the content of an [OpDeclare].
type Declare struct {
	Declaration
	// Adopt, if not 0, is the creation revision of an undeclared item at Path that the writer has
	// recognized as the recipe's own.
	Adopt uint64
	// Optional lets the write succeed, without a declaration, if the path has another use.
	Optional bool
	// Need applies to the whole write, provided that the path can be declared.
	Need Need
}

// Operation returns the [OpDeclare] with the content d. Its value is a byte string of Class, Need and
// Optional (1 byte each), Adopt (a uvarint) and Kind.
func (d Declare) Operation() Operation {
	encoded := append(make([]byte, 0, 3+binary.MaxVarintLen64+MaxKindBytes), byte(d.Class), byte(d.Need), FlagByte(d.Optional))
	return Operation{Kind: OpDeclare, Path: d.Path, Value: tree.BytesValue(append(binary.AppendUvarint(encoded, d.Adopt), d.Kind...))}
}

// Declare returns the content of o. ok is false if o is not a well-formed [OpDeclare].
func (o Operation) Declare() (d Declare, ok bool) {
	if o.Kind != OpDeclare || o.Value.Kind() != tree.Bytes {
		return Declare{}, false
	}
	in := Decoder{Rest: o.Value.Bytes()}
	d.Path, d.Class, d.Need, d.Optional, d.Adopt = o.Path, Class(in.byte()), Need(in.byte()), in.Flag(), in.Uvarint()
	d.Kind = string(in.Rest)
	return d, in.Err == nil
}

func (o Operation) validateDeclare() error {
	d, ok := o.Declare()
	switch {
	case !ok || d.Need > NeedRoom:
		return fmt.Errorf("%w: malformed %v operation", tree.ErrInvalid, o.Kind)
	case len(d.Path) > MaxDeclaredDepth:
		return fmt.Errorf("%w: a recipe's path has %d keys, the limit is %d", tree.ErrTooLarge, len(d.Path), MaxDeclaredDepth)
	case d.Class > ClassSequence:
		return fmt.Errorf("%w: unknown %v", tree.ErrInvalid, d.Class)
	case !validKind(d.Kind):
		return fmt.Errorf("%w: the recipe kind %.80q must have 1 to %d lowercase letters, digits, dots and hyphens", tree.ErrInvalid, d.Kind, MaxKindBytes)
	}
	return nil
}

func validKind(kind string) bool {
	for _, c := range []byte(kind) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' {
			return false
		}
	}
	return kind != "" && len(kind) <= MaxKindBytes
}

// DeclarationConflict returns the error for d if the recipe of other is in its way.
func DeclarationConflict(d, other Declaration) error {
	if len(other.Path) == len(d.Path) {
		return fmt.Errorf("%w: the path is declared as kind %q, so it cannot be used for kind %q; choose another path", ErrWrongKind, other.Kind, d.Kind)
	}
	return fmt.Errorf("%w: %s is declared as kind %q, so kind %q cannot be stored above or below it; choose another path",
		ErrWrongKind, truncated(other.Path.String()), other.Kind, d.Kind)
}

// DataConflict returns the error for d if item, which is data at path, is in its way.
func DataConflict(d Declaration, path tree.Path, item tree.Item) error {
	return fmt.Errorf("%w: %s holds other data (%v), so it cannot be used for kind %q; choose another path, or remove the data",
		ErrWrongKind, truncated(path.String()), item.Kind(), d.Kind)
}

// Occupied returns the error for a declaration whose path holds item, which is not the recipe's. The
// error wraps [ErrWrongKind].
func (d Declaration) Occupied(item tree.Item) error { return DataConflict(d, d.Path, item) }
