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

// ages counts the tasks of sequences by the two results of waitsFrom. It is followed apart from the rest of
// the index, because it is large, and only statistics need it.
type ages struct {
	// sequences is the item that the tallies describe.
	sequences tree.Item
	// waits counts the tasks by their stored time, and puts by the revision of their put. Neither alone finds the
	// oldest task. A claim overwrites the stored time of the next task, which then looks younger than it is. The
	// revision keeps its age, but does not apply to a delayed or requeued task, and only Host.PutTime can turn
	// it into a time. So OldestInSequences takes the least of each, and returns the earlier.
	waits, puts tally
}

func (a *ages) follow(queue tree.Item) {
	sequences := At(queue, SequenceTasks)
	count := func(task tree.Item, added int) {
		from, put := waitsFrom(task)
		a.waits.add(from, added)
		a.puts.add(put, added)
	}
	diffAt(a.sequences, sequences, 2, func(_ tree.Path, before, after tree.Item) {
		count(before, -1)
		count(after, 1)
	})
	a.sequences = sequences
	a.waits.commit()
	a.puts.commit()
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
	in.ages.follow(queue)
	unixMilli, put := in.ages.waits.least(runningFrom), in.ages.puts.least(runningPuts)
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
