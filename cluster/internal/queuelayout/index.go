package queuelayout

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/tree"
)

// minIndexed is the number of items from which a queue's index is kept. That of a smaller queue is built for each use.
const minIndexed = 64

// Indexes has the indexes of a node's large queues. They are derived from the tree and never stored, so no removal,
// revert or restore can make them wrong. The first use of an index visits the tasks; later ones visit what has changed.
//
// The zero value is ready, and is safe for concurrent use.
type Indexes struct {
	mu        sync.Mutex
	queues    map[string]*index
	refreshed time.Time
}

// index describes three children of a queue. Each is followed from the first question that needs it.
type index struct {
	mu   sync.Mutex
	path tree.Path
	// The items are those that the other fields describe.
	tasks, delayed, sequences tree.Item
	// places has the tasks of delayed and sequences, and holders counts all tasks by their unique key.
	places  map[string]Place
	holders map[string]int
	// future is the number of the inBuckets and inSequences tasks that are due after horizon.
	inBuckets, future, inSequences int
	horizon                        int64
	heads                          heads
	// dues counts the tasks of sequences by their due times.
	dues tally
	ages ages
}

// open returns the locked index of the queue at path.
func (x *Indexes) open(path tree.Path, queue tree.Item) *index {
	name := path.String()
	x.mu.Lock()
	in := x.queues[name]
	if in == nil {
		in = &index{path: slices.Clone(path), places: map[string]Place{}, holders: map[string]int{}, horizon: time.Now().UnixMilli()}
		if queue.Count() >= minIndexed {
			if x.queues == nil {
				x.queues = map[string]*index{}
			}
			x.queues[name] = in
		}
	}
	x.mu.Unlock()
	in.mu.Lock()
	return in
}

// refresh keeps unused indexes from holding old trees in memory. It runs on the apply goroutine, so it does
// not wait for an index, and drops one that is far behind.
func (x *Indexes) refresh(t *tree.Tree, replaced bool) {
	const every, maxChanged = 250 * time.Millisecond, 1 << 15
	x.mu.Lock()
	defer x.mu.Unlock()
	if replaced {
		x.queues = nil
	}
	if len(x.queues) == 0 || time.Since(x.refreshed) < every {
		return
	}
	x.refreshed = time.Now()
	for name, in := range x.queues {
		if !in.mu.TryLock() {
			continue
		}
		queue, _ := t.Get(in.path)
		follow := func(seen tree.Item, update func(tree.Item)) {
			if !seen.Exists() {
				return
			}
			if change := At(queue, seen.Key()).Count() - seen.Count(); max(change, -change) > maxChanged {
				delete(x.queues, name)
			} else {
				update(queue)
			}
		}
		follow(in.tasks, in.followTasks)
		follow(in.delayed, in.followDelayed)
		follow(in.sequences, in.followSequences)
		follow(in.heads.sequences, in.heads.follow)
		follow(in.ages.sequences, in.ages.follow)
		if in.mu.Unlock(); queue.Count() < minIndexed {
			delete(x.queues, name)
		}
	}
}

// diffAt calls visit for the items that differ at the given depth below two items. Either side may be missing.
func diffAt(before, after tree.Item, depth int, visit func(at tree.Path, before, after tree.Item)) {
	var walk func(at tree.Path, item tree.Item, added bool)
	walk = func(at tree.Path, item tree.Item, added bool) {
		switch {
		case len(at) < depth:
			for key, child := range item.Children() {
				walk(append(at, key), child, added)
			}
		case added:
			visit(at, tree.Item{}, item)
		default:
			visit(at, item, tree.Item{})
		}
	}
	var last tree.Path
	for change := range tree.DiffValues(before, after, nil) {
		if len(change.Path) < depth {
			at := slices.Grow(change.Path, depth)
			walk(at, change.Old, false)
			walk(at, change.New, true)
		} else if at := change.Path[:depth]; !at.Equal(last) {
			last = slices.Clone(at)
			visit(at, At(before, at...), At(after, at...))
		}
	}
}

