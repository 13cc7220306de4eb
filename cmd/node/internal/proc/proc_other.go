//go:build !linux

package proc

import (
	"math"
	"os/exec"
)

// DataLimit returns the largest uint64, because RLIMIT_DATA limits the Go heap only on Linux.
func DataLimit() uint64 { return math.MaxUint64 }

// ShrinkThreadStacks does nothing, because only Linux counts thread stacks against RLIMIT_DATA.
func ShrinkThreadStacks() {}

// TieToParent does nothing here. The child must detect EOF on its standard input.
func TieToParent(*exec.Cmd) {}
