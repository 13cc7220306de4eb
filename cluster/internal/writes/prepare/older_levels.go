package prepare

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// NeedsLevel reports whether a new cluster should get time to raise its feature level before the preparation.
// At level 0, the write would lose a declaration, a cleanup or the protection of leaves, or its expanded puts could exceed a limit.
func (w *Write) NeedsLevel() bool {
	then, otherwise := w.Command.Operations, w.Command.Else
	return len(w.Declarations) > 0 || w.Command.Level() >= fsm.ProtectLevel || endsWithCleanup(then) || endsWithCleanup(otherwise) ||
		len(then)+len(otherwise) > 1 && (hasPut(then) || hasPut(otherwise))
}

// PutsBelowAnItem reports whether the write has a put that could meet a leaf above its path. Below fsm.PutLevel
// it is sent as a set, which would replace that leaf.
func (w *Write) PutsBelowAnItem() bool {
	return slices.ContainsFunc(w.Command.Operations, putsBelowAnItem) || slices.ContainsFunc(w.Command.Else, putsBelowAnItem)
}

func putsBelowAnItem(o fsm.Operation) bool {
	return o.Kind == fsm.OpPut && len(o.Path) > 1 || slices.ContainsFunc(o.Leave, putsBelowAnItem)
}

// endsWithCleanup reports whether the last operation is one that a cluster below fsm.DeleteWhenEmptyLevel can do without.
func endsWithCleanup(operations []fsm.Operation) bool {
	return len(operations) > 1 && operations[len(operations)-1].Kind == fsm.OpDeleteWhenEmpty
}

// trimCleanups drops the cleanups at the end of a branch if the given feature level lacks them.
func trimCleanups(operations []fsm.Operation, level fsm.Level) []fsm.Operation {
	for level < fsm.DeleteWhenEmptyLevel && endsWithCleanup(operations) {
		operations = operations[:len(operations)-1]
	}
	return operations
}

func hasPut(operations []fsm.Operation) bool {
	return slices.ContainsFunc(operations, func(o fsm.Operation) bool { return o.Kind == fsm.OpPut || hasPut(o.Leave) })
}

// withoutPuts returns equivalent operations for a cluster below fsm.PutLevel.
func withoutPuts(operations []fsm.Operation) (expanded []fsm.Operation) {
	for _, o := range operations {
		switch {
		case o.Kind == fsm.OpPut && o.Value.Kind() == tree.Object:
			// A set would merge, and a replace needs an existing item. Setting an empty object
			// creates one if it is missing, and leaves an existing object unchanged.
			expanded = append(expanded, fsm.Operation{Kind: fsm.OpSet, Path: o.Path, Value: tree.ObjectValue(nil)})
			o.Kind = fsm.OpReplace
		case o.Kind == fsm.OpPut:
			o.Kind = fsm.OpSet
		}
		o.Leave = withoutPuts(o.Leave)
		expanded = append(expanded, o)
	}
	return expanded
}

// unprotected returns a copy of operations for a cluster below fsm.ProtectLevel, whose older members
// let their own callers replace any leaf.
func unprotected(operations []fsm.Operation) []fsm.Operation {
	operations = slices.Clone(operations)
	for i := range operations {
		operations[i].Protected, operations[i].Leave = 0, unprotected(operations[i].Leave)
	}
	return operations
}
