package heaplimit

import (
	"math"
	"syscall"
)

// DataLimit returns the process's RLIMIT_DATA in bytes, or the largest uint64 if it has none.
func DataLimit() uint64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_DATA, &limit) != nil {
		return math.MaxUint64
	}
	return limit.Cur
}
