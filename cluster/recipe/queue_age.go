package recipe

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// A task does not store when it was put, because one more item for each task would lower the capacity of a queue
// under a quota by a quarter. Its key starts with the revision of its put instead, and one leaf, Queue.times, maps
// revisions to times. The leaf is deleted with Queue.tasks. Puts overwrite it without a condition, so it never makes
// them conflict, and a lost update only makes an age less exact.

// fieldDue has the time from which a task waits, in Unix milliseconds, if that is not the time of its put.
const fieldDue = "due"

const (
	// sampleEvery is the least time between two samples, and maxSamples their largest number.
	sampleEvery, maxSamples = time.Second, 64
	// longBacklog is a number of waiting tasks that workers will not finish while one put is in flight.
	longBacklog = 512
)

// sample records that the tasks from revision on were put at unixMilli or later.
type sample struct{ revision, unixMilli int64 }

// samplesOf decodes the index, in which each number is a varint of its difference from the previous sample.
func samplesOf(index tree.Item) (samples []sample) {
	if index.Kind() != tree.Bytes {
		return nil
	}
	var last sample
	for encoded := index.Value().Reader(); len(samples) < maxSamples; samples = append(samples, last) {
		revisions, _ := binary.ReadVarint(encoded)
		elapsed, err := binary.ReadVarint(encoded)
		if err != nil {
			break
		}
		last = sample{last.revision + revisions, last.unixMilli + elapsed}
	}
	return samples
}

// recordTime returns the operations that keep the index valid for a task that is put now. They must follow its Create.
// Unless always is set, there are none if the index is recent and will outlast the put.
func (q *Queue) recordTime(always bool) []cluster.Op {
	t, now := q.node.Tree(), time.Now()
	index, exists := t.Get(q.times)
	if exists && index.Kind() != tree.Bytes {
		return nil // a program has stored its own item beside the tasks
	}
	tasks, _ := t.Get(q.tasks)
	taken, _ := t.Get(q.taken)
	samples := samplesOf(index)
	if n := len(samples); n == 0 || now.Sub(time.UnixMilli(samples[n-1].unixMilli)).Abs() >= sampleEvery {
		samples = samples[max(sampleOf(samples, childAt(tasks, 0).Key()), 0):]
		samples = thin(append(samples, sample{int64(t.Revision()) + 1, now.UnixMilli()}))
	} else if !always && tasks.Len()-taken.Len() >= longBacklog {
		return nil
	}
	var encoded []byte
	var last sample
	for _, s := range samples {
		encoded, last = binary.AppendVarint(binary.AppendVarint(encoded, s.revision-last.revision), s.unixMilli-last.unixMilli), s
	}
	return []cluster.Op{cluster.Set(q.times, tree.BytesValue(encoded)), cluster.KeepWhile(q.times, q.tasks)}
}

// thin drops the sample that leaves the shortest gap, if there are too many.
func thin(samples []sample) []sample {
	if len(samples) <= maxSamples {
		return samples
	}
	best, gap := 1, func(i int) int64 { return samples[i+1].unixMilli - samples[i-1].unixMilli }
	for i := 2; i < len(samples)-1; i++ {
		if gap(i) < gap(best) {
			best = i
		}
	}
	return slices.Delete(samples, best, best+1)
}

// putRevision returns the revision that has generated a task's key, or 0 if the key has another form.
func putRevision(key string) int64 {
	digits, _, found := strings.Cut(key, "-")
	if revision, err := strconv.ParseInt(digits, 10, 64); found && err == nil {
		return revision
	}
	return 0
}

// sampleOf returns the position of the last sample before the put of a task, or -1.
func sampleOf(samples []sample, key string) int {
	i, revision := len(samples)-1, putRevision(key)
	for i >= 0 && samples[i].revision > revision {
		i--
	}
	return i
}

// waitingSince returns the time from which an available task waits. ok is false if nothing shows it.
func waitingSince(o offer, samples []sample) (since time.Time, ok bool) {
	due, _ := o.item.Child(fieldDue)
	switch {
	case o.bucket != "":
		return o.due(), true
	case due.Kind() == tree.Int:
		return time.UnixMilli(due.Value().Int()), true
	case len(samples) == 0:
		return time.Time{}, false
	}
	// An earlier release adds no samples. Its task is at least as old as the first.
	return time.UnixMilli(samples[max(sampleOf(samples, o.key()), 0)].unixMilli), true
}
