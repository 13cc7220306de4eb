package lock_test

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/lock"
)

// workersScript starts a worker in the command's group and an orphaned one in its
// own session. Both ignore SIGTERM and hold the pipe $1 open. The second reports the
// supervisor's PID. The sleeps are finite so that a failed test leaves nothing.
const workersScript = `exec 3>"$1"
(trap '' TERM; exec sleep 100) &
(setsid sh -c 'trap "" TERM; echo $0 >&3; exec sleep 100' $PPID &)
read x`

// lockedTree is a lock command that runs workersScript.
type lockedTree struct {
	node       *lockNode
	lock       *os.Process
	supervisor int
}

func TestWholeProcessTreeStops(t *testing.T) {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip("setsid is not installed")
	}
	t.Parallel()
	lose := func(l lockedTree) error {
		_, err := l.node.Apply(t.Context(), cluster.Remove(l.node.last()))
		return err
	}
	kill := func(l lockedTree) error { return l.lock.Kill() }
	killGroup := func(l lockedTree) error { return syscall.Kill(-l.lock.Pid, syscall.SIGKILL) }
	for _, test := range []struct {
		name, ttl string
		terminal  bool
		fault     func(lockedTree) error
		code      int // -1 for a killed process
	}{
		{"lock is lost on a terminal", "4s", true, lose, lock.ExitLockLost},
		{"lock is killed", "1m", false, kill, -1},
		{"its group is killed on a terminal", "1m", true, killGroup, -1},
		{"lock is paused", "4s", false, func(l lockedTree) error { return l.lock.Signal(syscall.SIGSTOP) }, lock.ExitLockLost},
		{"the supervisor is killed", "1m", false, func(l lockedTree) error { return syscall.Kill(l.supervisor, syscall.SIGKILL) }, cli.ExitError},
		{"the command exits", "1m", false, func(l lockedTree) error { return l.lock.Signal(syscall.SIGTERM) }, lock.ExitSignal + 15},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			node, pipe := openLockNode(t), makePipe(t)
			command := exec.CommandContext(clitest.Context(t), "/proc/self/exe", "lock", lockText, "--ttl", test.ttl, "--addr", node.url, "--", "sh", "-c", workersScript, "sh", pipe)
			command.Env = append(os.Environ(), clitest.AsProgram+"=1")
			command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: test.terminal}
			if test.terminal {
				command.Stdin = clitest.OpenTerminal(t).Program
			} else if _, err := command.StdinPipe(); err != nil {
				t.Fatal(err)
			}
			if err := command.Start(); err != nil {
				t.Fatal(err)
			}
			lives := openPipe(t, pipe)
			supervisor, err := strconv.Atoi(awaitLine(t, lives))
			if err == nil {
				err = test.fault(lockedTree{node, command.Process, supervisor})
			}
			if err != nil {
				t.Fatal(err)
			}
			awaitEnd(t, lives)
			_ = command.Process.Signal(syscall.SIGCONT)
			if _ = command.Wait(); command.ProcessState.ExitCode() != test.code {
				t.Errorf("%v, want exit status %d", command.ProcessState, test.code)
			}
		})
	}
}

func TestCommandInheritsDescriptorsAndArguments(t *testing.T) {
	node := openLockNode(t)
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	const argument = "not UTF-8: \xff"
	command := exec.CommandContext(clitest.Context(t), "/proc/self/exe", "lock", lockText, "--addr", node.url, "--", "sh", "-c", `printf %s "$0" >&3`, argument)
	command.Env, command.ExtraFiles = append(os.Environ(), clitest.AsProgram+"=1"), []*os.File{file}
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	if got, err := io.ReadAll(io.NewSectionReader(file, 0, 100)); err != nil || string(got) != argument {
		t.Errorf("descriptor 3 got %q, error %v", got, err)
	}
}
