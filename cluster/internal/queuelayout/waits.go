package queuelayout

import (
	"strconv"
	"time"

	"example.com/gstate/tree"
)

// waitsFrom returns the stored time from which a task of a sequence waits. The claim of its predecessor overwrites
// that time, so waitsFrom also returns the revision of the put, or 0 if the task was delayed or requeued.
func waitsFrom(task tree.Item) (unixMilli, put int64) {
	due := At(task, FieldDue)
	if !due.Exists() && !At(task, FieldSequence).Exists() {
		put = PutRevision(task.Key())
	}
	return max(At(task, FieldSince).Value().Int(), due.Value().Int()), put
}

// OldestInSequences returns the earliest time from which an unclaimed task in the sequences of queue waits, or 0.
// The time is in the future if all those tasks are delayed. queue is the item at path.
func (h *Host[Op]) OldestInSequences(path tree.Path, queue tree.Item) (unixMilli int64) {
	runningFrom, runningPuts := map[int64]int64{}, map[int64]int64{}
	for name, claim := range At(queue, SequenceTaken).Children() {
		from, put := waitsFrom(At(queue, SequenceTasks, name, ClaimOf(claim).Key))
		runningFrom[from]++
		runningPuts[put]++
	}
	in := h.Indexes.open(path, queue)
	in.followSequences(queue)
	unixMilli, put := in.waits.least(runningFrom), in.puts.least(runningPuts)
	in.mu.Unlock()
	if put == 0 {
		return unixMilli
	}
	if observed := h.PutTime(strconv.FormatInt(put, 10)+"-", nil); observed != 0 && (unixMilli == 0 || observed < unixMilli) {
		return observed
	}
	return unixMilli
}

// LastDueInSequences returns the latest due time up to now in the sequences of queue, which is the item at path, or 0.
func (x *Indexes) LastDueInSequences(path tree.Path, queue tree.Item, now time.Time) (unixMilli int64) {
	if !At(queue, SequenceTasks).Exists() {
		return 0
	}
	in := x.open(path, queue)
	defer in.mu.Unlock()
	in.followSequences(queue)
	return LastTime(in.dues.counts(), now)
}

// LastTime returns the latest time up to now that is the key of a child of item, or 0.
func LastTime(item tree.Item, now time.Time) (unixMilli int64) {
	if item.Len() == 0 {
		return 0
	}
	later := item.Position(strconv.FormatInt(now.UnixMilli()+1, 10))
	for key := range item.ChildrenFrom(max(later-1, 0)) {
		if due, ok := DueTime(key); ok && later > 0 {
			unixMilli = due
		}
		break
	}
	return unixMilli
}
