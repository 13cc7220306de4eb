package fsm

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"

	"example.com/gstate/tree"
)

// A large revert goes the way of a restore: it is staged, prepared in the background, and switched to in
// one short step. Its parts hold the operations that turn the item into its past, and not the past
// itself, so its cost follows the differences. They are applied one by one to a tree that has only that
// item, and are never all in memory. KindRevert then grafts the result onto the state.
//
// Items record the revision that wrote them, so the preparation must know the revert's revision while
// other commands take the next ones. As for a restore, the command therefore names a floor.

// Revert is the body of a [KindRevert] command, without its conditions.
type Revert struct {
	// Path is the item that the operations change, and Parts holds them as [WriteRevert] encodes them.
	Path  tree.Path
	Parts Parts
	// Floor is the lowest revision that the revert may get, at most [MaxRestoreFloor]. A [Preparation] is
	// of no use once another change has taken that revision.
	Floor uint64
	// Memory is the most that the revert adds to [State.Memory]; see [State.RevertedMemory].
	Memory uint64
}

// EncodeRevert returns the body of a [KindRevert] or [KindPrepareRevert] command that takes effect only if
// all conditions hold. It returns the same errors as [EncodeBody].
func EncodeRevert(r Revert, conditions []Condition) ([]byte, error) {
	if err := (Command{Kind: KindRevert, Path: r.Path, Point: RestorePoint{Floor: r.Floor}}).Validate(); err != nil {
		return nil, err
	}
	body, err := EncodeApplyStaged(r.Parts, r.Memory, conditions)
	return append(tree.AppendPath(binary.AppendUvarint(nil, r.Floor), r.Path), body...), err
}

// revertSectionBytes is the size at which WriteRevert begins a new checksummed section.
const revertSectionBytes = 64 << 10

// WriteRevert writes valid operations to w, as the content of the parts of a [KindRevert] command for
// path. They must be at or below path, and of the kinds [OpSet], [OpPut], [OpInsert], [OpDelete], [OpPersist]
// and [OpDeclare]. The encoding of each must not exceed [MaxCommandBytes] by more than a half. WriteRevert
// fails only if w fails. It omits Spares: from [ProtectLevel] on, the whole command has [SpareTemporary].
func WriteRevert(w io.Writer, path tree.Path, operations iter.Seq[Operation]) error {
	var section []byte
	previous := path
	for o := range operations {
		// An operation omits the keys that it shares with the previous one. Long paths could otherwise
		// make the parts far larger than the items.
		shared := 0
		for shared < min(len(previous), len(o.Path)) && previous[shared] == o.Path[shared] {
			shared++
		}
		previous, o.Path = o.Path, o.Path[shared:]
		section = tree.AppendPath(append(binary.AppendUvarint(section, uint64(shared)), byte(o.Kind)), o.Path)
		if o.Kind.CarriesValue() {
			section = tree.AppendValue(section, o.Value)
		}
		if len(section) >= revertSectionBytes {
			if _, err := w.Write(appendChecksummed(nil, section)); err != nil {
				return err
			}
			section = section[:0]
		}
	}
	var end []byte
	if len(section) > 0 {
		end = appendChecksummed(nil, section)
	}
	_, err := w.Write(appendChecksummed(end, nil))
	return err
}

// readRevert is the inverse of WriteRevert. It calls apply with each operation, until that fails.
func readRevert(source io.Reader, path tree.Path, apply func(Operation) error) error {
	for previous := path; ; {
		section, err := readChecksummed(source, 2*MaxCommandBytes)
		if err != nil {
			return fmt.Errorf("%w: staged revert: %v", tree.ErrInvalid, err)
		}
		if len(section) == 0 {
			return nil
		}
		for d := (decoder{rest: section}); len(d.rest) > 0; {
			shared, o := d.uvarint(), decodeFlatOperation(&d)
			if d.err != nil || shared < uint64(len(path)) || shared > uint64(len(previous)) {
				return fmt.Errorf("%w: staged revert: malformed operation", tree.ErrInvalid)
			}
			o.Path = slices.Concat(previous[:shared], o.Path)
			if previous = o.Path; len(o.Path) == 0 || !slices.Contains(revertKinds, o.Kind) || o.Validate() != nil {
				return fmt.Errorf("%w: staged revert: invalid operation", tree.ErrInvalid)
			}
			if err := apply(o); err != nil {
				return err
			}
		}
	}
}

var revertKinds = []OperationKind{OpSet, OpPut, OpInsert, OpDelete, OpPersist, OpDeclare}

// revertInputs is all that the work of a revert depends on, beside its path and its parts.
type revertInputs struct {
	revision uint64
	// created and newest identify the content of the item. Both are 0 if it does not exist.
	created, newest uint64
	limits          Settings
}

func (d *Draft) revertInputs(c Command) revertInputs {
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
	lifetimes []Operation
}

// buildRevert applies the operations in source to the item that base has at path.
func buildRevert(base *tree.Tree, path tree.Path, in revertInputs, source io.Reader) (*builtRevert, error) {
	d, built := NewDraft(base.Extract(in.revision-1, path)), new(builtRevert)
	err := readRevert(source, path, func(o Operation) error {
		if o.Kind == OpPersist || o.Kind == OpDeclare {
			built.lifetimes = append(built.lifetimes, o)
			return nil
		}
		if err := in.limits.check(o, Settings{}); err != nil {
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
func (d *Draft) revert(c Command, p *Preparation) Answer {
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
	backlog, put := d.hasBacklog(), []Operation{{Kind: OpPut, Path: c.Path}}
	undo, before := d.savepoint()
	if err == nil {
		err = d.graft(put[0], built)
	}
	if err != nil {
		undo()
		return Answer{Code: codeOf(err), At: uint32(len(c.Conditions) + 1), Results: limitValue(err), Revision: d.edit.Revision()}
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
	return d.answerWith(CodeOK)
}

// graft puts a built item in place, and does for lifetimes what its operations would have done. put
// stands for those operations.
func (d *Draft) graft(put Operation, built *builtRevert) error {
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
		d.noteRemovedBy(Operation{Kind: OpDelete, Path: put.Path}) // any part of the item may be removed
		d.edit.Graft(put.Path, built.tree)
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
		_ = d.persist(Operation{Kind: OpPersist, Path: at}) // the revert reports a missing item
	}
	d.edit.Graft(path, t)
	for _, declaration := range declare {
		d.declare(declaration)
	}
	return s.with(d).Memory()
}
