package table

import (
	"os"
	"syscall"
)

// attributes makes the kernel kill an instance when the harness dies. A stopped one would not see its input end.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

func setStopped(process *os.Process, stopped bool) error {
	if stopped {
		return process.Signal(syscall.SIGSTOP)
	}
	return process.Signal(syscall.SIGCONT)
}
