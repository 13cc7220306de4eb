//go:build unix

package server_test

import (
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestGracefulShutdownOnSIGTERM(t *testing.T) {
	dir := t.TempDir()
	node := clitest.Start(t, clitest.SingleNode(t, dir)...)
	url := node.Await(t, clitest.ReadyLine)[0]
	clitest.Run(t.Context(), "", "insert", "users.anna", `{"age":41}`, "--addr", url).Check(t, cli.ExitOK, "revision 1\n", "")

	stream := clitest.OpenStream(t, url)
	if err := node.Command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	events, err := io.ReadAll(stream)
	if err != nil || !strings.Contains(string(events), `"age":41`) {
		t.Errorf("the open stream ended with %v after %q", err, events)
	}
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.Stderr)
	}
	if log := node.Stderr.String(); strings.Contains(log, "canceling the requests") {
		t.Errorf("the shutdown waited for the stream instead of ending it: %s", log)
	}

	again := clitest.Start(t, clitest.SingleNode(t, dir)...)
	if revision := again.Await(t, clitest.ReadyLine)[1]; revision != "1" {
		t.Errorf("revision %s after the restart, want 1", revision)
	}
	again.Input.Close()
	again.Command.Process.Signal(os.Interrupt)
	if code := again.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d after an interrupt, stderr: %s", code, again.Stderr)
	}
}

func TestGracefulShutdownOnSIGHUP(t *testing.T) {
	// Under nohup the child would inherit an ignored SIGHUP. Catching it here restores the default
	// action in the child.
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.SIGHUP)
	defer signal.Stop(heard)
	node := clitest.Start(t, clitest.SingleNode(t, t.TempDir())...)
	node.Await(t, clitest.ReadyLine)
	if err := node.Command.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.Stderr)
	}
}
