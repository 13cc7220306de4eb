package prepare

import (
	"fmt"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A typed query reads a field in whatever case it is stored. The members know no Go types, and would take such a field
// for a missing one. So this node refuses a result condition if it has such a key, and guards against a concurrent one.

// readsAnyCase reports whether one of the conditions has a typed filter or order.
func readsAnyCase(conditions []protocol.Condition) bool {
	return slices.ContainsFunc(conditions, isTyped)
}

func isTyped(c protocol.Condition) bool {
	return c.Kind == protocol.CondResult && tree.Internals.ReadsAnyCase(c.Query)
}

// spellingGuards returns the conditions under which the members evaluate the typed queries of command as this node does.
func spellingGuards(state *fsm.State, command *protocol.Transaction) (guards []protocol.Condition, err error) {
	for _, c := range command.Conditions {
		if !isTyped(c) {
			continue
		}
		if tree.Internals.Respelled(c.Query, state.Tree) {
			return nil, fmt.Errorf("%w: an entry of %v stores a field of the condition's query under a key in another case; migrate the entries, or use Transact",
				tree.ErrInvalid, c.Query.Path())
		}
		if state.Level < protocol.SearchLevel {
			continue
		}
		guard, err := spellingGuard(state.Tree, c.Query)
		if err != nil {
			return nil, err
		}
		guards = append(guards, guard)
	}
	return guards, nil
}

// spellingGuard returns a condition that fails if an entry of query comes to have a key in another case after t.
// It is always a search, because the failure of another kind would select an else branch.
func spellingGuard(t *tree.Tree, query tree.Query) (protocol.Condition, error) {
	path := query.Path()
	object, item := 0, t.Root() // a search needs an object, and the entries may have none yet
	for i, key := range path {
		item, _ = item.Child(key)
		if fsm.IsRecord(item) {
			object = i + 1
		}
	}
	spelling, err := tree.Internals.SearchedSpelling(query, len(path)-object)
	return protocol.Condition{Kind: protocol.CondSearched, Path: path[:object], Revision: t.Revision(), Searched: &spelling}, err
}
