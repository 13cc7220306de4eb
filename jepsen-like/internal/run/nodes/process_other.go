//go:build !linux

package nodes

import (
	"os"
	"syscall"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// attributes returns nil: only Linux can kill a child when its parent exits.
func attributes() *syscall.SysProcAttr { return nil }

// awaitStop returns at once. A process stops shortly after SIGSTOP.
func awaitStop(*os.Process) error { return nil }

// detached returns nil: only the Linux freezer needs it.
func detached() *syscall.SysProcAttr { return nil }

// usageOf is not implemented on this system.
func usageOf(int) history.Usage { return history.Usage{} }
