// Package load attributes a node's writes, reads and watches to paths and callers.
//
// A Meter keeps a uniform random sample of each second's operations. Its memory therefore does not depend on
// the number of paths or callers, and an operation outside the sample costs one random number and no lock.
// A table of counters would instead hash every path and each of its prefixes under a lock.
package load

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Kind is a kind of load. Its number is a position in the messages between nodes.
type Kind int

// Watches is a number of open watches. The kinds before it are operations.
const (
	Writes Kind = iota
	Reads
	Events
	// Limited is a request above its caller's rate limit. It has no path.
	Limited
	Watches
	kinds
)

const (
	// Window is the time over which rates are averaged.
	Window  = seconds * time.Second
	seconds = 10
	// maxSamples is the number of samples of one kind in one second, up to which the counts are exact.
	maxSamples = 128
	// maxWatchSamples is the number of open watches that a report examines.
	maxWatchSamples = 1024
)

// sample is one recorded operation.
type sample struct {
	path   Key
	caller string
	draw   uint32
}

// second has the operations of one second whose draw has no bit of mask. Each stands for mask+1 operations.
type second struct {
	samples []sample
	mask    uint32
}

// Meter measures the load of one node. It is safe for concurrent use.
type Meter struct {
	// self is the caller of an operation that has no author.
	self string
	// masks has copies of the masks in mu.current, for use without the lock.
	masks [Watches]atomic.Uint32
	// active wakes Run.
	active chan struct{}

	mu struct {
		sync.Mutex
		current [Watches]second
		// past has the completed seconds, newest first. Their samples are immutable.
		past    [seconds][Watches]second
		watches map[*Watch]struct{}
	}
}

// NewMeter returns the meter of the node with the given ID. The caller must call Run.
func NewMeter(self string) *Meter {
	m := &Meter{self: author.Clean(self), active: make(chan struct{}, 1)}
	m.mu.watches = make(map[*Watch]struct{})
	return m
}

// Record counts an operation by the author of ctx on the item at path, followed by the keys in more.
func (m *Meter) Record(ctx context.Context, kind Kind, path tree.Path, more ...string) {
	if draw, ok := m.draw(kind); ok {
		// The author may be a substring of a large text.
		m.add(kind, sample{keyOf(slices.Concat(path, more)), strings.Clone(author.Of(ctx)), draw})
	}
}

func (m *Meter) draw(kind Kind) (draw uint32, sampled bool) {
	draw = rand.Uint32()
	return draw, draw&m.masks[kind].Load() == 0
}

// add stores a sample. A full second drops about half of its samples, and takes half as many from then on.
func (m *Meter) add(kind Kind, s sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := &m.mu.current[kind]
	dropped := func(s sample) bool { return s.draw&now.mask != 0 }
	for len(now.samples) == maxSamples && !dropped(s) {
		now.mask = now.mask<<1 | 1
		m.masks[kind].Store(now.mask)
		now.samples = slices.DeleteFunc(now.samples, dropped)
	}
	if !dropped(s) {
		now.samples = append(now.samples, s)
	}
	select {
	case m.active <- struct{}{}:
	default:
	}
}

// Run advances the window until ctx is done. An idle meter has no timer.
func (m *Meter) Run(ctx context.Context) {
	for {
		select {
		case <-m.active:
		case <-ctx.Done():
			return
		}
		for range seconds + 1 {
			ctxutil.Sleep(ctx, time.Second)
			m.advance()
		}
	}
}

func (m *Meter) advance() {
	m.mu.Lock()
	defer m.mu.Unlock()
	copy(m.mu.past[1:], m.mu.past[:])
	m.mu.past[0], m.mu.current = m.mu.current, [Watches]second{}
	for kind := range m.masks {
		m.masks[kind].Store(0)
	}
}

// Watch is an open watch. Its names are prepared once, because a write that wakes many watches takes
// hundreds of samples before the last of them has its event.
type Watch struct {
	path   Key
	caller string
}

// Open counts a watch by the author of ctx until Close is called.
func (m *Meter) Open(ctx context.Context, path tree.Path) *Watch {
	w := &Watch{keyOf(path), strings.Clone(author.Of(ctx))}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.watches[w] = struct{}{}
	return w
}

// Close ends a watch. It is idempotent.
func (m *Meter) Close(w *Watch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.watches, w)
}

// RecordEvent counts an event of a watch.
func (m *Meter) RecordEvent(w *Watch) {
	if draw, ok := m.draw(Events); ok {
		m.add(Events, sample{w.path, w.caller, draw})
	}
}

// Report returns the operations of the last Window, and the open watches.
func (m *Meter) Report() Report {
	m.mu.Lock()
	past, open := m.mu.past, len(m.mu.watches)
	var watches []*Watch
	for w := range m.mu.watches { // in the order of their hashes, so the first ones are a random sample
		if watches = append(watches, w); len(watches) == maxWatchSamples {
			break
		}
	}
	m.mu.Unlock()

	paths, callers := table{}, table{}
	count := func(kind Kind, path Key, caller string, weight float64) {
		var counts Counts
		counts[kind] = weight
		if callers.add(Key{Name: cmp.Or(caller, m.self)}, counts); kind != Limited {
			paths.add(path, counts)
		}
	}
	for _, byKind := range past {
		for kind, second := range byKind {
			for _, s := range second.samples {
				count(Kind(kind), s.path, s.caller, float64(second.mask)+1)
			}
		}
	}
	for _, w := range watches {
		count(Watches, w.path, w.caller, float64(open)/float64(len(watches)))
	}
	return Report{Nodes: 1, Paths: paths.folded().busiest(), Callers: callers.busiest()}
}
