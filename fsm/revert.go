package fsm

import (
	"fmt"
	"io"
	"math"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// readRevert is the inverse of WriteRevert. It calls apply with each operation, until that fails.
func readRevert(source io.Reader, path tree.Path, apply func(protocol.Operation) error) error {
	for previous := path; ; {
		section, err := readChecksummed(source, 2*MaxCommandBytes)
		if err != nil {
			return fmt.Errorf("%w: staged revert: %v", tree.ErrInvalid, err)
		}
		if len(section) == 0 {
			return nil
		}
		for d := (protocol.Decoder{Rest: section}); len(d.Rest) > 0; {
			shared, o := d.Uvarint(), protocol.DecodeFlatOperation(&d)
			if d.Err != nil || shared < uint64(len(path)) || shared > uint64(len(previous)) {
				return fmt.Errorf("%w: staged revert: malformed operation", tree.ErrInvalid)
			}
			o.Path = slices.Concat(previous[:shared], o.Path)
			previous = o.Path
			if len(o.Path) == 0 || !slices.Contains(revertKinds, o.Kind) || o.Validate() != nil {
				return fmt.Errorf("%w: staged revert: invalid operation", tree.ErrInvalid)
			}
			if err := apply(o); err != nil {
				return err
			}
		}
	}
}

var revertKinds = []protocol.OperationKind{protocol.OpSet, protocol.OpPut, protocol.OpInsert, protocol.OpDelete, protocol.OpPersist, protocol.OpDeclare}

// revertInputs is all that the work of a revert depends on, beside its path and its parts.
type revertInputs struct {
	revision uint64
	// created and newest identify the content of the item. Both are 0 if it does not exist.
	created, newest uint64
	limits          Settings
}

func (d *Draft) revertInputs(c protocol.Command) revertInputs {
	item, _ := d.edit.Get(c.Path)
	return revertInputs{max(d.edit.Revision()+1, c.Point.Floor), item.Created(), item.Newest(), d.limits()}
}

// builtRevert is the part of a revert that a Preparation can do.
type builtRevert struct {
	// tree has the new item. It is nil if no operation changes the item.
	tree *tree.Tree
	// emptied is as in Draft.
	emptied []tree.Path
	// lifetimes lists the OpPersist and OpDeclare operations.
	lifetimes []protocol.Operation
}

// buildRevert applies the operations in source to the item that base has at path.
func buildRevert(base *tree.Tree, path tree.Path, in revertInputs, source io.Reader) (*builtRevert, error) {
	d, built := NewDraft(tree.Internals.Extract(base, in.revision-1, path)), new(builtRevert)
	err := readRevert(source, path, func(o protocol.Operation) error {
		if o.Kind == protocol.OpPersist || o.Kind == protocol.OpDeclare {
			built.lifetimes = append(built.lifetimes, o)
			return nil
		}
		if err := protocol.CheckSettings(in.limits, o, Settings{}); err != nil {
			return err
		}
		_, err := d.operate(o)
		return err
	})
	if err != nil {
		return nil, err
	}
	if _, changed := d.edit.Commit(); changed {
		built.tree, built.emptied = d.Tree(), d.emptied
	}
	return built, nil
}

// revert applies a KindRevert. p may be nil. A rejection names the revert as one operation after the
// conditions. As for a restore, the cost is bounded by the size of the parts, which the leader has admitted.
// From ProtectLevel on, the command also visits each lifetime at or below its path once, and each match of a quota pattern.
func (d *Draft) revert(c protocol.Command, p *Preparation) protocol.Answer {
	source, rejection := d.takeStaged(c)
	if source == nil {
		return rejection
	}
	var err error
	in := d.revertInputs(c)
	built := p.revertFor(c, in)
	if built == nil {
		built, err = buildRevert(d.edit.Tree(), c.Path, in, source)
	}
	defer d.removed.reset()
	d.cost.spent, d.created, d.written, d.reasons = math.MinInt64/2, 0, nil, Reasons(0).With(ReasonTransaction)
	backlog, put := d.hasBacklog(), []protocol.Operation{{Kind: protocol.OpPut, Path: c.Path}}
	undo, before := d.savepoint()
	if err == nil {
		err = d.graft(put[0], built)
	}
	if err != nil {
		undo()
		return protocol.Answer{Code: protocol.CodeOf(err), At: uint32(len(c.Conditions) + 1), Results: limitValue(err), Revision: d.edit.Revision()}
	}
	reverted, _ := d.edit.Get(c.Path)
	unlimited := d.cost.spent
	d.cost.spent = -revertMatchCost * int64(reverted.Count())
	rejection, failed := d.checkQuotas(put, []scope{subtreeScope(c.Path)}, before, nil, len(c.Conditions), false)
	d.cost.spent = unlimited
	if failed {
		undo()
		rejection.Revision = d.edit.Revision()
		return rejection
	}
	if !backlog {
		d.cascade()
	}
	d.grafted = built.tree != nil
	d.finishChange()
	d.grafted = false
	return d.answerWith(protocol.CodeOK)
}

// graft puts a built item in place, and does for lifetimes what its operations would have done. put
// stands for those operations.
func (d *Draft) graft(put protocol.Operation, built *builtRevert) error {
	if built.tree != nil {
		if _, exists := built.tree.Get(put.Path); exists {
			if err := d.checkNoLeafOnPath(put); err != nil {
				return err
			}
		}
		err := d.checkGraftSpares(put.Path, built.tree)
		if err != nil {
			return err
		}
		d.noteRemovedBy(protocol.Operation{Kind: protocol.OpDelete, Path: put.Path}) // any part of the item may be removed
		tree.Internals.Graft(d.edit, put.Path, built.tree)
		d.dropDeclarations(put)
		d.endRemoved(put)
		d.emptied = append(d.emptied, built.emptied...)
	}
	for _, o := range built.lifetimes {
		if _, err := d.operate(o); err != nil {
			return err
		}
	}
	return nil
}

// RevertedMemory returns what [State.Memory] will be when the item at path has the value that it has in
// t, the items in persist have become permanent, and the recipes in declare are declared. It takes time
// proportional to the length of those lists.
func (s State) RevertedMemory(t *tree.Tree, path tree.Path, persist []tree.Path, declare []Declaration) int64 {
	d := s.draft()
	for _, at := range persist {
		_ = d.persist(protocol.Operation{Kind: protocol.OpPersist, Path: at}) // the revert reports a missing item
	}
	tree.Internals.Graft(d.edit, path, t)
	for _, declaration := range declare {
		d.declare(declaration)
	}
	return s.with(d).Memory()
}
