package prepare

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// The state machine refuses to make the entry of a recipe permanent, but it does not know the recipes' layouts.
// Each protocol.OpPersist therefore says, in Protected, where the recipe is of which its item would be an entry.

// persists reports whether operations, or their on-leave operations, include an protocol.OpPersist.
func persists(operations []protocol.Operation) bool {
	for i := range operations {
		if operations[i].Kind == protocol.OpPersist || persists(operations[i].Leave) {
			return true
		}
	}
	return false
}

// protectEntries sets Protected in each protocol.OpPersist. It modifies operations, but copies their on-leave operations.
func protectEntries(state *fsm.State, operations []protocol.Operation) {
	var written tree.Path
	for i := range operations {
		o := &operations[i]
		switch {
		case o.Kind == protocol.OpCreate:
			written = o.Path.Child("") // no generated key is a fixed key of a recipe
		case o.Kind != protocol.OpDeclare && !o.OfWritten():
			written = o.Path
		}
		if o.Kind == protocol.OpPersist {
			o.Protected = uint8(recipeDepth(state, written))
		} else if persists(o.Leave) {
			o.Leave = slices.Clone(o.Leave)
			protectEntries(state, o.Leave)
		}
	}
}

// recipeDepth returns Protected for the persist of the item at path. A node that lags may not have a recipe's
// declaration yet, so a path that is not declared counts as any kind.
func recipeDepth(state *fsm.State, path tree.Path) int {
	n := len(path)
	if n < 2 {
		return 0
	}
	parent := kindAt(state, path[:n-1])
	switch {
	case parent == "" && n > 2 && owned.HasEntries(kindAt(state, path[:n-2]), path[n-2], 1):
		return n - 2
	case owned.HasEntries(parent, path[n-1], 0):
		return n - 1
	case owned.HasParts(parent):
		return n // data beside the recipe's items
	}
	return 0
}

// kindAt returns the kind of the recipe that is declared at exactly path, or "".
func kindAt(state *fsm.State, path tree.Path) string {
	d, _ := state.Declared(path)
	if len(d.Path) < len(path) {
		return ""
	}
	return d.Kind
}
