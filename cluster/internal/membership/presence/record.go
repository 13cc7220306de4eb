package presence

import (
	"maps"
	"time"
)

// record describes the workers of one node. Its exported fields are sent as JSON, and are immutable.
type record struct {
	// Instance is random, because a node's ID survives a restart and need not be unique among mirrors.
	Instance uint64 `json:"instance"`
	// Version orders the records of an instance.
	Version uint64        `json:"version"`
	Node    string        `json:"node"`
	TTL     time.Duration `json:"ttl"`
	// Queues has the number of workers by the text of the queue's path.
	Queues map[string]int `json:"queues"`
	// Partial marks a message whose Queues has only the changed counts. In an announcement, they apply to the version Base.
	Partial bool   `json:"partial,omitempty"`
	Base    uint64 `json:"base,omitempty"`

	// stored is the directory's version that has added the record. renewed matters only on the leader.
	stored  uint64
	renewed time.Time
	// changes has every change of Queues after the directory's version since.
	changes []change
	since   uint64
}

// change names a queue whose count has changed at a version of the directory.
type change struct {
	stored uint64
	queue  string
}

// size estimates the memory of r, which may be nil.
func (r *record) size() int {
	if r == nil {
		return 0
	}
	const recordBytes, queueBytes = 256, 40
	size := recordBytes + len(r.Node)
	for queue := range r.Queues {
		size += queueBytes + len(queue)
	}
	return size
}

// difference returns the counts of next that differ from those of old, with 0 for a queue that next lacks.
func difference(old, next map[string]int) map[string]int {
	changed := map[string]int{}
	for queue, count := range next {
		if old[queue] != count {
			changed[queue] = count
		}
	}
	for queue := range old {
		if next[queue] == 0 {
			changed[queue] = 0
		}
	}
	return changed
}

// complete makes a partial record whole, with the other queues of old.
func (r *record) complete(old *record) {
	queues := old.Queues
	if len(r.Queues) > 0 {
		queues = make(map[string]int, len(old.Queues))
		maps.Copy(queues, old.Queues)
		maps.Copy(queues, r.Queues)
		maps.DeleteFunc(queues, func(_ string, count int) bool { return count == 0 })
	}
	r.Queues, r.Partial, r.Base = queues, false, 0
}

// inheritChanges continues the changes of old, which may be nil. It discards them once they outnumber the queues.
func (r *record) inheritChanges(old *record) {
	if old != nil {
		r.changes, r.since = old.changes, old.since
		for queue := range difference(old.Queues, r.Queues) {
			r.changes = append(r.changes, change{r.stored, queue})
		}
	}
	if old == nil || len(r.changes) > len(r.Queues) {
		r.changes, r.since = nil, r.stored
	}
}

// after returns r for a node that has copied the whole directory up to a version. The result is partial if possible.
func (r *record) after(version uint64) record {
	sent := *r
	if version >= r.since {
		sent.Queues, sent.Partial = map[string]int{}, true
		for _, c := range r.changes {
			if c.stored > version {
				sent.Queues[c.queue] = r.Queues[c.queue]
			}
		}
	}
	return sent
}
