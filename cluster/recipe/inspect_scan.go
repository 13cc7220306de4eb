package recipe

import (
	"fmt"
	"iter"
	"slices"
	"sort"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// section is a part of a queue's layout. A scan visits them in this order.
type section int

const (
	inTaken section = iota
	inSequenceTaken
	inTasks
	inSequences
	inDelayed
	inDead
)

var sectionNames = []string{
	inTaken: queuelayout.Taken, inSequenceTaken: queuelayout.SequenceTaken, inTasks: queuelayout.Tasks,
	inSequences: queuelayout.SequenceTasks, inDelayed: queuelayout.Delayed, inDead: queuelayout.Dead,
}

// taskCursor is a position in a scan. It stays valid while the queue changes.
type taskCursor struct {
	section section
	// group is the key of a bucket of delayed tasks, or the name of a sequence or a letterStore.
	group, key string
}

func (c taskCursor) String() string {
	return tree.Path{sectionNames[c.section], c.group, c.key}.String()
}

// parseTaskCursor returns nil for the empty text.
func parseTaskCursor(text string) (*taskCursor, error) {
	if text == "" {
		return nil, nil
	}
	keys, err := tree.ParsePath(text)
	if err != nil || len(keys) != 3 || !slices.Contains(sectionNames, keys[0]) {
		return nil, fmt.Errorf("%w: after is %.40q, must be the previous page's next", cluster.ErrInvalid, text)
	}
	return &taskCursor{section(slices.Index(sectionNames, keys[0])), keys[1], keys[2]}, nil
}

// storedTask is a task or a dead letter, and where it is stored.
type storedTask struct {
	offer
	parent tree.Path
	cursor taskCursor
	// claim exists if the task is running.
	claim tree.Item
	// state is empty for an item that a scan passes over. The scan yields those too, so that its caller can bound the work.
	state TaskState
}

// taskScan selects the tasks of a queue that have a state at the time now, or all if the state is empty.
type taskScan struct {
	queue  *Queue
	tree   *tree.Tree
	now    time.Time
	state  TaskState
	stores []letterStore
}

// taskGroup is a container whose children have one state. A task of a sequence can be delayed instead.
type taskGroup struct {
	section section
	name    string
	path    tree.Path
	state   TaskState
}

// from yields the items at and after a position, or all if start is nil.
func (s taskScan) from(start *taskCursor) iter.Seq[storedTask] {
	return func(yield func(storedTask) bool) {
		for g := range s.groups(start) {
			container, _ := s.tree.Get(g.path)
			position := 0
			switch {
			case s.state != "" && g.state != s.state && g.section != inSequences:
				continue
			case start == nil || g.section > start.section:
			case g.section < start.section || tree.CompareKeys(g.name, start.group) < 0:
				continue
			case g.name == start.group:
				position = container.Position(start.key)
			}
			if container.Len() == 0 && !yield(storedTask{cursor: taskCursor{g.section, g.name, ""}}) {
				return
			}
			for _, child := range container.ChildrenFrom(position) {
				if !yield(s.classify(g, child)) {
					return
				}
			}
		}
	}
}

// groups yields the containers in order. It omits the buckets that are before start or in another state.
func (s taskScan) groups(start *taskCursor) iter.Seq[taskGroup] {
	return func(yield func(taskGroup) bool) {
		q := s.queue
		if !yield(taskGroup{inTaken, "", q.taken, TaskRunning}) || !yield(taskGroup{inSequenceTaken, "", q.sequenceTaken, TaskRunning}) ||
			!yield(taskGroup{inTasks, "", q.tasks, TaskWaiting}) {
			return
		}
		sequences, _ := s.tree.Get(q.sequences)
		passed := 0
		if s.state == TaskRunning || s.state == TaskDead || start != nil && start.section > inSequences {
			passed = sequences.Len()
		} else if start != nil && start.section == inSequences {
			passed = sequences.Position(start.group)
		}
		for name := range sequences.ChildrenFrom(passed) {
			if !yield(taskGroup{inSequences, name, q.sequences.Child(name), TaskWaiting}) {
				return
			}
		}
		delayed, _ := s.tree.Get(q.delayed)
		first := 0
		if start != nil && start.section == inDelayed {
			first = delayed.Position(start.group)
		} else if start != nil && start.section > inDelayed {
			first = delayed.Len()
		}
		later, timed := futureBuckets(delayed, s.now)
		bounds := [...]int{0, later, timed, delayed.Len()}
		for n, state := range [...]TaskState{TaskWaiting, TaskDelayed, TaskWaiting} {
			for i := max(first, bounds[n]); i < bounds[n+1] && (s.state == "" || s.state == state); i++ {
				key := childAt(delayed, i).Key()
				if !yield(taskGroup{inDelayed, key, q.delayed.Child(key).Child(queuelayout.Tasks), state}) {
					return
				}
			}
		}
		for _, store := range s.stores {
			if !yield(taskGroup{inDead, store.name, store.path, TaskDead}) {
				return
			}
		}
	}
}

// futureBuckets returns the range of positions of the children of Queue.delayed that are not due.
func futureBuckets(delayed tree.Item, now time.Time) (start, end int) {
	start = delayed.Position(strconv.FormatInt(now.UnixMilli()+1, 10))
	return start, start + sort.Search(delayed.Len()-start, func(i int) bool {
		_, ok := queuelayout.DueTime(childAt(delayed, start+i).Key())
		return !ok
	})
}

// classify describes a child of a group.
func (s taskScan) classify(g taskGroup, child tree.Item) storedTask {
	task := storedTask{item: child, parent: g.path, cursor: taskCursor{g.section, g.name, child.Key()}}
	listed := true
	switch q := s.queue; g.section {
	case inTaken:
		task.parent, task.claim = q.tasks, child
		task.item, listed = s.tree.Get(q.tasks.Child(child.Key()))
	case inSequenceTaken:
		task.sequence, task.parent, task.claim = child.Key(), q.sequences.Child(child.Key()), child
		task.item, listed = s.tree.Get(task.parent.Child(queuelayout.ClaimOf(child).Key))
	case inSequences:
		task.sequence = g.name
		if task.due().After(s.now) {
			g.state = TaskDelayed
		}
		listed = !q.claimOf(s.tree, task.offer).Exists() && (s.state == "" || s.state == g.state)
	case inTasks:
		_, claimed := s.tree.Get(q.taken.Child(child.Key()))
		listed = !claimed
	case inDelayed:
		task.bucket = g.name
	case inDead:
		listed = slices.ContainsFunc(s.stores, func(store letterStore) bool { return store.name == g.name && store.owns(child) })
	}
	if listed {
		task.state = g.state
	}
	return task
}
