package network

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// ErrUnknownNode means that no node has the given ID.
var ErrUnknownNode = errors.New("unknown node")

// route is one direction between two nodes.
type route struct{ from, to string }

// lines are all directions between nodes.
type lines struct {
	ids []string
	mu  sync.Mutex
	// all holds every direction, and touched counts the affected packets. Both are guarded by mu.
	all     map[route]*line
	touched uint64
}

// newLines returns healthy lines, each with its own random source.
func newLines(ids []string, seed uint64) *lines {
	l := &lines{ids: ids, all: map[route]*line{}}
	for _, from := range ids {
		for _, to := range ids {
			if from != to {
				l.all[route{from, to}] = &line{random: rand.New(rand.NewPCG(seed, uint64(len(l.all))))}
			}
		}
	}
	return l
}

// IDs returns a new slice of all node IDs.
func (l *lines) IDs() []string { return slices.Clone(l.ids) }

// Touched returns how many packets faults have dropped, delayed, duplicated or changed.
func (l *lines) Touched() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.touched
}

// SetLink sets the behavior of a direction and resets its queue.
func (l *lines) SetLink(from, to string, link nemesis.Link) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	own, ok := l.all[route{from, to}]
	if !ok {
		return fmt.Errorf("%w: there is no link from %q to %q", ErrUnknownNode, from, to)
	}
	*own = line{link: link, random: own.random}
	return nil
}

// note counts an affected packet. The caller holds mu.
func (l *lines) note(touched bool) {
	if touched {
		l.touched++
	}
}

const (
	// longestQueue is the longest wait for a bandwidth-limited line. Later packets are dropped, as
	// by a router with a full buffer.
	longestQueue = time.Second
	// leastOvertaken and mostOvertaken bound the delay of a reordered packet. A busy node sends
	// several more packets in that time.
	leastOvertaken = 2 * time.Millisecond
	mostOvertaken  = 20 * time.Millisecond
)

// line is one direction between two nodes.
type line struct {
	link   nemesis.Link
	random *rand.Rand
	// free is when a bandwidth-limited line will have transmitted its queue, and latest when the
	// last packet arrives.
	free, latest time.Time
}

// fate is what happens to a packet.
type fate struct {
	// arrivals has the time at which each copy arrives; a lost packet has none.
	arrivals []time.Time
	// flip is the bit to flip, modulo the packet's length, or negative for none.
	flip int
	// reset turns the packet into a TCP reset.
	reset bool
}

// send decides a packet's fate, and reports whether a fault affected it. It always consumes the
// same number of random values, so that one packet's fate does not depend on the others'.
func (l *line) send(now time.Time, bytes int) (f fate, touched bool) {
	lost, doubled := l.happens(l.link.Loss), l.happens(l.link.Duplicate)
	overtaken, changed := l.happens(l.link.Reorder), l.happens(l.link.Corrupt)
	reset := l.happens(l.link.Reset)
	bit, hold, jitter := l.random.Int(), l.random.Float64(), l.random.Float64()
	if l.link.Cut || lost || l.full(now) {
		return fate{flip: -1}, true
	}
	f = fate{arrivals: []time.Time{l.arrive(now, bytes, jitter)}, flip: -1, reset: reset}
	if overtaken {
		f.arrivals[0] = f.arrivals[0].Add(leastOvertaken + time.Duration(hold*float64(mostOvertaken-leastOvertaken)))
	} else {
		l.latest = f.arrivals[0]
	}
	if doubled {
		f.arrivals = append(f.arrivals, f.arrivals[0])
	}
	if changed {
		f.flip = bit
	}
	return f, doubled || overtaken || changed || reset || l.slow()
}

// full reports whether the line's queue is full.
func (l *line) full(now time.Time) bool {
	return l.link.BytesPerSecond > 0 && l.free.Sub(now) > longestQueue
}

// arrive returns the in-order arrival time of data sent now. jitter is a fraction from 0 to 1.
func (l *line) arrive(now time.Time, bytes int, jitter float64) time.Time {
	taken := now
	if rate := l.link.BytesPerSecond; rate > 0 {
		l.free = later(l.free, now).Add(time.Duration(float64(bytes) / float64(rate) * float64(time.Second)))
		taken = l.free
	}
	return later(taken.Add(l.link.Delay+time.Duration(jitter*float64(l.link.Jitter))), l.latest)
}

// slow reports whether the line delays every packet.
func (l *line) slow() bool {
	return l.link.Delay > 0 || l.link.Jitter > 0 || l.link.BytesPerSecond > 0
}

func (l *line) happens(chance float64) bool { return l.random.Float64() < chance }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
