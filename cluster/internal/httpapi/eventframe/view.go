package eventframe

import (
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/tree"
)

// View makes the events of a feed depend only on the values of its query's results. The differences that
// package tree computes also describe the items behind a result: the query's path, and the keys and the identity of
// the records in a list. A View is immutable.
//
// A watch of the API has a nil View, and sends the differences of package tree unchanged. Only the exported methods accept nil.
type View struct {
	// base is the request's parameter "path". Events address the result as if it were stored there.
	base tree.Path
	// depth is the length of the query's path.
	depth       int
	mode        viewMode
	collections *collections
}

// viewMode says how a View finds the differences between two events. It follows from the shape of the query.
type viewMode int

const (
	// storedValue is for a query that reads a whole stored value. The result hides nothing below the query's path, so
	// the View takes the differences of package tree, and only replaces that path.
	storedValue viewMode = iota
	// compareResults is for a shape that has no collection below its top. The View compares the children
	// of two tree.Results, and does not build those that are unchanged.
	compareResults
	// compareValues is for a shape with nested collections. The View adds the missing ones to Event.Value, and
	// compares the whole values.
	compareValues
)

// NewView returns the View of a feed with the given query. Its events address the result as if it were stored at base.
func NewView(query tree.Query, base tree.Path) *View {
	shape := shapeOf(query)
	v := &View{base: base, depth: len(query.Path()), mode: compareResults, collections: collectionsOf(shape, true)}
	switch {
	case shape == nil:
		v.mode = storedValue
	case v.collections.nested():
		v.mode = compareValues
	}
	return v
}

// NeedsValues reports whether the View reads Event.Value, which the caller must then have built.
func (v *View) NeedsValues() bool { return v != nil && v.mode == compareValues }

// Show returns e with its missing collections as empty ones, and whether the caller can see a change in it. before
// is the Value of the previous event that Show has returned.
func (v *View) Show(e cluster.Event, before tree.Value) (_ cluster.Event, visible bool) {
	if v == nil || v.collections == nil {
		return e, true
	}
	if !e.Exists && v.collections.hidesAbsence() {
		e.Exists, e.Value = true, v.collections.empty
	} else if v.mode == compareValues {
		e.Value = v.collections.fill(e.Value)
	}
	now, previous := e.Results()
	if e.Progress || e.Reset || previous == nil {
		return e, true
	}
	existenceChanged := now.Exists() != previous.Exists()
	if v.mode == compareValues {
		return e, !e.Value.Equal(before) || existenceChanged && !v.collections.hidesAbsence()
	}
	// The only invisible change is between a missing collection and an empty one.
	return e, !existenceChanged || !v.isEmpty(now) || !v.isEmpty(previous)
}

// isEmpty reports whether r is missing, or equal to the empty collection. It builds no large value.
func (v *View) isEmpty(r *tree.Result) bool {
	if !r.Exists() {
		return true
	}
	if !jsonwrite.Fits(r, len("{}")) {
		return false
	}
	value, _ := r.Value()
	return value.Equal(v.collections.empty)
}

// changes is like Event.Changes, with paths below base. before is the Value of the previous event.
func (v *View) changes(e cluster.Event, before tree.Value) []tree.Delta {
	if v.mode == storedValue {
		return v.rebase(e.Changes(), v.depth)
	}
	differences, _ := v.differences(e, before)
	return v.rebase(differences, 0)
}

// rebase replaces the first n keys of each change's path with base, in place.
func (v *View) rebase(changes []tree.Delta, n int) []tree.Delta {
	for i := range changes {
		changes[i].Path = v.base.Child(changes[i].Path[n:]...)
	}
	return changes
}

// steps returns the patch from the previous event, whose Value is before, to e.
func (v *View) steps(e cluster.Event, before tree.Value) []step {
	now, previous := e.Results()
	if v.mode == storedValue || previous == nil {
		return stepsTo(e, before)
	}
	if v.mode == compareResults {
		rows, aligned := tree.Internals.ListSplices(now, previous)
		if aligned {
			return splicePatch(rows)
		}
	}
	differences, isList := v.differences(e, before)
	if isList {
		return splicePatch(runsOf(differences))
	}
	splices := make([]tree.Splice, len(differences))
	for i, d := range differences {
		splices[i] = tree.Splice{Path: d.Path, Old: d.Old, New: d.New, Was: d.Was, Is: d.Is}
	}
	return splicePatch(splices)
}

