package server

import (
	"cmp"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/serve/heaplimit"
)

// initialMemoryLimit is the limit before limitMemory has lowered it.
var initialMemoryLimit = sync.OnceValue(cluster.ProcessMemoryLimit)

// limitMemory determines the node's memory budget and, unless GOMEMLIMIT is set, makes the garbage
// collector keep the process within it. Unlike in a service, that budget is for the whole process.
func (c *runConfig) limitMemory() (undo func()) {
	available := max(initialMemoryLimit(), cluster.MinMemoryBudget)
	c.Config.MemoryBudget = cmp.Or(c.Config.MemoryBudget, available)
	c.Config.HeapLimit = heaplimit.Live(available) // it guards against running out of memory, so a smaller budget does not lower it
	return heaplimit.Set(heaplimit.Soft(min(available, c.Config.MemoryBudget), available))
}
