package storage

import "slices"

// logSizeMarkInterval is the minimum amount of log data between two marks of a logSizeIndex.
const logSizeMarkInterval = 1 << 20

// logSizeIndex converts a size in bytes at the end of the log to an index, accurate to
// logSizeMarkInterval. It counts only the entries that this process has stored; the previous process
// bounded the older ones.
type logSizeIndex struct {
	// total is the size of all counted entries. Each mark has the total before its entry.
	total uint64
	marks []logSizeMark
}

type logSizeMark struct{ index, before uint64 }

// add counts an entry appended to the log.
func (x *logSizeIndex) add(index, bytes uint64) {
	if n := len(x.marks); n == 0 || x.total-x.marks[n-1].before >= logSizeMarkInterval {
		x.marks = append(x.marks, logSizeMark{index, x.total})
	}
	x.total += bytes
}

// cut drops the marks from index on, after the log was truncated there.
func (x *logSizeIndex) cut(index uint64) {
	for n := len(x.marks); n > 0 && x.marks[n-1].index >= index; n-- {
		x.total, x.marks = x.marks[n-1].before, x.marks[:n-1]
	}
}

// within returns the first index of the log suffix that fits in bytes, or 0 if all counted entries
// fit. It discards the marks before that index.
func (x *logSizeIndex) within(bytes uint64) (first uint64) {
	if x.total <= bytes {
		return 0
	}
	kept := slices.IndexFunc(x.marks, func(m logSizeMark) bool { return x.total-m.before <= bytes })
	if kept < 0 {
		kept = len(x.marks) - 1 // always keep the entries from the last mark on
	}
	x.marks = slices.Delete(x.marks, 0, kept)
	return x.marks[0].index
}
