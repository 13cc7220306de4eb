package queuelayout

import (
	"strings"
	"sync"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// A rate covers the current slot of time and those before it, which is 55 to 60 s.
	slots, slotTime = 12, 5 * time.Second
	window          = slots * slotTime
	// minWindow is the shortest time for which a rate is reported.
	minWindow = time.Second
	// retention is how long an idle queue is listed, unless an active one needs its memory.
	retention = time.Hour
	// maxBytes bounds the memory of all queues. queueBytes is that of one, without its path.
	maxBytes, queueBytes = 1 << 20, 300
)

// Rates is cluster.QueueRates.
type Rates struct {
	Put, Done, Dead float64
	Window          time.Duration
}

// Meter counts the tasks in the changes that a node applies. The zero value is ready, and is safe for concurrent use.
//
// Every node applies every change, so each can count the tasks of the whole cluster. That needs no write, and nothing
// in the tree. Sampling the tree would not do: it misses the tasks that come and go between two samples.
type Meter struct {
	mu sync.Mutex
	// queues is keyed by the encoded path, for which key is a buffer.
	queues map[string]*queue
	key    []byte
	bytes  int
	// since is the time from which the meter has seen every change. missed is the last time at which it had no memory for
	// a queue, and swept is when it last looked for idle ones.
	since, missed, swept time.Time
	// puts has the times of the puts since the last snapshot or restore. loaded is the time of that, in Unix milliseconds, or 0.
	puts   Samples
	loaded int64
}

// queue has the counts of one queue, which are complete from since on. last is the time of the newest.
type queue struct {
	path                  tree.Path
	since, last, lastDone time.Time
	counts                [slots][events]uint32
}

func slotOf(t time.Time) int64 { return max(t.UnixMicro(), 0) / slotTime.Microseconds() }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// timeOf converts the stamp of a change. Stamps keep the replay of a log from looking like a burst. They never
// decrease, so they stay in the future after a leader whose clock was ahead.
func timeOf(stamp int64) time.Time { return time.UnixMicro(min(stamp, time.Now().UnixMicro())) }

// Observe counts the changes that lead from one published state to the next.
func (m *Meter) Observe(before, after *fsm.State) {
	if skips(before, after) || before.Level < protocol.DeclareLevel {
		m.restart(before, after)
	}
	if after.Level < protocol.DeclareLevel {
		return
	}
	b := batch{before: before, after: after}
	for c := range after.Changes {
		change := &after.Changes[c]
		for w := range change.Writes {
			if e, ok := eventOf(change, w); ok {
				if path, ok := b.queueOf(change.Writes[w].Path); ok {
					m.count(path, e, timeOf(change.Time))
					if e == put {
						m.notePut(Sample{int64(change.Revision), timeOf(change.Time).UnixMilli()})
					}
				}
			}
		}
	}
}

// restart begins a new window after changes that the meter could not count, such as those in a snapshot.
func (m *Meter) restart(before, after *fsm.State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.since = timeOf(after.Time); len(after.Changes) > 0 {
		m.since = timeOf(before.Time)
	}
	if m.puts = nil; after.Level >= protocol.DeclareLevel {
		m.loaded = m.since.UnixMilli()
	}
	for _, q := range m.queues {
		clear(q.counts[:])
	}
}

func (m *Meter) find(path tree.Path) *queue {
	m.key = tree.Internals.AppendPath(m.key[:0], path)
	return m.queues[string(m.key)]
}

func (m *Meter) count(path tree.Path, e event, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.find(path)
	if q == nil {
		if q = m.admit(path, at); q == nil {
			m.missed = at
			return
		}
	}
	slot, last := slotOf(at), slotOf(q.last)
	if slot < last { // the clock was set back
		clear(q.counts[:])
		q.since = at
	}
	for s := max(last, slot-slots) + 1; s <= slot; s++ {
		clear(q.counts[s%slots][:])
	}
	q.counts[slot%slots][e]++
	if q.last = at; e == done {
		q.lastDone = at
	}
}

// sizeOf estimates the memory of a queue whose encoded path has the given length.
func sizeOf(path tree.Path, encoded int) int { return queueBytes + 2*encoded + 16*len(path) }

// admit adds the queue that find has just missed. It returns nil if active queues take all the memory.
func (m *Meter) admit(path tree.Path, at time.Time) *queue {
	size := sizeOf(path, len(m.key))
	if m.bytes+size > maxBytes && at.Sub(m.swept).Abs() >= slotTime {
		m.swept = at
		for key, q := range m.queues {
			if at.Sub(q.last).Abs() > window {
				delete(m.queues, key)
				m.bytes -= sizeOf(q.path, len(key))
			}
		}
	}
	if m.bytes+size > maxBytes {
		return nil
	}
	q := &queue{since: m.missed, path: make(tree.Path, len(path))}
	for i, key := range path {
		q.path[i] = strings.Clone(key) // the key may share the memory of a log entry
	}
	if m.queues == nil {
		m.queues = map[string]*queue{}
	}
	m.queues[string(m.key)], m.bytes = q, m.bytes+size
	return q
}

// Rates implements cluster.Node.QueueRates.
func (m *Meter) Rates(path tree.Path) (Rates, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	first := max(slotOf(now)-slots+1, 0)
	start := later(time.UnixMicro(first*slotTime.Microseconds()), m.since)
	q := m.find(path)
	if q != nil {
		start = later(start, q.since)
	}
	r := Rates{Window: now.Sub(start)}
	if r.Window < minWindow || q == nil && !m.missed.Before(start) {
		return Rates{}, false
	}
	for s := first; q != nil && s <= min(slotOf(q.last), slotOf(now)); s++ {
		counts := q.counts[s%slots]
		r.Put, r.Done, r.Dead = r.Put+float64(counts[put]), r.Done+float64(counts[done]), r.Dead+float64(counts[dead])
	}
	seconds := r.Window.Seconds()
	return Rates{r.Put / seconds, r.Done / seconds, r.Dead / seconds, r.Window}, true
}

// Active returns the paths of the queues with an event in the last hour, in no order. The caller must not modify a path.
func (m *Meter) Active() []tree.Path {
	m.mu.Lock()
	defer m.mu.Unlock()
	paths, oldest := make([]tree.Path, 0, len(m.queues)), time.Now().Add(-retention)
	for _, q := range m.queues {
		if q.last.After(oldest) {
			paths = append(paths, q.path)
		}
	}
	return paths
}
