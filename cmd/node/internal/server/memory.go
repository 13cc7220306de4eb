package server

import (
	"cmp"
	"math"
	"os"
	"runtime/debug"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/heaplimit"
	"example.com/gstate/internal/shares"
)

// initialMemoryLimit is the limit before limitMemory has lowered it.
var initialMemoryLimit = sync.OnceValue(cluster.ProcessMemoryLimit)

// limitMemory determines the node's memory budget and, unless GOMEMLIMIT is set, makes the garbage
// collector keep the process within it. Without a soft limit, the heap grows to twice its live size.
func (c *runConfig) limitMemory() {
	available := max(initialMemoryLimit(), cluster.MinMemoryBudget)
	c.Config.MemoryBudget = cmp.Or(c.Config.MemoryBudget, available)
	c.Config.HeapLimit = heaplimit.Live(available) // it guards against running out of memory, so a smaller budget does not lower it
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(heaplimit.Soft(min(available, c.Config.MemoryBudget), available)))
	}
}

// connectionLimit returns the most connections to one HTTP port.
func (c *runConfig) connectionLimit() int {
	return shares.Divide(int64(min(c.Config.MemoryBudget, math.MaxInt64))).Connections
}
