package fsm

import (
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Union and difference treat an array as a set. Both read the array once without
// copying it. A union then writes only the new elements, and a difference only those
// that move.

// combine applies a union or difference. A difference leaves a missing item missing.
func (d *Draft) combine(o protocol.Operation, item tree.Item, exists bool) error {
	switch {
	case exists && !d.isArray(item):
		return errKind(o, item)
	case o.Kind == protocol.OpUnion:
		return d.union(o, item)
	case !exists:
		return nil
	}
	from, tail, err := d.remainder(item, o.Value)
	if err != nil || from == item.Len() {
		return err
	}
	return d.replaceTail(o.Path, item, from, tail)
}

// removeAt applies OpRemoveAt.
func (d *Draft) removeAt(o protocol.Operation) error {
	array, exists := d.edit.Get(o.Path)
	if exists && !d.isArray(array) && !d.isNil(array) {
		return errKind(o, array)
	}
	if o.Value.Int() >= int64(array.Len()) {
		return tree.ErrNotFound
	}
	from, tail, err := d.tailWithout(array, []int{int(o.Value.Int())})
	if err != nil {
		return err
	}
	return d.replaceTail(o.Path, array, from, tail)
}

// replaceTail replaces the elements of the array at path, starting at the index from, which
// is 0 if the array has gaps.
func (d *Draft) replaceTail(path tree.Path, array tree.Item, from int, tail []tree.Value) error {
	if err := d.cost.spend(int64(d.lifetimes.countBeneath(path)) * protocol.CheckCost); err != nil {
		return err
	}
	elements := tree.ArrayValue(tail...)
	if d.tracksRemovals() {
		d.noteReplaced(d.removed.extensible(path), array, from, elements)
	}
	if array.Kind() != tree.Array {
		return d.edit.Set(path, elements)
	}
	return d.edit.Splice(path, from, elements)
}

func (d *Draft) union(o protocol.Operation, array tree.Item) error {
	absent, err := d.search(array, o.Value, func(absent elementSet, form []byte, _ int) {
		delete(absent, string(form))
	})
	if err != nil {
		return err
	}
	added := make([]tree.Value, 0, len(absent))
	var form []byte
	for _, element := range o.Value.Elements() {
		form = d.appendSetKey(form[:0], element)
		if absent[string(form)] {
			delete(absent, string(form))
			added = append(added, element)
		}
	}
	if !array.Exists() {
		return d.edit.Set(o.Path, tree.ArrayValue(added...))
	}
	if array.Kind() == tree.Array {
		return d.edit.Splice(o.Path, array.Len(), tree.ArrayValue(added...))
	}
	// Like push, a union leaves gaps open. Set merges an object into the array by index.
	next, _ := array.NextIndex()
	byIndex := make(map[string]tree.Value, len(added))
	for i, element := range added {
		byIndex[strconv.FormatInt(next+int64(i), 10)] = element
	}
	return d.edit.Set(o.Path, tree.ObjectValue(byIndex))
}

// remainder returns the index of the first element of array that occurs in given, and the later
// elements that do not. If none occurs, the index is the array's length.
func (d *Draft) remainder(array tree.Item, given tree.Value) (from int, tail []tree.Value, err error) {
	var found []int
	_, err = d.search(array, given, func(_ elementSet, _ []byte, index int) {
		found = append(found, index)
		d.cost.charge(2 * protocol.LookupCost)
	})
	if err != nil || len(found) == 0 {
		return array.Len(), nil, err
	}
	return d.tailWithout(array, found)
}

// tailWithout returns the first of the ascending indexes in found, and the later elements of
// array whose indexes are not in found. The indexes do not count gaps. If there are gaps, any
// element may have to move, so the tail starts at 0.
func (d *Draft) tailWithout(array tree.Item, found []int) (from int, tail []tree.Value, err error) {
	if array.Kind() == tree.Array {
		from = found[0]
	}
	moving := array.Len() - from - len(found)
	if err := d.cost.spend(int64(moving) * protocol.ItemCost); err != nil {
		return 0, nil, err
	}
	tail, index := make([]tree.Value, 0, moving), from-1
	for _, child := range array.ChildrenFrom(from) {
		index++
		if len(found) > 0 && found[0] == index {
			found = found[1:]
			continue
		}
		if err := d.cost.spend(int64(child.Count()) * protocol.ItemCost); err != nil {
			return 0, nil, err
		}
		element := child.Value()
		size := element.Size()
		if err := d.cost.spend(int64(size.Parents)*protocol.ParentCost + (int64(size.Bytes)+int64(size.LinkBytes))/2); err != nil {
			return 0, nil, err
		}
		tail = append(tail, element)
	}
	return from, tail, nil
}

// elementSet is a set of values, keyed by appendSetKey.
type elementSet map[string]bool

// appendSetKey appends bytes that two values share exactly if sameValue treats them as one.
func (d *Draft) appendSetKey(dst []byte, v tree.Value) []byte {
	if d.cost.enforced {
		return tree.Internals.AppendEquivalenceKey(v, dst)
	}
	return tree.Internals.AppendValue(dst, v)
}

// shortEncodingBytes is the longest encoding of a leaf that CompareCost covers.
const shortEncodingBytes = 128

// search calls found for each element of array that occurs in given. The callback may delete from
// the set of given elements, and search returns what remains of that set.
func (d *Draft) search(array tree.Item, given tree.Value, found func(set elementSet, form []byte, index int)) (elementSet, error) {
	if err := d.cost.spend(int64(given.Len()) * protocol.ItemCost); err != nil {
		return nil, err
	}
	set, longest := make(elementSet, given.Len()), 0
	var form []byte
	var only tree.Value
	for _, only = range given.Elements() {
		form = d.appendSetKey(form[:0], only)
		set[string(form)], longest = true, max(longest, len(form))
	}
	// Comparing with one short leaf is several times faster than encoding and hashing, unless it
	// has to be converted for each comparison: bytes, a link or a timestamp, which has two colons.
	direct := len(set) == 1 && longest <= shortEncodingBytes && only.Kind() <= tree.String && strings.Count(only.Str(), ":") < 2
	index := -1
	for _, child := range array.Children() {
		index++
		if len(set) == 0 {
			break
		}
		cost, equal := int64(protocol.CompareCost), false
		switch {
		case direct:
			equal = child.IsLeaf() && d.sameValue(child, only)
		case d.cost.enforced:
			form, equal = tree.Internals.FindEquivalent(child, set, longest, form)
			cost = protocol.LookupCost/2 + int64(len(form))
		default:
			form, equal = tree.Internals.AppendItem(form[:0], child, longest)
			cost, equal = protocol.LookupCost/2+int64(len(form)), equal && set[string(form)]
		}
		if err := d.cost.spend(cost); err != nil {
			return nil, err
		}
		if equal {
			found(set, form, index)
		}
	}
	return set, nil
}

// setRun lets consecutive unions, or consecutive differences, on one array share a single pass. The
// first operation of the run gets the elements of the whole run, and the others become no-ops.
type setRun struct {
	// left is the number of operations that remain in the current run.
	left   int
	merged bool
}

// next returns the operation to apply in place of rest[0].
func (r *setRun) next(d *Draft, rest []protocol.Operation) protocol.Operation {
	o := rest[0]
	if r.left > 0 {
		r.left--
		if r.merged {
			o.Value = tree.ArrayValue()
		}
		return o
	}
	if o.Kind != protocol.OpUnion && o.Kind != protocol.OpDifference {
		return o
	}
	count := o.Value.Len()
	for _, other := range rest[1:] {
		if other.Kind != o.Kind || !other.Path.Equal(o.Path) {
			break
		}
		r.left, count = r.left+1, count+other.Value.Len()
	}
	if r.left == 0 || d.cost.spend(int64(count)*protocol.LookupCost) != nil {
		r.merged = false
		return o
	}
	all := make([]tree.Value, 0, count)
	for _, member := range rest[:r.left+1] {
		for _, element := range member.Value.Elements() {
			all = append(all, element)
		}
	}
	given := tree.ArrayValue(all...)
	r.merged = o.Kind == protocol.OpUnion || d.canMergeDifferences(o.Path, given)
	if r.merged {
		o.Value = given
	}
	return o
}

// canMergeDifferences reports whether one difference with all of given is equivalent to the separate
// differences. It is not if an element would change and change back, which its metadata records, or
// if lifetimes could end in a different order.
func (d *Draft) canMergeDifferences(path tree.Path, given tree.Value) bool {
	array, _ := d.edit.Get(path)
	if array.Kind() != tree.Array || len(d.newRecords) > 0 || d.lifetimes.countBeneath(path) > 0 {
		return false
	}
	from, tail, err := d.remainder(array, given)
	if err != nil || slices.ContainsFunc(tail, func(v tree.Value) bool { return v.Kind() >= tree.Array }) {
		return false
	}
	for _, child := range array.ChildrenFrom(from) {
		if !child.IsLeaf() || len(tail) > 0 && child.Value().Equal(tail[0]) {
			return false
		}
		tail = tail[min(1, len(tail)):]
	}
	return true
}
