// Package heaplimit derives the limits of the Go heap from the memory that a process may use, and paces its garbage collector.
package heaplimit

import (
	"math"
	"os"
	"runtime/debug"
)

// Soft returns the garbage collector's limit for a process that is to use the given memory, out of the
// memory that is available to it.
func Soft(memory, available uint64) uint64 { return softLimit(memory, DataLimit()/4 < available) }

// Live returns cluster.Config.HeapLimit for a process to which the given memory is available.
func Live(available uint64) uint64 { return Soft(available, available) / 8 * 7 }

// LiveWithin is like Live, given memory that ignores the garbage collector's current limit. That limit is soft
// already, so it does not lose the margin of Soft.
func LiveWithin(available uint64) uint64 {
	return min(Live(available), uint64(debug.SetMemoryLimit(-1))/8*7) // -1 only reads
}

// SoftFor is the inverse of the step from Soft to Live.
func SoftFor(live uint64) uint64 { return min(live, math.MaxInt64/8*7) / 7 * 8 }

// burstBytes is what one large request allocates at once, whatever the budget.
const burstBytes = 16 << 20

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

// Set gives the garbage collector a limit unless it has one, and returns a function that removes it.
// A limit of 0 means none. Without a limit, the heap grows to twice its live size.
func Set(soft uint64) (undo func()) {
	if soft == 0 || os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return func() {}
	}
	debug.SetMemoryLimit(int64(soft))
	return func() { debug.SetMemoryLimit(math.MaxInt64) }
}
