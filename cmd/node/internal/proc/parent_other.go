//go:build !linux

package proc

import "os/exec"

// tieToParent does nothing here. The child must detect EOF on its standard input.
func TieToParent(*exec.Cmd) {}
