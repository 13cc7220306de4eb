//go:build !unix

package scratch

import "syscall"

// apart returns nil on this system.
func apart() *syscall.SysProcAttr { return nil }
