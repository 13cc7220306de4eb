package storage

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/storage/logfile"
)

// writeTimer times a sequence of writes that do not overlap.
type writeTimer struct {
	mu sync.Mutex
	// began is the start of the write in progress, or zero. The last one ended at ended.
	began, ended time.Time
	took         time.Duration
}

func (w *writeTimer) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began = time.Now()
}

// end returns the duration of the write.
func (w *writeTimer) end() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began, w.ended, w.took = time.Time{}, time.Now(), time.Since(w.began)
	return w.took
}

// times returns the age of the write in progress, and the duration of the last write. The last write counts
// only for as long again, so that one stall does not mark an idle disk as slow for good.
func (w *writeTimer) times() (pending, last time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.ended) < w.took {
		last = w.took
	}
	if !w.began.IsZero() {
		pending = time.Since(w.began)
	}
	return pending, last
}

// latest returns the end and duration of the last write. A write in progress counts as ending now, and as at least as slow.
func (w *writeTimer) latest() (ended time.Time, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.began.IsZero() {
		return w.ended, w.took
	}
	return time.Now(), max(time.Since(w.began), w.took)
}

func (w *writeTimer) delay() time.Duration {
	pending, last := w.times()
	return max(pending, last)
}

// WriteDelay returns how long the log's write in progress or its last write has taken. The last one counts
// only for as long again.
func (s *Stores) WriteDelay() time.Duration { return s.stored.timer.delay() }

// LastWrite returns the duration of the log's latest write, however long ago that was.
func (s *Stores) LastWrite() time.Duration {
	_, took := s.stored.timer.latest()
	return took
}

// PendingWrite returns how long the log's write in progress has taken, or 0 if there is none.
func (s *Stores) PendingWrite() time.Duration {
	pending, _ := s.stored.timer.times()
	return pending
}

// keyProbe is the key that a Prober writes. Nothing reads it.
var keyProbe = []byte("WriteProbe")

// Prober measures how long a write to the stable store takes now. The durations of earlier writes
// cannot show that: a member that receives no entries writes nothing.
type Prober struct {
	stores *Stores
	spawn  func(func(context.Context)) bool
	timer  writeTimer

	mu struct {
		sync.Mutex
		// running is the write in progress, or nil.
		running *probe
	}
}

// probe is one write. took and err are valid once done is closed.
type probe struct {
	done chan struct{}
	took time.Duration
	err  error
}

// NewProber returns a Prober that runs each write with spawn, which reports false if the node is
// stopping. A write can block for as long as the disk does.
func NewProber(stores *Stores, spawn func(func(context.Context)) bool) *Prober {
	return &Prober{stores: stores, spawn: spawn}
}

// TimeWrite returns the duration of a write, or a lower bound of at least limit. It blocks for at most limit.
// It adds no write to a disk that is known to be slower than that, and concurrent calls share one write.
func (p *Prober) TimeWrite(ctx context.Context, limit time.Duration) (time.Duration, error) {
	if known := max(p.stores.WriteDelay(), p.timer.delay()); known >= limit {
		return known, nil
	}
	write := p.start()
	select {
	case <-write.done:
		return write.took, write.err
	case <-time.After(limit):
		return limit, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// idleAfter is how long after its last write a disk's speed is unknown.
const idleAfter = time.Second

// LatestWrite returns the duration of the latest write to the log or by p. It does not block. If refresh is
// set and the disk is idle, it starts a write, which a later call reports.
func (p *Prober) LatestWrite(refresh bool) time.Duration {
	ended, took := p.stores.stored.timer.latest()
	if probed, probe := p.timer.latest(); probed.After(ended) {
		ended, took = probed, probe
	}
	if refresh && time.Since(ended) > idleAfter {
		p.start()
	}
	return took
}

// start returns the write in progress, and starts one if there is none. The write has no diskTimeout,
// because a measurement must not stop a node that would otherwise keep running.
func (p *Prober) start() *probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.running != nil {
		return p.mu.running
	}
	write, stable := &probe{done: make(chan struct{})}, p.stores.stable
	p.mu.running = write
	p.timer.begin()
	p.spawn(func(context.Context) {
		write.err = stable.sticky.run(func() error {
			return stable.StableStore.Set(keyProbe, logfile.ChecksummedValue(keyProbe, []byte{0}))
		})
		p.mu.Lock()
		defer p.mu.Unlock()
		write.took, p.mu.running = p.timer.end(), nil
		close(write.done)
	})
	return write
}
