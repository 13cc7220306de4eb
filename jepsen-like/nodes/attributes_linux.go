package nodes

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// attributes gives a node its own process group, so that a terminal's interrupt does not reach it,
// and makes the kernel kill it when the launcher's thread exits.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// awaitStop waits until all threads of a process have stopped after SIGSTOP, or the process has
// exited. It does not reap the process.
func awaitStop(p *os.Process) error {
	for {
		err := unix.Waitid(unix.P_PID, p.Pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return os.ErrProcessDone
		case !errors.Is(err, unix.EINTR):
			return os.NewSyscallError("waitid", err)
		}
	}
}

// detached lets a child outlive the process group of the harness.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
