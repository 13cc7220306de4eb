package revert

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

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
		var refusal error
		next := array
		err := session.Backward(ctx, p.Past, p.Revision, history.Scope{p.Path[:n]}, func(step history.Step) bool {
			before, _ := step.Before.Get(p.Path[:n])
			after, _ := step.After.Get(p.Path[:n])
			if displaces(before, after, next, array, index) {
				refusal = fmt.Errorf("%w: revision %d has moved or removed the element at index %s; revert the whole array %v",
					protocol.ErrWrongKind, step.Revision, index, p.Path[:n])
			}
			next = after
			return refusal == nil
		})
		err = cmp.Or(refusal, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// displaces reports whether one change of an array takes index from its element. next is the array after the
// following change, and now is its current version.
func displaces(before, after, next, now tree.Item, index string) bool {
	was, existed := before.Child(index)
	is, exists := after.Child(index)
	_, occupied := now.Child(index)
	_, wasArray := before.NextIndex()
	_, staysArray := after.NextIndex()
	leftGap := staysArray && after.Kind() == tree.Object // which keeps the index free
	truncated := existed && !exists && !leftGap
	switch {
	case !wasArray || tree.Internals.HaveEqualValues(was, is):
		return false
	case truncated && (occupied || arrived(before, next, was) || arrived(before, now, was)): // a later write has reused the index, or stored the element at another one
		return true
	case arrived(before, after, was) || arrived(after, before, is):
		return true
	case successorStays(before, after, index): // a shift would have moved that element too
		return false
	}
	return tree.Internals.ElementsMoved(before, after) || closesGap(before, after)
}

// arrived reports whether the array to has the value of element at an index where the array from does not.
func arrived(from, to, element tree.Item) bool {
	for key, next := range to.Children() {
		old, _ := from.Child(key)
		if tree.Internals.HaveEqualValues(next, element) && !tree.Internals.HaveEqualValues(old, next) {
			return true
		}
	}
	return false
}

// successorStays reports whether both versions of an array have the same element directly after index.
func successorStays(before, after tree.Item, index string) bool {
	n, _ := strconv.Atoi(index) // the keys of an array are numbers
	key := strconv.Itoa(n + 1)
	old, existed := before.Child(key)
	next, _ := after.Child(key)
	return existed && tree.Internals.HaveEqualValues(old, next)
}

// closesGap reports whether a change has left an array without gaps, and has put an element into a former one.
// tree.Internals.ElementsMoved does not compare such versions, because an array with gaps has the kind of an object.
func closesGap(before, after tree.Item) bool {
	if before.Kind() != tree.Object || after.Kind() != tree.Array {
		return false
	}
	for key := range after.Children() {
		_, existed := before.Child(key)
		if !existed {
			return true
		}
	}
	return false
}