// replace records the change of one task, and returns by how much it changes the number of tasks.
func (in *index) replace(place Place, before, after tree.Item) (added int) {
	if before.Exists() {
		if added--; in.places[before.Key()] == place {
			delete(in.places, before.Key())
		}
		if unique := At(before, FieldUnique).Value().Str(); in.holders[unique] > 1 {
			in.holders[unique]--
		} else {
			delete(in.holders, unique)
		}
	}
	if after.Exists() {
		if added++; place != (Place{}) {
			in.places[after.Key()] = place
		}
		if unique := At(after, FieldUnique).Value().Str(); unique != "" {
			in.holders[unique]++
		}
	}
	return added
}

func (in *index) followTasks(queue tree.Item) {
	tasks := At(queue, Tasks)
	diffAt(in.tasks, tasks, 1, func(_ tree.Path, before, after tree.Item) { in.replace(Place{}, before, after) })
	in.tasks = tasks
}

func (in *index) followDelayed(queue tree.Item) {
	delayed := At(queue, Delayed)
	diffAt(in.delayed, delayed, 3, func(at tree.Path, before, after tree.Item) {
		if at[1] != Tasks {
			return
		}
		added := in.replace(Place{Bucket: at[0]}, before, after)
		in.inBuckets += added
		if due, ok := DueTime(at[0]); ok && due > in.horizon {
			in.future += added
		}
	})
	in.delayed = delayed
}

func (in *index) followSequences(queue tree.Item) {
	sequences := At(queue, SequenceTasks)
	count := func(task tree.Item, added int) {
		due := At(task, FieldDue).Value().Int()
		if due > in.horizon {
			in.future += added
		}
		in.dues.add(due, added)
	}
	diffAt(in.sequences, sequences, 2, func(at tree.Path, before, after tree.Item) {
		in.inSequences += in.replace(Place{Sequence: at[0]}, before, after)
		count(before, -1)
		count(after, 1)
	})
	in.sequences = sequences
	in.dues.commit()
}

// moveHorizon visits the due times between the horizon and a new one.
func (in *index) moveHorizon(to int64) {
	pass := func(times tree.Item, tasks func(tree.Item) int) {
		for key, child := range times.ChildrenFromKey(strconv.FormatInt(min(in.horizon, to)+1, 10)) {
			if due, ok := DueTime(key); !ok || due > max(in.horizon, to) {
				break
			}
			in.future += cmp.Compare(in.horizon, to) * tasks(child)
		}
	}
	pass(in.delayed, func(bucket tree.Item) int { return At(bucket, Tasks).Len() })
	pass(in.dues.counts(), func(count tree.Item) int { return int(count.Value().Int()) })
	in.horizon = to
}

// Find returns the pending task with the given key in queue, which is the item at path, or the zero Item.
func (x *Indexes) Find(path tree.Path, queue tree.Item, key string) (tree.Item, Place) {
	if task := At(queue, Tasks, key); task.Exists() {
		return task, Place{}
	}
	in := x.open(path, queue)
	defer in.mu.Unlock()
	in.followDelayed(queue)
	in.followSequences(queue)
	place, found := in.places[key]
	if !found && len(in.places) < in.inBuckets+in.inSequences { // a revert has stored some task twice
		for name, bucket := range in.delayed.Children() {
			if At(bucket, Tasks, key).Exists() {
				place.Bucket = name
			}
		}
	}
	if place.Sequence != "" {
		return At(in.sequences, place.Sequence, key), place
	}
	return At(in.delayed, place.Bucket, Tasks, key), place
}

// Count returns the number of pending tasks in queue, and how many of them are delayed at the time now.
func (x *Indexes) Count(path tree.Path, queue tree.Item, now time.Time) (pending, delayed int) {
	if pending = At(queue, Tasks).Len(); !At(queue, Delayed).Exists() && !At(queue, SequenceTasks).Exists() {
		return pending, 0
	}
	in := x.open(path, queue)
	defer in.mu.Unlock()
	in.followDelayed(queue)
	in.followSequences(queue)
	in.moveHorizon(now.UnixMilli())
	return pending + in.inBuckets + in.inSequences, in.future
}

// Holders returns the number of pending tasks in queue that have the given unique key.
func (x *Indexes) Holders(path tree.Path, queue tree.Item, unique string) int {
	in := x.open(path, queue)
	defer in.mu.Unlock()
	in.followTasks(queue)
	in.followDelayed(queue)
	in.followSequences(queue)
	return in.holders[unique]
}
