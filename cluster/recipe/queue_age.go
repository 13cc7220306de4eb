package recipe

import (
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// A task does not store when it was put, because one more item for each task would lower the capacity of a queue
// under a quota by a quarter. Its key starts with the revision of its put instead, and each node remembers the times
// of the puts that it applies. The leaf Queue.times has samples too, which order the tasks against delayed ones, and
// give ages to a node that starts from a snapshot. That leaf is deleted with Queue.tasks. Puts overwrite it without
// a condition, so a lost update only makes a time less exact.

// sampleEvery is the least time between two stored samples.
const sampleEvery = time.Second

// recordTime returns the operations that store a sample for a task that is put now. They must follow its Create.
// Unless always is set, there are none if the last sample is recent and no bucket has become due since, or if the
// workers keep up and no task can be delayed.
func (q *Queue) recordTime(always bool) []cluster.Op {
	t, now, host := q.node.Tree(), time.Now(), q.host()
	index, exists := t.Get(q.times)
	if exists && index.Kind() != tree.Bytes {
		return nil // a program has stored its own item beside the tasks
	}
	queue, _ := t.Get(q.path)
	mixed := queuelayout.At(queue, queuelayout.Delayed).Exists() || queuelayout.At(queue, queuelayout.SequenceTasks).Exists()
	tasks, _ := t.Get(q.tasks)
	samples, first := queuelayout.SamplesOf(index), childAt(tasks, 0).Key()
	recent := func(unixMilli int64) bool { return now.Sub(time.UnixMilli(unixMilli)).Abs() < sampleEvery }
	if len(samples) == 0 {
		if oldest := host.PutTime(first, nil); tasks.Len() > 0 && oldest != 0 && !recent(oldest) {
			samples = queuelayout.Samples{{Revision: queuelayout.PutRevision(first), UnixMilli: oldest}}
		} else if !always && !mixed && recent(host.LastDone(q.path).UnixMilli()) {
			return nil
		}
	}
	if n := len(samples); n == 0 || !recent(samples[n-1].UnixMilli) || samples[n-1].UnixMilli < lastDue(queue, now) {
		samples = append(samples[max(samples.Before(first), 0):], queuelayout.Sample{Revision: int64(t.Revision()) + 1, UnixMilli: now.UnixMilli()})
	} else if !always {
		return nil
	}
	return []cluster.Op{cluster.Set(q.times, samples.Value()), cluster.KeepWhile(q.times, q.tasks)}
}

// oldestAge returns how long the oldest waiting task of queue, which is the item at path, has waited.
func oldestAge(host *queueHost, path tree.Path, queue tree.Item, now time.Time) (age time.Duration) {
	include := func(unixMilli int64) {
		if unixMilli != 0 && unixMilli < now.UnixMilli() {
			age = max(age, now.Sub(time.UnixMilli(unixMilli)))
		}
	}
	// The tasks are in the order of their puts, but one that was delayed or requeued has waited less. The search
	// ends at the first other one.
	const maxExamined = 4096
	examined := 0
	for task := range unclaimedTasks(queuelayout.At(queue, queuelayout.Tasks), queuelayout.At(queue, queuelayout.Taken), 0) {
		due, moved := task.Child(queuelayout.FieldDue)
		if !moved {
			include(host.PutTime(task.Key(), queuelayout.SamplesOf(queuelayout.At(queue, queuelayout.Times))))
			break
		}
		include(due.Value().Int())
		if examined++; examined > maxExamined {
			break
		}
	}
	delayed := queuelayout.At(queue, queuelayout.Delayed)
	for _, position := range [...]int{0, delayed.Position(queuelayout.Returned)} {
		if bucket := childAt(delayed, position); bucket.Exists() {
			include(offer{bucket: bucket.Key()}.due().UnixMilli())
		}
	}
	if queuelayout.At(queue, queuelayout.SequenceTasks).Exists() {
		include(host.OldestInSequences(path, queue))
	}
	return age
}
