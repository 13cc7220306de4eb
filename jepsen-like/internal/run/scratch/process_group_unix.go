//go:build unix

package scratch

import "syscall"

// apart gives a process its own group, so that signals to the program's group do not reach it.
func apart() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
