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
		completed lifecycle.Signal // fires when flying decreases
		// expected is how many more commands the next group waits for.
		expected int
		// until is the deadline of both waits.
		until time.Time
	}
}

// arrived records the arrival of commands.
func (c *batchWindow) arrived(commands int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.expected = max(c.mu.expected-commands, 0)
}

// proposed records that a group is in flight.
func (c *batchWindow) proposed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.inFlight++
	c.mu.until = time.Now().Add(maxInFlightWait)
}

// completed records that a group has completed. It is called before the group's
// writers get their results.
func (c *batchWindow) completed(commands int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.inFlight--
	c.mu.expected = commands
	if c.mu.inFlight == 0 {
		c.mu.until = time.Now().Add(min(took, maxWriterWait))
	}
	c.mu.completed.Fire()
}

// wait returns two channels; a group of the given size should ask again when either
// is ready. Both are nil if the group should be proposed now.
func (c *batchWindow) wait(commands, bytes int) (landed <-chan struct{}, over <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := time.Until(c.mu.until)
	if commands >= batchWindowCommands || bytes >= batchWindowBytes || left <= 0 || c.mu.inFlight+c.mu.expected == 0 {
		return nil, nil
	}
	return c.mu.completed.Wait(), time.After(left)
}
