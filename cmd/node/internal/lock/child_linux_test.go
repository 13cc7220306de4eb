package lock_test

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

// TestCommandOfAKilledHolderEndsWithIt sends SIGKILL to lock. The next waiter acquires the lock
// when the lease expires.
func TestCommandOfAKilledHolderEndsWithIt(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node, pipe := openLockNode(t), makePipe(t)
	holding := clitest.Start(t, "lock", lockText, "--ttl", "3s", "--addr", node.url, "--",
		"sh", "-c", "exec 3>'"+pipe+"'; echo running >&3; while :; do sleep 0.05; done")
	lives := openPipe(t, pipe)
	awaitLine(t, lives)
	holding.Command.Process.Kill()
	awaitEnd(t, lives)
	holding.Wait()
	runLock(clitest.Context(t), node.url, "--", "echo", "mine").Check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}

// TestCommandUsesTheTerminalOfItsLock sends input and Ctrl-C to a command. In a background process
// group, reading the terminal would suspend it.
func TestCommandUsesTheTerminalOfItsLock(t *testing.T) {
	t.Setenv(clitest.AsProgram, "1")
	node, screen := openLockNode(t), clitest.OpenTerminal(t)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(clitest.Context(t), program, "lock", lockText, "--addr", node.url, "--", "sh", "-c",
		`trap 'n=$((n+1)); echo interrupted' INT; trap 'exit $((n+10))' TERM; echo running; read x; echo "read $x"; while :; do sleep 0.05; done`)
	command.Stdin, command.Stdout, command.Stderr = screen.Program, screen.Program, screen.Program
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	screen.Program.Close() // so that reads end when the command closes its side
	screen.Await(t, "running")
	screen.WriteString("hello\n")
	screen.Await(t, "read hello")
	screen.WriteString("\x03") // Ctrl-C
	screen.Await(t, "interrupted")
	if err := command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = command.Wait()
	if code := command.ProcessState.ExitCode(); code != 11 {
		t.Errorf("%v after one interrupt, want exit status 11", command.ProcessState)
	}
	node.checkFree(t)
}
