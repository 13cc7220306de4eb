//go:build !linux

package proc

import (
	"os/exec"
)

// ShrinkThreadStacks does nothing, because only Linux counts thread stacks against RLIMIT_DATA.
func ShrinkThreadStacks() {}

// TieToParent does nothing here. The child must detect EOF on its standard input.
func TieToParent(*exec.Cmd) {}
