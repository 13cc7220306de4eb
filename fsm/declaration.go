package fsm

import (
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// CheckDeclare returns an error if d cannot be declared in s. The error wraps [protocol.ErrWrongKind] and names the
// path's present use, or wraps [tree.ErrTooLarge] if there are already [MaxKinds] other kinds.
func (s State) CheckDeclare(d protocol.Declare) error {
	return s.declarations().check(s.Tree.Root(), d, s.Level)
}

// check is CheckDeclare for the tree with the given root.
func (x declarations) check(root tree.Item, d protocol.Declare, level protocol.Level) error {
	if x.has(d.Declaration) {
		return nil
	}
	if other, ok := x.obstacle(d.Path, level); ok {
		return protocol.DeclarationConflict(d.Declaration, other)
	}
	if !x.admitsKind(d.Kind) {
		return fmt.Errorf("%w: the cluster already has the maximum of %d kinds of recipe", tree.ErrTooLarge, MaxKinds)
	}
	item := root
	for n, key := range d.Path {
		if item.IsLeaf() && item.Kind() != tree.Null {
			return protocol.DataConflict(d.Declaration, d.Path[:n], item)
		}
		item, _ = item.Child(key)
	}
	if item.Exists() && (d.Adopt == 0 || item.Created() != d.Adopt) {
		// The parent of a busy recipe comes and goes faster than a writer can name its creation revision.
		if level < protocol.NestingLevel || !x.anyBelow(d.Path) {
			return protocol.DataConflict(d.Declaration, d.Path, item)
		}
	}
	return nil
}

// A declaration is checked against the state before its write, like a condition, and is recorded after
// the write's last operation. Its position in the write therefore does not matter.

// admitDeclarations checks the OpDeclare operations of a write, and stores in d.declaring those that
// pass. If one that is not optional fails, it returns its position and the error.
func (d *Draft) admitDeclarations(operations []protocol.Operation) (failed int, err error) {
	d.declaring = d.declaring[:0]
	for i, o := range operations {
		if o.Kind != protocol.OpDeclare || d.view {
			continue
		}
		declare, _ := o.Declare()
		root, _ := d.edit.Get(nil)
		index := d.declarations()
		d.cost.charge(int64(1+index.Len()) * pathCost(o.Path))
		err = d.cost.spend(0)
		if err != nil {
			return i, err
		}
		switch err := index.check(root, declare, d.level); {
		case err == nil, d.staged: // a revert replaces whatever is in the way
			d.declaring = append(d.declaring, declare)
		case !declare.Optional:
			return i, err
		}
	}
	return 0, nil
}

// recordDeclarations records the admitted declarations.
func (d *Draft) recordDeclarations() {
	for _, declare := range d.declaring {
		d.declare(declare.Declaration)
	}
}
