package tree

import (
	"math"
	"slices"
	"sort"
)

// maxRowEdits is the most scattered rows that ListSplices aligns. Its work grows with the square of their number.
const maxRowEdits = 64

// ListSplices is like [Result.Splices] for two results that are lists, but depends only on their values. It does not show
// which of several equal rows has changed, or which items the rows come from. Each splice replaces whole rows.
//
// It builds only the rows that differ, and compares only those and the equal rows around them, unless the query is not incremental.
// ok is false if a result is no list or is empty, or if so many rows differ that a comparison by position costs about as
// little; see [DiffChildren]. That too depends only on the values.
func (internals) ListSplices(r *Result, since *Result) (_ []Splice, ok bool) {
	lists := rowsOf(since, r)
	if lists.oldLength == 0 || lists.newLength == 0 {
		return nil, false
	}
	edits, ok := lists.align()
	if !ok {
		return nil, false
	}
	splices := make([]Splice, len(edits))
	for n, e := range edits {
		splices[n] = Splice{
			Old: rowRange(lists.old, e.oldFrom, e.oldTo), New: rowRange(lists.new, e.newFrom, e.newTo),
			Was: true, Is: true, Elements: true, Index: e.newFrom,
		}
	}
	return splices, true
}

func rowRange(row func(position int) Value, from, to int) Value {
	rows := make([]Value, to-from)
	for i := range rows {
		rows[i] = row(from + i)
	}
	return arrayOf(rows)
}

// rowLists gives access to the rows of two lists by position.
type rowLists struct {
	oldLength, newLength int
	old, new             func(position int) Value
	// same reports whether an old and a new row have equal values.
	same func(i, j int) bool
	// shared lists, in order, runs of rows that are known to be equal. It only saves calls of same.
	shared []sharedRows
}

// sharedRows is a run of equal rows that begins at the positions old and new.
type sharedRows struct{ old, new, length int }

// rowsOf returns the rows of two results of one query. A result that is no list has none.
func rowsOf(old, new *Result) rowLists {
	s := new.query.shape
	if !s.makesList() {
		return rowLists{}
	}
	if old.full != nil || new.full != nil {
		was, _ := old.Value()
		is, _ := new.Value()
		x, y := was.elements(), is.elements()
		return rowLists{
			oldLength: len(x), newLength: len(y),
			old: func(i int) Value { return x[i] }, new: func(j int) Value { return y[j] },
			same: func(i, j int) bool { return x[i].Equal(y[j]) },
		}
	}
	a, b := pieceOf(s, old.root), pieceOf(s, new.root)
	if a.container() != Array || b.container() != Array {
		return rowLists{}
	}
	var l rowLists
	if a.record != nil {
		l = rowsOfRecords(s, a.record, b.record)
	} else {
		l = rowsOfEntries(s, a.part.mapState.list, b.part.mapState.list)
	}
	l.shared = sharedAround(childPairs(a, b), l.oldLength)
	return l
}

func rowsOfRecords(s *shape, a, b *record) rowLists {
	return rowLists{
		oldLength: a.contents.len(), newLength: b.contents.len(),
		old:  func(i int) Value { return childOfRecord(s, a.childAt(i)).valueOf() },
		new:  func(j int) Value { return childOfRecord(s, b.childAt(j)).valueOf() },
		same: func(i, j int) bool { return samePlainChild(s, a.childAt(i), b.childAt(j)) },
	}
}

func rowsOfEntries(s *shape, a, b entryList) rowLists {
	return rowLists{
		oldLength: a.length(), newLength: b.length(),
		old:  func(i int) Value { return a.at(i).valueOf(s, uncached) },
		new:  func(j int) Value { return b.at(j).valueOf(s, uncached) },
		same: func(i, j int) bool { return a.at(i).same(s, b.at(j)) },
	}
}

// childAt returns the child of r at a position, or nil.
func (r *record) childAt(position int) *record {
	for _, child := range (Item{rec: r}).ChildrenFrom(position) {
		return child.record()
	}
	return nil
}

// sharedAround returns the runs before, between and after the pairs of two lists.
func sharedAround(pairs []piecePair, oldLength int) (runs []sharedRows) {
	i, j := 0, 0
	shareUpTo := func(end int) {
		if end > i {
			runs = append(runs, sharedRows{i, j, end - i})
			i, j = end, j+end-i
		}
	}
	for _, pair := range pairs {
		shareUpTo(pair.index)
		i, j = i+boolOrder(pair.old.exists()), j+boolOrder(pair.new.exists())
	}
	shareUpTo(oldLength)
	return runs
}

