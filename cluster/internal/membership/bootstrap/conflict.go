package bootstrap

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/internal/errtext"
)

// conflicts holds the other clusters and processes that a member has met and has not stopped for.
type conflicts struct {
	mu sync.Mutex
	// expiry is keyed by the description of the conflict.
	expiry map[string]time.Time
}

// maxConflicts bounds the memory and the log lines that other nodes can cause.
const maxConflicts = 8

func (c *conflicts) expireLocked() {
	maps.DeleteFunc(c.expiry, func(_ string, expiry time.Time) bool { return time.Now().After(expiry) })
}

// reportConflict logs a conflict if it is new, and keeps it in Conflict for several rounds of the slowest search.
func (s *Starter) reportConflict(description string) {
	c := &s.conflicts
	c.mu.Lock()
	c.expireLocked()
	_, known := c.expiry[description]
	added := !known && len(c.expiry) < maxConflicts
	if known || added {
		c.expiry[description] = time.Now().Add(3 * (maxSearchInterval + s.ElectionTimeout))
	}
	c.mu.Unlock()
	if added {
		s.Log.Error(description, "identity", s.BootID.Claim(), "hint", errtext.TwoClusters)
	}
}

// Conflict describes the other clusters, and the other processes of this member, that were seen
// recently. It returns "" if there are none.
func (s *Starter) Conflict() string {
	c := &s.conflicts
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireLocked()
	return strings.Join(slices.Sorted(maps.Keys(c.expiry)), "; ")
}
