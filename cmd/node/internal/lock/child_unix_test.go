//go:build unix

package lock_test

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/lock"
	"example.com/gstate/internal/testkit/tier"
)

// makePipe creates a FIFO. Its reader gets EOF only when the command and all its descendants have
// closed it.
func makePipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// openPipe opens the FIFO for reading, once the command has opened it.
func openPipe(t *testing.T, path string) *bufio.Reader {
	t.Helper()
	// Opening a FIFO blocks until it has a writer. If the command never starts, this
	// timer plays the writer, so that the test fails instead of hanging.
	unblock := time.AfterFunc(clitest.Timeout, func() {
		if writer, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
			writer.Close()
		}
	})
	defer unblock.Stop()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	// On macOS, a FIFO has no deadlines.
	if err := file.SetReadDeadline(time.Now().Add(clitest.Timeout)); err != nil && !errors.Is(err, os.ErrNoDeadline) {
		t.Fatal(err)
	}
	return bufio.NewReader(file)
}

// awaitLine waits until the command has written a line, and returns it.
func awaitLine(t *testing.T, lives *bufio.Reader) string {
	t.Helper()
	line, err := lives.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

// awaitDeletion waits until every writer has closed the FIFO.
func awaitEnd(t *testing.T, lives *bufio.Reader) {
	t.Helper()
	if text, err := lives.ReadString('\n'); !errors.Is(err, io.EOF) {
		t.Fatalf("the command still lives, and has written %q: %v", text, err)
	}
}

// TestCommandIsGoneBeforeAnotherCanHaveTheLock partitions a holder whose command ignores SIGTERM.
// The command and its child hold a pipe open. At EOF, the queue entry must still exist.
func TestCommandIsGoneBeforeAnotherCanHaveTheLock(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node, pipe := openLockNode(t), makePipe(t)
	var cut atomic.Bool
	server := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if cut.Load() {
			clitest.Hang(r)
			return
		}
		node.handler.ServeHTTP(w, r)
	})
	holding := clitest.Start(t, "lock", lockText, "--ttl", "3s", "--addr", server.URL, "--",
		"sh", "-c", `trap '' TERM; exec 3>'`+pipe+`'; sleep 1000 & echo running >&3; while :; do sleep 0.05; done`)
	lives := openPipe(t, pipe)
	awaitLine(t, lives)
	cut.Store(true)
	awaitEnd(t, lives)
	if node.queueLength() != 1 {
		t.Error("the command has outlived the lock")
	}
	if code := holding.Wait(); code != lock.ExitLockLost || !strings.Contains(holding.Stderr.String(),
		"lock locks.report was lost while COMMAND ran: its lease was not refreshed within 2.4s") {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.awaitQueueLength(t, 0)
}

// signalled runs script under lock, and waits until the script reports that it is running.
func signalled(t *testing.T, url, script string) (*clitest.Process, *bufio.Reader) {
	t.Helper()
	pipe := makePipe(t)
	holding := clitest.Start(t, "lock", lockText, "--addr", url, "--", "sh", "-c", "exec 3>'"+pipe+"' 2>/dev/null; "+script)
	lives := openPipe(t, pipe)
	if line := awaitLine(t, lives); line != "running" {
		t.Fatalf("the command has written %q", line)
	}
	return holding, lives
}

// Most scripts poll instead of reading: a shell that gets a signal just before a read defers the
// trap until the read returns.
func TestSignalsReachTheCommand(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, test := range []struct {
		name   string
		script string
		signal syscall.Signal
		code   int
		said   string
	}{
		{"SIGINT, which it handles", `trap 'echo INT >&3; exit 7' INT; echo running >&3; while :; do sleep 0.05; done`, syscall.SIGINT, 7, "INT"},
		{"SIGTERM, which it handles", `trap 'echo TERM >&3; exit 0' TERM; echo running >&3; while :; do sleep 0.05; done`, syscall.SIGTERM, 0, "TERM"},
		{"SIGUSR1, which does not ask for an end", `trap 'echo USR1 >&3; got=1' USR1; echo running >&3; until [ "$got" ]; do sleep 0.05; done; exit 8`, syscall.SIGUSR1, 8, "USR1"},
		{"SIGTERM, which it does not handle", `echo running >&3; read x`, syscall.SIGTERM, 128 + 15, ""},
		{"SIGTERM, which what it has started handles", `sh -c 'trap "sleep 0.2; echo TERM >&3; exit 4" TERM; echo running >&3; while :; do sleep 0.05; done'; exit $?`,
			syscall.SIGTERM, 128 + 15, "TERM"},
		{"SIGTERM, for which it waits", `trap 'echo TERM >&3' TERM; (echo running >&3; exec sleep 1000) & wait; wait; exit 5`, syscall.SIGTERM, 5, "TERM"},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := openLockNode(t)
			holding, lives := signalled(t, node.url, test.script)
			if err := holding.Command.Process.Signal(test.signal); err != nil {
				t.Fatal(err)
			}
			if test.said != "" {
				if line := awaitLine(t, lives); line != test.said {
					t.Errorf("the command has written %q, want %q", line, test.said)
				}
				holding.Input.Close()
			}
			if code := holding.Wait(); code != test.code || holding.Stderr.String() != "" {
				t.Errorf("status %d, want %d; stderr %s", code, test.code, holding.Stderr)
			}
			node.checkFree(t)
		})
	}
}