// equalRun counts the equal rows from the positions i and j on, up to limit. step is 1, or -1 to count backwards.
func (l rowLists) equalRun(i, j, step, limit int) int {
	n := 0
	for n < limit {
		known := l.sharedRun(i+n*step, j+n*step, step)
		if known == 0 && !l.same(i+n*step, j+n*step) {
			break
		}
		n += max(known, 1)
	}
	return min(n, limit)
}

// sharedRun is like equalRun, but counts only the rest of one shared run.
func (l rowLists) sharedRun(i, j, step int) int {
	at := sort.Search(len(l.shared), func(n int) bool { return l.shared[n].old > i }) - 1
	if at < 0 {
		return 0
	}
	run := l.shared[at]
	switch offset := i - run.old; {
	case offset >= run.length || j != run.new+offset:
		return 0
	case step < 0:
		return offset + 1
	default:
		return run.length - offset
	}
}

// rowEdit replaces a range of old rows with a range of new ones. Either may be empty.
type rowEdit struct{ oldFrom, oldTo, newFrom, newTo int }

// align returns the edits that turn the old rows into the new ones, in order.
func (l rowLists) align() (_ []rowEdit, ok bool) {
	shorter := min(l.oldLength, l.newLength)
	prefix := l.equalRun(0, 0, 1, shorter)
	suffix := l.equalRun(l.oldLength-1, l.newLength-1, -1, shorter-prefix)
	middle := rowEdit{prefix, l.oldLength - suffix, prefix, l.newLength - suffix}
	shifts := l.oldLength != l.newLength
	switch {
	case prefix+suffix == shorter && !shifts:
		return nil, true
	case prefix+suffix == shorter:
		return []rowEdit{middle}, true
	}
	edits, ok := l.alignWithin(middle)
	if !ok && shifts && suffix >= middle.oldTo-middle.oldFrom { // by position, the whole suffix would differ
		return []rowEdit{middle}, true
	}
	return edits, ok
}

// alignment is a series of edits of one row each, with equal rows between them.
type alignment struct {
	// i and j are the positions after the equal rows that follow the last edit.
	i, j int
	// last is that edit, and before the alignment that it extends. The empty alignment has neither.
	last   rowEdit
	before *alignment
}

// alignWithin returns the edits that add, delete or replace the fewest rows of a range whose first rows differ. It computes
// the edit distance by diagonals, as Ukkonen's algorithm does: each round allows one more edit, and keeps the alignment that
// gets furthest for each value of j-i. It gives up once it has tried about as many alignments as the range has rows.
func (l rowLists) alignWithin(within rowEdit) (_ []rowEdit, ok bool) {
	furthest := []*alignment{{i: within.oldFrom, j: within.newFrom}}
	rows := within.oldTo - within.oldFrom + within.newTo - within.newFrom
	for range min(1+int(math.Sqrt(float64(rows))), maxRowEdits) {
		next := make([]*alignment, len(furthest)+2) // next[n+1] is on the diagonal of furthest[n]
		for n := range next {
			a := within.extend(furthest, n-1)
			if a == nil {
				continue
			}
			equal := l.equalRun(a.i, a.j, 1, min(within.oldTo-a.i, within.newTo-a.j))
			a.i, a.j, next[n] = a.i+equal, a.j+equal, a
			if a.i == within.oldTo && a.j == within.newTo {
				return a.edits(), true
			}
		}
		furthest = next
	}
	return nil, false
}

// extend returns the alignment that gets furthest on a diagonal with one more edit inside the range e, or nil.
func (e rowEdit) extend(furthest []*alignment, diagonal int) *alignment {
	var best alignment
	for _, rows := range [...]struct{ old, new int }{{1, 1}, {1, 0}, {0, 1}} { // replace, delete, add
		from := diagonal + rows.old - rows.new
		if from < 0 || from >= len(furthest) || furthest[from] == nil {
			continue
		}
		a := furthest[from]
		i, j := a.i+rows.old, a.j+rows.new
		if i <= e.oldTo && j <= e.newTo && (best.before == nil || i > best.i) {
			best = alignment{i: i, j: j, last: rowEdit{a.i, i, a.j, j}, before: a}
		}
	}
	if best.before == nil {
		return nil
	}
	return new(best)
}

// edits returns the edits of a in order, with neighbors joined.
func (a *alignment) edits() (list []rowEdit) {
	for ; a.before != nil; a = a.before {
		later := len(list) - 1
		if later >= 0 && list[later].oldFrom == a.last.oldTo {
			list[later].oldFrom, list[later].newFrom = a.last.oldFrom, a.last.newFrom
		} else {
			list = append(list, a.last)
		}
	}
	slices.Reverse(list)
	return list
}
