package recipe

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// TaskState is the state of a task, as [QueueStats] counts it.
type TaskState string

// Values of [TaskState].
const (
	TaskRunning TaskState = "running"
	TaskWaiting TaskState = "waiting"
	TaskDelayed TaskState = "delayed"
	TaskDead    TaskState = "dead"
)

// TaskInfo describes a task or a dead letter.
type TaskInfo struct {
	Key   string
	State TaskState
	// Value is the item with the task's value, or the task itself if it has no such field.
	Value tree.Item
	// Deliveries is how many times the task has been delivered.
	Deliveries int
	// Reason says why the last delivery failed, or what is wrong with a malformed task.
	Reason string
	// Due is when a delayed task becomes available.
	Due time.Time
	// Sequence is [PutOptions.Sequence].
	Sequence string
	// Node is the ID of the node that has claimed a running task, and Started is when, by that node's clock.
	Node    string
	Started time.Time
}

// QueueWorkers describes the calls of [Jobs.Work] on one node.
type QueueWorkers struct {
	// Node is the ID of the node.
	Node string
	// Count is how many jobs the node runs at a time at most.
	Count int
}

// Workers returns the nodes on which [Jobs.Work] serves the queue at path, ordered by ID. A crashed node stays for 15 s,
// or for the queue's TTL if that is shorter. Callers of [Queue.Take] are not listed.
// Workers does not block. The list is not part of the tree, so it can lag by a moment even after a
// linearizable read.
func (in *Inspector) Workers(path tree.Path) (workers []QueueWorkers) {
	for _, w := range queuelayout.WorkersOf(hostOf(in.node).Listed(path)) {
		workers = append(workers, QueueWorkers(w))
	}
	return workers
}

// onlyWorkers reports whether item, which is at path, holds nothing but idle queues and their ancestors.
func onlyWorkers(node Node, path tree.Path, item tree.Item) bool {
	for key, child := range item.Children() {
		if key != queuelayout.Workers && !onlyWorkers(node, path.Child(key), child) {
			return false
		}
	}
	if emptyObject(item) {
		for range unwrapped(node).Declarations(cluster.DeclarationFilter{Kind: KindQueue, Prefix: path}) {
			return true
		}
	}
	return item.Len() > 0
}

// queueAt returns the queue at path with the default configuration. An unused queue stores nothing, and one from before
// feature level 5 is undeclared until its next write, so neither needs a declaration.
func queueAt(node OperatorNode, path tree.Path) (*Queue, error) {
	item, _ := node.Tree().Get(path)
	switch d, err := findRecipe(node, path); {
	case err == nil && d.Kind != KindQueue:
		return nil, otherKind(d, KindQueue)
	case err != nil && !errors.Is(err, cluster.ErrNotFound) && !isUndeclaredQueue(node, path) && !onlyWorkers(node, path, item):
		return nil, err
	}
	return NewQueue(node, path, QueueConfig{})
}

// isUndeclaredQueue reports whether path has a task that Queue.Put has stored, and
// does not lie among the items of a recipe.
func isUndeclaredQueue(node OperatorNode, path tree.Path) bool {
	item, _ := node.Tree().Get(path)
	delayed, _ := item.Child(queuelayout.Delayed)
	has := func(parent tree.Item, key string) bool {
		tasks, _ := parent.Child(key)
		return anyOfFirst(tasks, func(task tree.Item) bool {
			return queuelayout.PutRevision(task.Key()) > 0 && withField(queuelayout.FieldValue)(task) && withField(queuelayout.FieldDeliveries)(task)
		})
	}
	if d, within := node.Declared(path); within && len(d.Path) < len(path) && owned.IsPart(d.Kind, path[len(d.Path)]) {
		return false
	}
	return has(item, queuelayout.Tasks) || has(item, queuelayout.Dead) || has(childAt(delayed, 0), queuelayout.Tasks)
}

func (in *Inspector) queueStats(path tree.Path) QueueStats {
	queue, _ := in.tree.Get(path)
	stats := pendingStats(hostOf(in.node), path, queue, in.now)
	in.visited += stats.Running
	if !strings.HasPrefix(childAt(queue, queue.Position(queuelayout.Dead)).Key(), queuelayout.Dead) {
		return stats // it has neither letters nor a pointer to them
	}
	stores, _ := (&Queue{path: path}).letterStores(in.tree, in.access)
	for _, s := range stores {
		stats.Dead += in.countLetters(s)
	}
	return stats
}

func (s QueueStats) summary() string {
	return summarize(onlyIf(s.Paused, "paused"),
		unlessZero(s.Waiting, "waiting"), unlessZero(s.Running, "running"), unlessZero(s.Delayed, "delayed"), unlessZero(s.Dead, "dead"))
}

// maxPassedOver is how many items one page of tasks may visit without listing them.
const maxPassedOver = 1 << 14

// maxPageBytes ends a page of large tasks early.
const maxPageBytes = 256 << 10

// Tasks returns one page of at most limit tasks of the queue at path. If state is empty, the running, waiting, delayed
// and dead tasks follow each other, except that a sequence stays together. after is "" for the first page, and otherwise the previous page's next, which is ""
// on the last page. Another page may follow a short or empty one.
//
// Tasks does not block, and its time does not depend on the size of the queue. The error is [cluster.ErrWrongKind] if
// path holds something else, or [cluster.ErrInvalid] for a bad argument.
func (in *Inspector) Tasks(path tree.Path, state TaskState, after string, limit int) (tasks []TaskInfo, next string, err error) {
	q, err := queueAt(in.node, path)
	from, badCursor := parseTaskCursor(after)
	if limit <= 0 {
		err = fmt.Errorf("%w: limit is %d, must be positive", cluster.ErrInvalid, limit)
	} else if !slices.Contains([]TaskState{"", TaskRunning, TaskWaiting, TaskDelayed, TaskDead}, state) {
		err = fmt.Errorf("%w: state is %.40q, must be waiting, running, delayed or dead", cluster.ErrInvalid, state)
	}
	if err = cmp.Or(badCursor, err); err != nil {
		return nil, "", wrap("list tasks", path, err)
	}
	stores, _ := q.letterStores(in.tree, in.access)
	passed, bytes := 0, int64(0)
	for task := range (taskScan{q, in.tree, in.now, state, stores}).from(from) {
		switch {
		case passed == maxPassedOver, task.state != "" && (len(tasks) == limit || bytes > maxPageBytes):
			return tasks, task.cursor.String(), nil
		case task.state == "":
			passed++
		default:
			tasks = append(tasks, task.info())
			bytes += min(tree.Internals.EncodedBytes(task.item), maxPageBytes/32)
		}
	}
	return tasks, "", nil
}

func (s storedTask) info() TaskInfo {
	value, _ := s.item.Child(queuelayout.FieldValue)
	deliveries, _ := s.item.Child(queuelayout.FieldDeliveries)
	reason, _ := s.item.Child(queuelayout.FieldReason)
	info := TaskInfo{
		Key: s.key(), State: s.state, Value: cmp.Or(value, s.item), Deliveries: int(deliveries.Value().Int()), Reason: cmp.Or(s.defect(), reason.Value().Str()),
	}
	claim := queuelayout.ClaimOf(s.claim)
	info.Sequence, info.Node, info.Started = cmp.Or(s.sequence, queuelayout.At(s.item, queuelayout.FieldSequence).Value().Str()), claim.Node, claim.Since
	if s.state == TaskDelayed {
		info.Due = s.due()
	}
	return info
}
