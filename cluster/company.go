package cluster

import (
	"sync"
	"time"
)

const (
	// companyCommands and companyBytes are the size at which a group is worth its
	// own fsyncs and does not wait.
	companyCommands = 512
	companyBytes    = 128 << 10
	// companyPatience is the longest wait for writers that are expected to write
	// again.
	companyPatience = 2 * time.Millisecond
	// flightPatience is the longest wait for groups in flight. On a slow link or
	// disk it is better to overlap the next group with them.
	flightPatience = 10 * time.Millisecond
)

// company implements group commit. Clients acknowledged together tend to write
// again together. If the first of them got its own group, the rest would wait for
// its fsyncs and then for their own. So a small group first waits for the groups in
// flight, and then for as many commands as the last group had, but no longer than
// that group took. A single client never waits.
type company struct {
	mu struct {
		sync.Mutex
		// flying is the number of groups in flight.
		flying int
		landed signal // fires when flying decreases
		// expected is how many more commands the next group waits for.
		expected int
		// until is the deadline of both waits.
		until time.Time
	}
}

// came records the arrival of commands.
func (c *company) came(commands int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.expected = max(c.mu.expected-commands, 0)
}

// proposed records that a group is in flight.
func (c *company) proposed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.flying++
	c.mu.until = time.Now().Add(flightPatience)
}

// answered records that a group has completed. It is called before the group's
// writers get their results.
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

// wait returns two channels; a group of the given size should ask again when either
// is ready. Both are nil if the group should be proposed now.
func (c *company) wait(commands, bytes int) (landed <-chan struct{}, over <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := time.Until(c.mu.until)
	if commands >= companyCommands || bytes >= companyBytes || left <= 0 || c.mu.flying+c.mu.expected == 0 {
		return nil, nil
	}
	return c.mu.landed.wait(), time.After(left)
}
