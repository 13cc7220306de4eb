package server

import (
	"cmp"
	"os"
	"runtime/debug"
	"sync"

	"example.com/gstate/cluster"
)

// burstBytes is what one large request allocates at once, whatever the budget.
const burstBytes = 16 << 20

// initialMemoryLimit is the limit before limitMemory has lowered it.
var initialMemoryLimit = sync.OnceValue(cluster.ProcessMemoryLimit)

// limitMemory determines the node's memory budget and, unless GOMEMLIMIT is set, makes the garbage
// collector keep the process within it. Without a soft limit, the heap grows to twice its live
// size. A quarter of the budget is left for memory that the Go runtime does not count, and for
// allocations during a collection.
func (c *runConfig) limitMemory() {
	available := max(initialMemoryLimit(), cluster.MinMemoryBudget)
	c.node.MemoryBudget = cmp.Or(c.node.MemoryBudget, available)
	if os.Getenv("GOMEMLIMIT") == "" {
		budget := int64(min(available, c.node.MemoryBudget))
		debug.SetMemoryLimit(max(budget/4*3-burstBytes, budget/2))
	}
}
