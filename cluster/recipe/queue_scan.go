package recipe

import (
	"iter"
	"sort"
	"strconv"
	"time"

	"example.com/gstate/tree"
)

// offer is a task that can be claimed, and the path of its parent.
type offer struct {
	item   tree.Item
	parent tree.Path
}

// available returns up to limit tasks of t that can be claimed now and that accept accepts. If
// there are fewer, next is when the first delayed task is due, or zero.
//
// Ready tasks are in key order, and delayed ones in order of time. The two lists are merged by key,
// which is the order of the Puts, so that neither can starve the other.
func (q *Queue) available(t *tree.Tree, limit int, accept func(tree.Item) bool) (offers []offer, next time.Time) {
	tasks, _ := t.Get(q.tasks)
	taken, _ := t.Get(q.taken)
	var ready []offer
	for i := range unclaimed(keysOf(tasks), keysOf(taken)) {
		if task := childAt(tasks, i); accept(task) {
			if ready = append(ready, offer{task, q.tasks}); len(ready) == limit {
				break
			}
		}
	}
	delayed, _ := t.Get(q.delayed)
	for key, bucket := range delayed.Children() {
		due, _ := strconv.ParseInt(key, 10, 64)
		if due > time.Now().UnixMilli() {
			next = time.UnixMilli(due)
			break
		}
		tasks, _ := bucket.Child("tasks")
		for _, task := range tasks.Children() {
			for len(ready) > 0 && ready[0].item.Key() < task.Key() {
				offers, ready = append(offers, ready[0]), ready[1:]
			}
			// A restore can put a task back here while its claim is preserved.
			if _, claimed := taken.Child(task.Key()); !claimed && accept(task) {
				offers = append(offers, offer{task, q.delayed.Child(key).Child("tasks")})
			}
			if len(offers) >= limit {
				return offers[:limit], next
			}
		}
	}
	offers = append(offers, ready...)
	return offers[:min(limit, len(offers))], next
}

// shortRun is the number of claims up to which unclaimed compares every key.
const shortRun = 64

// sortedKeys is a list of n keys in key order.
type sortedKeys struct {
	n  int
	at func(position int) string
}

func keysOf(item tree.Item) sortedKeys {
	return sortedKeys{item.Len(), func(position int) string { return childAt(item, position).Key() }}
}

// unclaimed yields the positions of the tasks that are not in taken, in order.
//
// Every claim has a task, so if the two have the same key n positions further on, all n tasks
// are claimed, and a binary search skips them. A claim outlives its task only after a restore or a
// removal by hand. Among many claims, it can then hide one task until it ends.
func unclaimed(tasks, taken sortedKeys) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, j := 0, 0; i < tasks.n; {
			order := -1
			if j < taken.n {
				order = tree.CompareKeys(tasks.at(i), taken.at(j))
			}
			switch n := min(tasks.n-i, taken.n-j); {
			case order < 0:
				if !yield(i) {
					return
				}
				i++
			case order > 0:
				j++
			case n <= shortRun:
				i, j = i+1, j+1
			default:
				run := sort.Search(n, func(k int) bool { return tasks.at(i+k) != taken.at(j+k) })
				i, j = i+run, j+run
			}
		}
	}
}

// childAt returns the child at a position in key order, or the zero Item, in logarithmic time.
func childAt(item tree.Item, position int) tree.Item {
	for _, child := range item.ChildrenFrom(position) {
		return child
	}
	return tree.Item{}
}
