package cluster

import "slices"

// markedBytes is the minimum amount of log data between two marks of a trail.
const markedBytes = 1 << 20

// trail converts a size in bytes at the end of the log to an index, accurate to markedBytes. It
// counts only the entries that this process has stored; the previous process bounded the older
// ones.
type trail struct {
	// total is the size of all counted entries. Each mark has the total before its entry.
	total uint64
	marks []trailMark
}

type trailMark struct{ index, before uint64 }

// add counts an entry appended to the log.
func (t *trail) add(index, bytes uint64) {
	if n := len(t.marks); n == 0 || t.total-t.marks[n-1].before >= markedBytes {
		t.marks = append(t.marks, trailMark{index, t.total})
	}
	t.total += bytes
}

// cut drops the marks from index on, after the log was truncated there.
func (t *trail) cut(index uint64) {
	for n := len(t.marks); n > 0 && t.marks[n-1].index >= index; n-- {
		t.total, t.marks = t.marks[n-1].before, t.marks[:n-1]
	}
}

// within returns the first index of the log suffix that fits in bytes, or 0 if all counted entries
// fit. It discards the marks before that index.
func (t *trail) within(bytes uint64) (first uint64) {
	if t.total <= bytes {
		return 0
	}
	kept := slices.IndexFunc(t.marks, func(m trailMark) bool { return t.total-m.before <= bytes })
	if kept < 0 {
		kept = len(t.marks) - 1 // always keep the entries from the last mark on
	}
	t.marks = slices.Delete(t.marks, 0, kept)
	return t.marks[0].index
}
