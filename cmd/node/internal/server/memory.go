package server

import (
	"cmp"
	"os"
	"runtime/debug"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/proc"
)

// burstBytes is what one large request allocates at once, whatever the budget.
const burstBytes = 16 << 20

// initialMemoryLimit is the limit before limitMemory has lowered it.
var initialMemoryLimit = sync.OnceValue(cluster.ProcessMemoryLimit)

// limitMemory determines the node's memory budget and, unless GOMEMLIMIT is set, makes the garbage
// collector keep the process within it. Without a soft limit, the heap grows to twice its live size.
func (c *runConfig) limitMemory() {
	available := max(initialMemoryLimit(), cluster.MinMemoryBudget)
	c.node.MemoryBudget = cmp.Or(c.node.MemoryBudget, available)
	mapped := proc.DataLimit()/4 < available
	// The heap limit guards against running out of memory, so a smaller budget does not lower it.
	c.node.HeapLimit = softLimit(available, mapped) / 8 * 7
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(softLimit(min(available, c.node.MemoryBudget), mapped)))
	}
}

// softLimit returns the garbage collector's limit for a process with the given memory. A quarter is
// left for memory that the Go runtime does not count, and for allocations during a collection.
//
// mapped reports that the limit is RLIMIT_DATA, which also counts free heap that has been returned to
// the system. Large allocations do not fit in the gaps of that heap, so they need a further eighth.
func softLimit(memory uint64, mapped bool) uint64 {
	eighths := uint64(6)
	if mapped {
		eighths = 5
	}
	return max(memory/8*eighths, memory/2+burstBytes) - burstBytes
}

// connectionBytes is the budget for each HTTP connection. One takes up to half of that, with a small
// request, which the node's account admits without limit.
const connectionBytes = 128 << 10

func (c *runConfig) connectionLimit() int {
	return int(min(max(c.node.MemoryBudget/connectionBytes, minConnections), maxConnections))
}
