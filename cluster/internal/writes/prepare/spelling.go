package prepare

import (
	"fmt"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A typed query reads a field in whatever case it is stored. The members know no Go types, and would take such a field
// for a missing one. So this node refuses a result condition if it has such a key, and guards against a concurrent one.

// readsAnyCase reports whether one of the conditions has a typed filter or order.
func readsAnyCase(conditions []fsm.Condition) bool {
	return slices.ContainsFunc(conditions, isTyped)
}

func isTyped(c fsm.Condition) bool { return c.Kind == fsm.CondResult && c.Query.ReadsAnyCase() }

// spellingGuards returns the conditions under which the members evaluate the typed queries of command as this node does.
// A command with an else branch gets none, because their failure would select that branch.
func spellingGuards(state *fsm.State, command *fsm.Transaction) (guards []fsm.Condition, err error) {
	for _, c := range command.Conditions {
		if !isTyped(c) {
			continue
		}
		if c.Query.Respelled(state.Tree) {
			return nil, fmt.Errorf("%w: an entry of %v stores a field of the condition's query under a key in another case; migrate the entries, or use Transact",
				tree.ErrInvalid, c.Query.Path())
		}
		if state.Level >= fsm.SearchLevel && !command.HasElse {
			guards = append(guards, spellingGuard(state.Tree, c.Query))
		}
	}
	return guards, nil
}

// spellingGuard returns a condition that fails if an entry of query comes to have a key in another case after t.
func spellingGuard(t *tree.Tree, query tree.Query) fsm.Condition {
	entries, exists := t.Get(query.Path())
	if !exists {
		return fsm.Condition{Kind: fsm.CondMissing, Path: query.Path()}
	}
	fields, err := tree.SearchedFields(query)
	guard := fsm.Condition{Kind: fsm.CondSearched, Path: query.Path(), Revision: t.Revision(), Searched: &fields}
	if err != nil || entries.Kind() != tree.Object || guard.Validate() != nil {
		guard.Kind, guard.Searched = fsm.CondUnmodified, nil
	}
	return guard
}
