package cluster

import (
	"sync"
	"time"
)

const (
	// companyCommands and companyBytes make a group worth its flushes by itself.
	companyCommands = 512
	companyBytes    = 128 << 10
	// companyPatience is how long a group waits at most for writers who may not come.
	companyPatience = 2 * time.Millisecond
	// flightPatience is how long a group in flight is waited for. Over a long link or a slow
	// disk, the next one is better on its way beside it.
	flightPatience = 10 * time.Millisecond
)

// company decides whether a small group waits for more commands (group commit). Writers who
// were answered together mostly write again at once. If the first of them got a group of its
// own, the others would wait for its flushes and then for theirs. So a small group waits for
// those in flight, and then until as many commands have come as the last one had: no longer
// than that took. A lone writer is all that is expected, and never waits.
type company struct {
	mu struct {
		sync.Mutex
		// flying is how many groups are not answered.
		flying int
		landed signal // when that falls
		// expected is how many more commands are waited for.
		expected int
		// until is when the wait for either ends.
		until time.Time
	}
}

// came notes commands that are to be proposed.
func (c *company) came(commands int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.expected = max(c.mu.expected-commands, 0)
}

// proposed notes a group.
func (c *company) proposed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.flying++
	c.mu.until = time.Now().Add(flightPatience)
}

// answered notes the end of a group, before its writers hear of it.
func (c *company) answered(commands int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.flying--
	c.mu.expected = commands
	if c.mu.flying == 0 {
		c.mu.until = time.Now().Add(min(took, companyPatience))
	}
	c.mu.landed.fire()
}

// wait returns after what a group of this size is to ask again. Both are nil when it is to
// go now.
func (c *company) wait(commands, bytes int) (landed <-chan struct{}, over <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := time.Until(c.mu.until)
	if commands >= companyCommands || bytes >= companyBytes || left <= 0 || c.mu.flying+c.mu.expected == 0 {
		return nil, nil
	}
	return c.mu.landed.wait(), time.After(left)
}
