package revert

import (
	"context"
	"fmt"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// checkNewLeases fails if the plan removes an item that has become temporary since. A lease does not change
// the item's revision, so no condition of the write detects that. From protocol.ProtectLevel on, the state machine
// also refuses the write if the lease comes after this check.
func (p *Plan) checkNewLeases(ctx context.Context) error {
	if _, err := p.reverter.Read(ctx); err != nil {
		return err
	}
	state := p.reverter.Applied.State()
	for _, at := range state.Temporary(p.Path) {
		if item, _ := state.Tree.Get(at); item.Newest() > p.Revision {
			continue // a condition of the write detects that, if it matters
		}
		if _, stays := p.target.Get(at); !stays {
			return fmt.Errorf("%w: %v has become leased or ephemeral since the revert was planned", protocol.ErrConflict, at)
		}
	}
	return nil
}

// protectAsPrepared gives operations the rules of a prepared revert, if level allows it, and returns them. They then
// fail instead of removing a temporary item. An item that was permanent does not count as the entry of a recipe.
func protectAsPrepared(operations []protocol.Operation, level protocol.Level) []protocol.Operation {
	if level < protocol.ProtectLevel {
		return operations
	}
	for i, o := range operations {
		switch o.Kind {
		case protocol.OpDelete, protocol.OpPut:
			operations[i].Spares = protocol.SpareTemporary
		case protocol.OpPersist:
			operations[i].Protected = uint8(len(o.Path))
		}
	}
	return operations
}

// keepsWithin reports whether the plan keeps a temporary item at or below path.
func (p *Plan) keepsWithin(path tree.Path) bool {
	i, _ := slices.BinarySearchFunc(p.kept, path, slices.Compare)
	return i < len(p.kept) && p.kept[i].HasPrefix(path)
}

// skeleton returns the least of item, the target at path, that can be written first without removing a
// temporary item. Writing the item again afterwards would not bring back its lease and token.
func (p *Plan) skeleton(path tree.Path, item tree.Item) tree.Value {
	if item.IsLeaf() {
		return item.Value()
	}
	var elements []tree.Value
	members, index, keeps := make(map[string]tree.Value), 0, p.keepsWithin(path)
	for key, child := range item.Children() {
		if !keeps {
			break
		}
		if at := path.Child(key); p.keepsWithin(at) {
			members[key] = p.skeleton(at, child)
			elements = append(append(elements, make([]tree.Value, index-len(elements))...), members[key])
		}
		index++
	}
	if item.Kind() == tree.Array {
		return tree.ArrayValue(elements...)
	}
	return tree.ObjectValue(members)
}
