package queuelayout

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"sort"
	"time"

	"example.com/gstate/tree"
)

// Sample records that the tasks from Revision on were put at UnixMilli or later.
type Sample struct{ Revision, UnixMilli int64 }

// Samples maps the revisions of puts to their times, in order.
type Samples []Sample

const (
	// maxStored and maxObserved are the most samples of a queue and of a Meter.
	maxStored, maxObserved = 64, 256
	// observeEvery is the least time between two samples of a Meter, in milliseconds.
	observeEvery = 10
)

// SamplesOf decodes the leaf Times, in which each number is a varint of its difference from the previous sample.
func SamplesOf(times tree.Item) (samples Samples) {
	if times.Kind() != tree.Bytes {
		return nil
	}
	var last Sample
	for encoded := times.Value().Reader(); len(samples) < maxStored; samples = append(samples, last) {
		revisions, _ := binary.ReadVarint(encoded)
		elapsed, err := binary.ReadVarint(encoded)
		if err != nil {
			break
		}
		last = Sample{last.Revision + revisions, last.UnixMilli + elapsed}
	}
	return samples
}

// Value returns the stored form of s. If s has one sample too many, Value removes one from it.
func (s Samples) Value() tree.Value {
	var encoded []byte
	var last Sample
	for _, next := range s.thin(maxStored, func(Sample) int64 { return 1 }) {
		encoded, last = binary.AppendVarint(binary.AppendVarint(encoded, next.Revision-last.Revision), next.UnixMilli-last.UnixMilli), next
	}
	return tree.BytesValue(encoded)
}

// Before returns the position of the last sample before the put of a task, or -1.
func (s Samples) Before(key string) int {
	revision := PutRevision(key)
	return sort.Search(len(s), func(i int) bool { return s[i].Revision > revision }) - 1
}

// thin drops the sample that leaves the shortest gap relative to its scale, if there are more than limit.
func (s Samples) thin(limit int, scale func(Sample) int64) Samples {
	if len(s) <= limit {
		return s
	}
	best, shortest := 1, math.Inf(1)
	for i := 1; i < len(s)-1; i++ {
		if gap := float64(s[i+1].UnixMilli-s[i-1].UnixMilli) / float64(scale(s[i])); gap < shortest {
			best, shortest = i, gap
		}
	}
	return slices.Delete(s, best, best+1)
}

// notePut samples the time of a put. Recent samples stay the densest.
func (m *Meter) notePut(put Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.puts); n > 0 && put.UnixMilli < m.puts[n-1].UnixMilli { // the clock was set back
		m.puts = nil
	} else if n > 0 && put.UnixMilli < m.puts[n-1].UnixMilli+observeEvery {
		return
	}
	m.puts = append(m.puts, put).thin(maxObserved, func(s Sample) int64 { return put.UnixMilli - s.UnixMilli })
}

// PutTime estimates when a task was put, from the samples of its queue and the puts that the node has applied.
// It returns 0 if nothing shows that.
func (m *Meter) PutTime(key string, stored Samples) (unixMilli int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var latest int64 // a task before all samples is at least as old as the first
	for _, samples := range [...]Samples{stored, m.puts} {
		if i := samples.Before(key); i >= 0 {
			unixMilli = max(unixMilli, samples[i].UnixMilli)
		} else if len(samples) > 0 && (latest == 0 || samples[0].UnixMilli < latest) {
			latest = samples[0].UnixMilli
		}
	}
	if latest == 0 && PutRevision(key) > 0 {
		latest = m.loaded
	}
	return cmp.Or(unixMilli, latest)
}

// LastDone returns when a task of the queue at path was last finished, or the zero time.
func (m *Meter) LastDone(path tree.Path) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if q := m.find(path); q != nil {
		return q.lastDone
	}
	return time.Time{}
}
