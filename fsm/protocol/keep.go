package protocol

import (
	"fmt"

	"example.com/gstate/tree"
)

// A value that overwrites a record would also remove the recipes inside it. From KeepLevel on, an operation that stores
// a value is refused if that value omits or lowers a sequence, omits or adds a task of a queue, omits its pause, or omits a record of
// another recipe of ClassProgress, strictly below the operation's path. Operation.Keeps selects another outcome.

// Keep says what an [OpPut] or an [OpReplace] does with stored items that its value omits. With 0, it deletes them, but
// fails instead of deleting or lowering a sequence, or deleting a task or other progress. Any other value requires [KeepLevel].
//
// It is exported for gstate's own packages.
type Keep uint8

const (
	// KeepRecipes leaves the sequences and the recipes of [ClassProgress] inside a record alone, and does not lower a sequence. It applies
	// to those below a key that is not a field, and to those whose parent the value has. Any other is within a part that
	// the caller has removed, and would bring that part back, so the operation fails as it does with 0.
	//
	// It is exported for gstate's own packages.
	KeepRecipes Keep = 1
	// KeepNothing deletes those recipes like other items, as an import does.
	//
	// It is exported for gstate's own packages.
	KeepNothing Keep = 2
	// KeepObjects is like KeepRecipes, and also leaves alone each object with children that is not a field of the record.
	// The fields are the members of the value and [Operation].Omitted; see fsm/record.go.
	//
	// It is exported for gstate's own packages.
	KeepObjects Keep = 3
	// KeepOthers leaves alone every child that is not a field. It writes the fields as 0 does.
	//
	// It is exported for gstate's own packages.
	KeepOthers Keep = 4
)

// Any reports whether k can keep an item.
//
// It is exported for gstate's own packages.
func (k Keep) Any() bool { return k != 0 && k != KeepNothing }

func (o *Operation) validateKeeps() error {
	if len(o.Omitted) > MaxFields {
		return fmt.Errorf("%w: %v omits %d fields, the limit is %d", tree.ErrTooLarge, o.Kind, len(o.Omitted), MaxFields)
	}
	if o.Keeps > KeepOthers || o.Spares > 0 || o.Kind != OpPut && o.Kind != OpReplace {
		return fmt.Errorf("%w: %v cannot keep items of class %d", tree.ErrInvalid, o.Kind, o.Keeps)
	}
	return nil
}
