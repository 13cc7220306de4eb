package cluster

import (
	"iter"
	"slices"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// An idle queue has workers, but no stored declaration. Node.Declared and Node.Declarations
// report it like any other queue, so that their callers need not know the list of workers.

func queueDeclaration(path tree.Path) Declaration {
	return Declaration{Path: slices.Clone(path), Kind: queuelayout.Kind, Class: ClassProgress}
}

func selectsQueues(filter DeclarationFilter) bool {
	return filter.Kind == "" || filter.Kind == queuelayout.Kind
}

// admitsIdleQueue reports whether path has no stored declaration, and could hold a queue.
func admitsIdleQueue(state fsm.State, path tree.Path) bool {
	if item, exists := state.Tree.Get(path); exists {
		stored, _ := state.Declared(path)
		return item.Kind() == tree.Object && !stored.Path.Equal(path)
	}
	return state.CheckDeclare(protocol.Declare{Declaration: queueDeclaration(path)}) == nil
}

// idleQueues returns the idle queues among those that have workers, which are given by the text of their paths.
func idleQueues(state fsm.State, served map[string]bool) (idle []Declaration) {
	for text := range served {
		if path, err := tree.ParsePath(text); err == nil && admitsIdleQueue(state, path) {
			idle = append(idle, queueDeclaration(path))
		}
	}
	return idle
}

// declarationsWith yields what filter selects of the stored declarations and of queues, in order. It modifies queues.
func declarationsWith(state fsm.State, filter DeclarationFilter, queues []Declaration) iter.Seq[Declaration] {
	queues = slices.DeleteFunc(queues, func(d Declaration) bool {
		return !d.Path.HasPrefix(filter.Prefix) || filter.After.Kind != "" && owned.CompareDeclarations(d, filter.After) <= 0
	})
	slices.SortFunc(queues, owned.CompareDeclarations)
	return func(yield func(Declaration) bool) {
		rest := queues
		for d := range state.Declarations(filter) {
			for ; len(rest) > 0 && owned.CompareDeclarations(rest[0], d) < 0; rest = rest[1:] {
				if !yield(rest[0]) {
					return
				}
			}
			if !yield(d) {
				return
			}
		}
		slices.Values(rest)(yield)
	}
}
