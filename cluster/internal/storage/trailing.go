package storage

import "slices"

// logSizeMarkInterval is the minimum amount of log data between two marks of a trail.
const logSizeMarkInterval = 1 << 20

// logSizeIndex converts a size in bytes at the end of the log to an index, accurate to logSizeMarkInterval. It
// counts only the entries that this process has stored; the previous process bounded the older
// ones.
type logSizeIndex struct {
	// total is the size of all counted entries. Each mark has the total before its entry.
	total uint64
	marks []logSizeMark
}

type logSizeMark struct{ index, before uint64 }

// add counts an entry appended to the log.
func (t *logSizeIndex) add(index, bytes uint64) {
	if n := len(t.marks); n == 0 || t.total-t.marks[n-1].before >= logSizeMarkInterval {
		t.marks = append(t.marks, logSizeMark{index, t.total})
	}
	t.total += bytes
}

// cut drops the marks from index on, after the log was truncated there.
func (t *logSizeIndex) cut(index uint64) {
	for n := len(t.marks); n > 0 && t.marks[n-1].index >= index; n-- {
		t.total, t.marks = t.marks[n-1].before, t.marks[:n-1]
	}
}

// within returns the first index of the log suffix that fits in bytes, or 0 if all counted entries
// fit. It discards the marks before that index.
func (t *logSizeIndex) within(bytes uint64) (first uint64) {
	if t.total <= bytes {
		return 0
	}
	kept := slices.IndexFunc(t.marks, func(m logSizeMark) bool { return t.total-m.before <= bytes })
	if kept < 0 {
		kept = len(t.marks) - 1 // always keep the entries from the last mark on
	}
	t.marks = slices.Delete(t.marks, 0, kept)
	return t.marks[0].index
}
