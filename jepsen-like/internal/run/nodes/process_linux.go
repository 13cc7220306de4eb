package nodes

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"example.com/gstate/jepsen-like/internal/check/history"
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

// usageOf reads a process's usage from /proc. Unreadable values stay 0, because the process may
// have exited.
func usageOf(pid int) history.Usage {
	var usage history.Usage
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		number, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		switch name {
		case "VmRSS":
			usage.Memory = number << 10
		case "Threads":
			usage.Threads = int(number)
		}
	}
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	usage.Files = len(files)
	return usage
}