func TestSignalsReachTheCommandAgain(t *testing.T) {
	node := openLockNode(t)
	holding, lives := signalled(t, node.url, `trap 'echo INT >&3' INT; trap 'exit 6' TERM; echo running >&3; while :; do sleep 0.05; done`)
	for range 2 {
		if err := holding.Command.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if line := awaitLine(t, lives); line != "INT" {
			t.Errorf("the command has written %q", line)
		}
	}
	if node.queueLength() != 1 {
		t.Error("the lock was given back while the command runs")
	}
	holding.Command.Process.Signal(syscall.SIGTERM)
	if code := holding.Wait(); code != 6 {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
}

// TestSignalDuringLockRelease sends a second signal while the lock is being released.
func TestSignalDuringLockRelease(t *testing.T) {
	node := openLockNode(t)
	removing, again := make(chan struct{}, 1), make(chan struct{})
	server := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if isRemoval(r) {
			removing <- struct{}{}
			<-again
		}
		node.handler.ServeHTTP(w, r)
	})
	holding, lives := signalled(t, server.URL, `trap 'echo TERM >&3; read x; exit 3' TERM; echo running >&3; while :; do sleep 0.05; done`)
	terminate := func() {
		if err := holding.Command.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
	}
	terminate()
	awaitLine(t, lives)
	holding.Input.Close()
	arrives(t, removing)
	terminate()
	close(again)
	if code := holding.Wait(); code != 3 || holding.Stderr.String() != "" {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.checkFree(t)
}

// The command starts a process that would outlive it.
func TestWhatTheCommandLeavesBehindEndsWithIt(t *testing.T) {
	t.Parallel()
	node := openLockNode(t)
	holding, lives := signalled(t, node.url, `(trap 'echo TERM >&3; exit' TERM; echo running >&3; sleep 1000 & wait) & read x; exit 0`)
	holding.Input.Close()
	if line := awaitLine(t, lives); line != "TERM" {
		t.Errorf("what was left behind has written %q", line)
	}
	awaitEnd(t, lives)
	if code := holding.Wait(); code != cli.ExitOK {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.checkFree(t)
}

// The command leaves behind a process that ignores SIGTERM.
func TestWhatTheCommandLeavesBehindIsKilledInTheEnd(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	holding, lives := signalled(t, node.url, `(trap '' TERM; echo running >&3; exec sleep 1000) & read x; exit 3`)
	holding.Input.Close()
	awaitEnd(t, lives)
	if code := holding.Wait(); code != 3 {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.checkFree(t)
}

// TestPausedHolderEndsItsCommand suspends a holder until another process has acquired the lock.
func TestPausedHolderEndsItsCommand(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node, pipe := openLockNode(t), makePipe(t)
	holding := clitest.Start(t, "lock", lockText, "--ttl", "3s", "--addr", node.url, "--",
		"sh", "-c", "exec 3>'"+pipe+"'; echo running >&3; while :; do sleep 0.05; done")
	lives := openPipe(t, pipe)
	awaitLine(t, lives)
	holding.Command.Process.Signal(syscall.SIGSTOP)
	runLock(clitest.Context(t), node.url, "--", "echo", "mine").Check(t, cli.ExitOK, "mine\n", "")
	holding.Command.Process.Signal(syscall.SIGCONT)
	awaitEnd(t, lives)
	if code := holding.Wait(); code != lock.ExitLockLost || !strings.Contains(holding.Stderr.String(), "was lost while COMMAND ran") {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.checkFree(t)
}
