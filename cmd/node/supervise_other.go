//go:build !linux

package main

import "os/exec"

// tieToParent does nothing here. The child must detect EOF on its standard input.
func tieToParent(*exec.Cmd) {}
