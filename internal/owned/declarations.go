package owned

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// CompareDeclarations is the order of a listing.
func CompareDeclarations(a, b protocol.Declaration) int {
	if a.Kind != b.Kind {
		return tree.CompareKeys(a.Kind, b.Kind)
	}
	return slices.CompareFunc(a.Path, b.Path, tree.CompareKeys)
}

// DeclarationsFor selects from a backup's lifetimes the declarations of the given class, and the delete-when-empty
// marks within them, wherever t has an item at the declared path.
func DeclarationsFor(t *tree.Tree, lifetimes []protocol.Operation, class protocol.Class) (selected []protocol.Operation) {
	copied := map[string]bool{}
	for _, d := range (fsm.Backup{Lives: lifetimes}).Declarations() {
		if _, exists := t.Get(d.Path); exists && d.Class == class {
			copied[d.Path.String()] = true
		}
	}
	for _, o := range lifetimes {
		if o.Kind != protocol.OpDeclare && o.Kind != protocol.OpDeleteWhenEmpty {
			continue
		}
		for n := range o.Path {
			if copied[o.Path[:n+1].String()] {
				selected = append(selected, o)
			}
		}
	}
	return selected
}
