package cluster

import (
	"sync"
	"time"
)

const (
	// companyCommands and companyBytes make an entry worth its flushes by itself.
	companyCommands = 512
	companyBytes    = 128 << 10
	// companyPatience is how long an entry waits at most for writers who may not come.
	companyPatience = 2 * time.Millisecond
)

// company decides whether a small entry waits for more commands (group commit). Writers who
// were answered together mostly write again at once. If the first of them got an entry of its
// own, the others would wait for its flushes and then for theirs. So a small entry waits for
// those in flight, and then until as many commands have come as the last one had: no longer
// than that took. A lone writer is all that is expected, and never waits.
type company struct {
	mu struct {
		sync.Mutex
		// flying is how many entries are not answered.
		flying int
		landed signal // when that falls
		// expected is how many more commands are waited for, until a time.
		expected int
		until    time.Time
	}
}

// came notes commands that are to be proposed.
func (c *company) came(commands int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.expected = max(c.mu.expected-commands, 0)
}

// proposed notes an entry.
func (c *company) proposed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.flying++
}

// answered notes the end of an entry, before its writers hear of it.
func (c *company) answered(commands int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.flying--
	c.mu.expected, c.mu.until = commands, time.Now().Add(min(took, companyPatience))
	c.mu.landed.fire()
}

// wait returns after what an entry of this size is to ask again. Both are nil when it is to
// go now.
func (c *company) wait(commands, bytes int) (landed <-chan struct{}, over <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch left := time.Until(c.mu.until); {
	case commands >= companyCommands || bytes >= companyBytes:
	case c.mu.flying > 0:
		landed = c.mu.landed.wait()
	case c.mu.expected > 0 && left > 0:
		over = time.After(left)
	}
	return landed, over
}