// children returns the field "children" of an event, and the memory that it holds. path is that of the query.
func (v *View) children(e cluster.Event, before tree.Value, path tree.Path) (_ jsonwrite.Content, held int64) {
	children := childChangesOf(e, path)
	children.parent, children.byKey = v.base, true
	if v.mode != compareValues {
		return children.write, children.memory()
	}
	if e.Reset {
		before = tree.Value{}
	}
	changed := changedChildren(before, e.Value)
	return func(j *jsonwrite.Writer) {
		jsonwrite.List(j.Text(`,"children":`), changed, func(d tree.Delta) {
			children.writeChild(j, d.Path[0], v.base.Child(d.Path...), d.New, d.Is)
		})
	}, changesMemory(changed, nil)
}

// differences returns one Delta for each child of the result that has changed, or a single one if the result has
// appeared, vanished, changed its kind or is a leaf. The paths are relative to the result. isList reports that they are
// the positions of a list.
func (v *View) differences(e cluster.Event, before tree.Value) (_ []tree.Delta, isList bool) {
	now, previous := e.Results()
	if previous == nil {
		return nil, false
	}
	whole := tree.Delta{Old: before, New: e.Value, Was: previous.Exists() || v.collections.hidesAbsence(), Is: e.Exists}
	if v.mode != compareValues {
		splices := now.Splices(previous)
		replaced := len(splices) == 1 && len(splices[0].Path) == 0 && !splices[0].Elements
		if !replaced { // both are lists, or both are objects
			return childDeltas(previous, now), v.collections != nil && v.collections.empty.Kind() == tree.Array
		}
		if splices[0].Was {
			whole.Old = splices[0].Old
		}
		if splices[0].Is {
			whole.New = splices[0].New
		}
	}
	kind := whole.New.Kind()
	if kind == whole.Old.Kind() && (kind == tree.Object || kind == tree.Array) {
		return changedChildren(whole.Old, whole.New), kind == tree.Array
	}
	return []tree.Delta{whole}, false
}

// childDeltas is changedChildren for two results, whose unchanged children it does not build.
func childDeltas(previous, now *tree.Result) (list []tree.Delta) {
	for child := range tree.DiffChildren(previous, now) {
		d := child.Delta()
		d.Path = tree.Path{child.Key}
		list = append(list, d)
	}
	return list
}

// changedChildren returns the children that differ between two values, in key order. Each path has only the child's key.
func changedChildren(before, now tree.Value) (list []tree.Delta) {
	old, current := childrenIn(before), childrenIn(now)
	for len(old) > 0 || len(current) > 0 {
		var d tree.Delta
		order := compareFirst(old, current)
		if order <= 0 {
			d.Path, d.Old, d.Was, old = tree.Path{old[0].key}, old[0].value, true, old[1:]
		}
		if order >= 0 {
			d.Path, d.New, d.Is, current = tree.Path{current[0].key}, current[0].value, true, current[1:]
		}
		if order != 0 || !d.Old.Equal(d.New) {
			list = append(list, d)
		}
	}
	return list
}

// childrenIn returns the members of an object, or the elements of an array under their positions.
func childrenIn(v tree.Value) (list []keyed) {
	for key, member := range v.Members() {
		list = append(list, keyed{key, member})
	}
	for i, element := range v.Elements() {
		list = append(list, keyed{strconv.Itoa(i), element})
	}
	return list
}

// runsOf joins the changes of neighboring positions in a list, so that a patch can recognize elements that have shifted.
// Only the last run can change the list's length.
func runsOf(positions []tree.Delta) (runs []tree.Splice) {
	for len(positions) > 0 {
		first, _ := strconv.Atoi(positions[0].Path[0])
		var old, now []tree.Value
		for next := first; len(positions) > 0 && positions[0].Path[0] == strconv.Itoa(next); next++ {
			d := positions[0]
			if d.Was {
				old = append(old, d.Old)
			}
			if d.Is {
				now = append(now, d.New)
			}
			positions = positions[1:]
		}
		runs = append(runs, tree.Splice{Old: tree.ArrayValue(old...), New: tree.ArrayValue(now...), Was: true, Is: true, Elements: true, Index: first})
	}
	return runs
}
