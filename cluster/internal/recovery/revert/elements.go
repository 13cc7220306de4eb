package revert

import (
	"cmp"
	"context"
	"fmt"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// checkElements fails if the plan's path leads through an index of an array, and that index has come to name another element
// since the earlier revision. The revert would overwrite that element, or duplicate one that has moved.
func (p *Plan) checkElements(ctx context.Context, session *history.Session, now *tree.Tree) error {
	for n, index := range p.Path {
		array, _ := now.Get(p.Path[:n])
		_, isArray := array.NextIndex()
		if !isArray || tree.Internals.HaveEqualValues(p.Old, p.New) {
			continue
		}
		_, occupied := array.Child(index)
		var refusal error
		err := session.Backward(ctx, p.Past, p.Revision, history.Scope{p.Path[:n]}, func(step history.Step) bool {
			before, _ := step.Before.Get(p.Path[:n])
			after, _ := step.After.Get(p.Path[:n])
			if displaces(before, after, index, occupied) {
				refusal = fmt.Errorf("%w: revision %d has moved or removed the element at index %s; revert the whole array %v",
					protocol.ErrWrongKind, step.Revision, index, p.Path[:n])
			}
			return refusal == nil
		})
		err = cmp.Or(refusal, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// displaces reports whether one change of an array takes index from its element. occupied reports that the index has an element now.
func displaces(before, after tree.Item, index string, occupied bool) bool {
	was, existed := before.Child(index)
	is, exists := after.Child(index)
	_, wasArray := before.NextIndex()
	switch {
	case !wasArray || tree.Internals.HaveEqualValues(was, is):
		return false
	case existed && !exists && occupied && after.Kind() != tree.Object: // an append has reused the index, which it cannot do with a gap
		return true
	}
	return tree.Internals.ElementsMoved(before, after) || existed && exists && exchanged(before, after, was, is)
}

// exchanged reports whether a change of an array has put was at another index, or taken is from one. That shows a move
// beside an edit, which tree.Internals.ElementsMoved can miss.
func exchanged(before, after, was, is tree.Item) bool {
	for key, old := range before.Children() {
		next, _ := after.Child(key)
		if (tree.Internals.HaveEqualValues(next, was) || tree.Internals.HaveEqualValues(old, is)) && !tree.Internals.HaveEqualValues(old, next) {
			return true
		}
	}
	return false
}
