package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// TestCommandOfAKilledHolderEndsWithIt sends SIGKILL to lock. The next waiter acquires the lock
// when the lease expires.
func TestCommandOfAKilledHolderEndsWithIt(t *testing.T) {
	t.Parallel()
	node, pipe := openLockNode(t), makePipe(t)
	holding := startProgram(t, "lock", lockText, "--ttl", "3s", "--addr", node.url, "--",
		"sh", "-c", "exec 3>'"+pipe+"'; echo running >&3; while :; do sleep 0.05; done")
	lives := openPipe(t, pipe)
	awaitLine(t, lives)
	holding.command.Process.Kill()
	awaitEnd(t, lives)
	holding.wait()
	runLock(clitest.Context(t), node.url, "--", "echo", "mine").Check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}

// terminal is the master side of a pseudo-terminal.
type terminal struct {
	*os.File
	// screen reads the program's output.
	screen *bufio.Reader
	// program is the program's side.
	program *os.File
}

func openTerminal(t *testing.T) *terminal {
	t.Helper()
	typed, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { typed.Close() })
	if err := unix.IoctlSetPointerInt(int(typed.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(typed.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { program.Close() })
	return &terminal{File: typed, screen: bufio.NewReader(typed), program: program}
}

// await reads lines until one contains text.
func (s *terminal) await(t *testing.T, text string) {
	t.Helper()
	for {
		line, err := s.screen.ReadString('\n')
		if strings.Contains(line, text) {
			return
		}
		if err != nil {
			t.Fatalf("the terminal does not show %q: %v", text, err)
		}
	}
}

// TestCommandUsesTheTerminalOfItsLock sends input and Ctrl-C to a command. In a background process
// group, reading the terminal would suspend it.
func TestCommandUsesTheTerminalOfItsLock(t *testing.T) {
	t.Setenv(asProgram, "1")
	node, screen := openLockNode(t), openTerminal(t)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(clitest.Context(t), program, "lock", lockText, "--addr", node.url, "--", "sh", "-c",
		`trap 'n=$((n+1)); echo interrupted' INT; trap 'exit $((n+10))' TERM; echo running; read x; echo "read $x"; while :; do sleep 0.05; done`)
	command.Stdin, command.Stdout, command.Stderr = screen.program, screen.program, screen.program
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	screen.program.Close() // so that reads end when the command closes its side
	screen.await(t, "running")
	screen.WriteString("hello\n")
	screen.await(t, "read hello")
	screen.WriteString("\x03") // Ctrl-C
	screen.await(t, "interrupted")
	if err := command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = command.Wait()
	if code := command.ProcessState.ExitCode(); code != 11 {
		t.Errorf("%v after one interrupt, want exit status 11", command.ProcessState)
	}
	node.checkFree(t)
}
