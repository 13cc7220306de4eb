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
	// The heap limit guards against running out of memory, so a smaller budget does not lower it.
	c.node.HeapLimit = uint64(softLimit(available)) / 8 * 7
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(softLimit(min(available, c.node.MemoryBudget)))
	}
}

func softLimit(memory uint64) int64 { return max(int64(memory)/4*3-burstBytes, int64(memory)/2) }

// connectionBytes is the budget for each HTTP connection. One takes up to half of that, with a small
// request, which the node's account admits without limit.
const connectionBytes = 128 << 10

// connectionLimit returns the connection limit of an HTTP server.
func (c *runConfig) connectionLimit() int {
	return int(min(max(c.node.MemoryBudget/connectionBytes, minConnections), maxConnections))
}
