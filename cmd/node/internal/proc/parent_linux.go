package proc

import (
	"os/exec"
	"syscall"
)

// TieToParent makes the kernel kill the child when this process dies, even if the child hangs.
// Pdeathsig refers to the thread that started the child, but Go ends a thread only when a goroutine
// locked to it exits, which never happens here. The child gets its own process group, so that
// Ctrl-C reaches only the demo, which then stops its children gracefully.
func TieToParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
