package recipe

import (
	"iter"
	"sort"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// offer is an item that Take has to deliver or to move to the dead letters. Other programs can write
// below a queue, so it may be anything.
type offer struct {
	item tree.Item
	// bucket is the key of the child of Queue.delayed that has the task, or "".
	bucket string
	// stray reports that item is itself a child of Queue.delayed, which has no tasks.
	stray bool
	// sequence is the name of the task's sequence, or "".
	sequence string
	// from is when the task became available, in Unix milliseconds, or 0 if that is unknown or was not needed.
	from int64
}

func (o offer) key() string { return o.item.Key() }

// due returns when a delayed task became due. A bucket whose key is not a time is due now.
func (o offer) due() time.Time {
	if o.sequence != "" {
		return time.UnixMilli(queuelayout.At(o.item, queuelayout.FieldDue).Value().Int())
	}
	if due, ok := queuelayout.DueTime(strings.TrimPrefix(o.bucket, queuelayout.Returned)); ok {
		return time.UnixMilli(due)
	}
	return time.Now()
}

// claimPath returns the path of the claim of a task.
func (q *Queue) claimPath(key, sequence string) tree.Path {
	if sequence != "" {
		return q.sequenceTaken.Child(sequence)
	}
	return q.taken.Child(key)
}

// claimOf returns the claim of a task in t, or the zero Item.
func (q *Queue) claimOf(t *tree.Tree, o offer) tree.Item {
	claim, _ := t.Get(q.claimPath(o.key(), o.sequence))
	if o.sequence != "" && queuelayout.ClaimOf(claim).Key != o.key() {
		return tree.Item{}
	}
	return claim
}

func (q *Queue) parentOf(o offer) tree.Path {
	switch {
	case o.stray:
		return q.delayed
	case o.sequence != "":
		return q.sequences.Child(o.sequence)
	case o.bucket != "":
		return q.delayed.Child(o.bucket).Child(queuelayout.Tasks)
	}
	return q.tasks
}

// current returns the offer as it is in t. ok is false if its task has left or is claimed.
func (q *Queue) current(t *tree.Tree, o offer) (_ offer, ok bool) {
	_, claimed := t.Get(q.claimPath(o.key(), o.sequence))
	o.item, ok = t.Get(q.parentOf(o).Child(o.key()))
	return o, ok && !claimed
}

// unchanged returns the condition that the task in parent is as offered. Every claim changes it.
func (o offer) unchanged(parent tree.Path) cluster.Condition {
	return cluster.Unmodified(parent.Child(o.key()), o.item.Newest())
}

// move returns the operations that store value at to, and remove the task from parent.
func (o offer) move(parent, to tree.Path, value any) []cluster.Op {
	return []cluster.Op{cluster.Insert(to, value), cluster.Remove(parent.Child(o.key())).If(o.unchanged(parent))}
}

// defect returns why the item cannot be delivered, or "". A task without a number of deliveries has had none.
func (o offer) defect() string {
	deliveries, counted := o.item.Child(queuelayout.FieldDeliveries)
	_, hasValue := o.item.Child(queuelayout.FieldValue)
	switch {
	case o.stray:
		return `malformed task: a child of "delayed" must have an object "tasks"`
	case o.item.Kind() != tree.Object || !hasValue && !counted:
		return `malformed task: it must be an object with the field "value"`
	case counted && deliveries.Kind() != tree.Null && (deliveries.Kind() != tree.Int || deliveries.Value().Int() < 0):
		return `malformed task: "deliveries" must be an integer of at least 0`
	}
	return ""
}

// doomed reports whether a task is malformed or has used up its deliveries.
func (q *Queue) doomed(o offer) bool {
	deliveries, _ := o.item.Child(queuelayout.FieldDeliveries)
	return o.defect() != "" || deliveries.Value().Int() >= q.deliveries
}

// fieldsOf returns the children of a task.
func fieldsOf(task tree.Item) map[string]any {
	fields := make(map[string]any, task.Len()+1)
	for key, field := range task.Children() {
		fields[key] = field.Value()
	}
	return fields
}

// available returns up to limit tasks of t that can be claimed now and that accept accepts. If
// there are fewer, next is when the first delayed task is due, or zero.
//
// The ready tasks, the delayed ones, the returned ones and the heads of the sequences are lists in the order in which their
// tasks became available, and are merged by offer.before. The first skip tasks of each are left out.
func (q *Queue) available(t *tree.Tree, skip, limit int, accept func(offer) bool) (offers []offer, next time.Time) {
	queue, _ := t.Get(q.path)
	tasks := queuelayout.At(queue, queuelayout.Tasks)
	ready := make([]offer, 0, min(limit, tasks.Len()))
	for task := range unclaimedTasks(tasks, queuelayout.At(queue, queuelayout.Taken), skip) {
		if accept(offer{item: task}) {
			if ready = append(ready, offer{item: task}); len(ready) == limit {
				break
			}
		}
	}
	due, next := dueTasks(queue, skip, limit, accept)
	var heads []offer
	if queuelayout.At(queue, queuelayout.SequenceTasks).Exists() {
		for head := range q.host().Indexes.Heads(q.path, queue, skip) {
			if head.From > time.Now().UnixMilli() {
				next = sooner(next, time.UnixMilli(head.From))
				break
			}
			if o := (offer{item: head.Task, sequence: head.Sequence, from: head.From}); accept(o) {
				if heads = append(heads, o); len(heads) == limit {
					break
				}
			}
		}
	}
	if len(due)+len(heads) == 0 {
		return ready, next
	}
	samples := queuelayout.SamplesOf(queuelayout.At(queue, queuelayout.Times))
	for i, o := range ready {
		if k := samples.Before(o.key()); k >= 0 {
			ready[i].from = samples[k].UnixMilli
		}
	}
	offers = mergeOffers(ready, mergeOffers(due, heads))
	return offers[:min(limit, len(offers))], next
}

// queued returns the revision at which the task got its position, and whether the task then had to wait for a time.
func (o offer) queued() (revision uint64, delayed bool) {
	due := queuelayout.At(o.item, queuelayout.FieldDue)
	switch {
	case o.sequence != "":
		since := queuelayout.At(o.item, queuelayout.FieldSince)
		if due.Value().Int() > since.Value().Int() {
			return due.Newest(), true
		}
		return max(o.item.Created(), since.Newest()), false
	case o.bucket != "":
		return o.item.Created(), !strings.HasPrefix(o.bucket, queuelayout.Returned)
	case due.Exists(): // a claim or a retry has moved the task to the position of its key
		return uint64(queuelayout.PutRevision(o.key())), false
	}
	return o.item.Created(), false
}

// before reports whether o became available before other. It uses only what the tree stores, so that all nodes agree.
// Revisions are exact, so times decide only if the task that was queued first had a delay.
func (o offer) before(other offer) bool {
	a, delayed := o.queued()
	b, otherDelayed := other.queued()
	if (a <= b && delayed || b <= a && otherDelayed) && o.from != other.from && o.from != 0 && other.from != 0 {
		return o.from < other.from
	}
	return a < b || a == b && o.key() < other.key()
}

// mergeOffers merges two lists, and keeps the order within each.
func mergeOffers(a, b []offer) []offer {
	merged := make([]offer, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if b[0].before(a[0]) {
			a, b = b, a
		}
		merged, a = append(merged, a[0]), a[1:]
	}
	return append(append(merged, a...), b...)
}

// dueTasks is Queue.available for the delayed tasks of a queue.
func dueTasks(queue tree.Item, skip, limit int, accept func(offer) bool) (offers []offer, next time.Time) {
	delayed := queuelayout.At(queue, queuelayout.Delayed)
	if delayed.Len() == 0 {
		return nil, next
	}
	later, timed := futureBuckets(delayed, time.Now())
	if later < timed {
		next = offer{bucket: childAt(delayed, later).Key()}.due()
	}
	list := func(start, end, skip int) (offers []offer) {
		for key, bucket := range delayed.ChildrenFrom(start) {
			if start++; start > end {
				break
			}
			from, _ := queuelayout.DueTime(strings.TrimPrefix(key, queuelayout.Returned))
			if from > time.Now().UnixMilli() { // a clock is wrong
				from = 0
			}
			for o := range offersIn(bucket) {
				// A restore can put a task back here while its claim is preserved.
				occupied := queuelayout.At(queue, queuelayout.Taken, o.key()).Exists() || queuelayout.At(queue, queuelayout.Tasks, o.key()).Exists()
				if skip--; skip >= 0 || occupied || !accept(o) {
					continue
				}
				o.from = from
				if offers = append(offers, o); len(offers) == limit {
					return offers
				}
			}
		}
		return offers
	}
	return mergeOffers(list(timed, delayed.Len(), skip), list(0, later, skip)), next
}

// lastDue returns the time of the last bucket of queue that is due at now, in Unix milliseconds, or 0.
func lastDue(queue tree.Item, now time.Time) (unixMilli int64) {
	return queuelayout.LastTime(queuelayout.At(queue, queuelayout.Delayed), now)
}

// offersIn yields the tasks of a bucket. If it has none but is not empty, it yields the bucket itself.
func offersIn(bucket tree.Item) iter.Seq[offer] {
	return func(yield func(offer) bool) {
		tasks, _ := bucket.Child(queuelayout.Tasks)
		if tasks.Len() == 0 && !emptyBucket(bucket) {
			yield(offer{item: bucket, bucket: bucket.Key(), stray: true})
			return
		}
		for _, task := range tasks.Children() {
			if !yield(offer{item: task, bucket: bucket.Key()}) {
				return
			}
		}
	}
}

// unclaimedTasks yields the children of tasks that are not in taken, in order, except for the first skip.
func unclaimedTasks(tasks, taken tree.Item, skip int) iter.Seq[tree.Item] {
	return func(yield func(tree.Item) bool) {
		from := skip
		if skip > 0 {
			from += sort.Search(min(taken.Len(), tasks.Len()-skip), func(claimed int) bool {
				return taken.Position(childAt(tasks, skip+claimed).Key()) <= claimed
			})
		}
		for from < tasks.Len() {
			// A search skips a long run of claimed tasks. From its end on, reading in order is faster.
			start, claimed := tasks.Len(), 0
			rest, claims := keysOf(tasks).from(from), keysOf(taken).from(taken.Position(childAt(tasks, from).Key()))
			for i := range unclaimed(rest, claims) {
				start = from + i
				break
			}
			from = start
			for key, task := range tasks.ChildrenFrom(start) {
				if claimed++; claimed > shortRun {
					break
				}
				from++
				if _, ok := taken.Child(key); !ok {
					if claimed = 0; !yield(task) {
						return
					}
				}
			}
		}
	}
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

// from returns the keys from a position on.
func (k sortedKeys) from(start int) sortedKeys {
	return sortedKeys{k.n - start, func(position int) string { return k.at(start + position) }}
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
