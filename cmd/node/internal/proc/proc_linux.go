package proc

import (
	"math"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"example.com/gstate/internal/serve/heaplimit"
)

// threadStackBytes is enough for the C library's resolver, the only C code that runs here.
const threadStackBytes = 1 << 20

// ShrinkThreadStacks restarts the program in the same process with a smaller stack limit, if it has
// an RLIMIT_DATA and is linked with cgo. Otherwise, or if that fails, it returns.
//
// With cgo, each thread takes the whole stack limit, usually 8 MiB, from RLIMIT_DATA, and the runtime
// aborts if it cannot start one. A slow disk can raise their number at any time. The C library reads
// the limit only when a program starts.
func ShrinkThreadStacks() {
	var stack syscall.Rlimit
	if heaplimit.DataLimit() >= math.MaxInt64 || runtime.NumCgoCall() == 0 || syscall.Getrlimit(syscall.RLIMIT_STACK, &stack) != nil || stack.Cur <= threadStackBytes {
		return
	}
	program, err := os.Executable()
	if err == nil && syscall.Setrlimit(syscall.RLIMIT_STACK, &syscall.Rlimit{Cur: threadStackBytes, Max: stack.Max}) == nil {
		_ = syscall.Exec(program, os.Args, os.Environ()) // the program works without the restart too
	}
}

// TieToParent makes the kernel kill the child when this process dies, even if the child hangs.
// Pdeathsig refers to the thread that started the child, but Go ends a thread only when a goroutine
// locked to it exits, which never happens here. The child gets its own process group, so that
// Ctrl-C reaches only the demo, which then stops its children gracefully.
func TieToParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
