package propose

import (
	"sync"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
)

const (
	// batchWindowCommands and batchWindowBytes are the size at which a group is worth its
	// own fsyncs and does not wait.
	batchWindowCommands = 512
	batchWindowBytes    = 128 << 10
	// maxWriterWait is the longest wait for writers that are expected to write
	// again.
	maxWriterWait = 2 * time.Millisecond
	// maxInFlightWait is the longest wait for groups in flight. On a slow link or
	// disk it is better to overlap the next group with them.
	maxInFlightWait = 10 * time.Millisecond
)

// batchWindow implements group commit. Clients acknowledged together tend to write
// again together. If the first of them got its own group, the rest would wait for
// its fsyncs and then for their own. So a small group first waits for the groups in
// flight, and then for as many commands as the last group had, but no longer than
// that group took. A single client never waits.
type batchWindow struct {
	mu struct {
		sync.Mutex
		// inFlight is the number of groups in flight.
		inFlight  int
		completed lifecycle.Signal // fires when inFlight decreases
		// expected is how many more commands the next group waits for.
		expected int
		// until is the deadline of both waits.
		until time.Time
	}
}

// arrived records the arrival of commands.
func (w *batchWindow) arrived(commands int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.expected = max(w.mu.expected-commands, 0)
}

// proposed records that a group is in flight.
func (w *batchWindow) proposed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.inFlight++
	w.mu.until = time.Now().Add(maxInFlightWait)
}

// completed records that a group has completed. It is called before the group's
// writers get their results.
func (w *batchWindow) completed(commands int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.inFlight--
	w.mu.expected = commands
	if w.mu.inFlight == 0 {
		w.mu.until = time.Now().Add(min(took, maxWriterWait))
	}
	w.mu.completed.Fire()
}

// wait returns two channels; a group of the given size should ask again when either
// is ready. Both are nil if the group should be proposed now.
func (w *batchWindow) wait(commands, bytes int) (completed <-chan struct{}, timeout <-chan time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	left := time.Until(w.mu.until)
	if commands >= batchWindowCommands || bytes >= batchWindowBytes || left <= 0 || w.mu.inFlight+w.mu.expected == 0 {
		return nil, nil
	}
	return w.mu.completed.Wait(), time.After(left)
}
