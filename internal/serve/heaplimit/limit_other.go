//go:build !linux

package heaplimit

import (
	"math"
)

// DataLimit returns the largest uint64, because RLIMIT_DATA limits the Go heap only on Linux.
func DataLimit() uint64 { return math.MaxUint64 }
