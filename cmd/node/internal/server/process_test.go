package server_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/server"
	"example.com/gstate/jepsen-like/tier"
)

func TestGracefulShutdownOnSIGTERM(t *testing.T) {
	dir := t.TempDir()
	node := clitest.Start(t, clitest.SingleNode(t, dir)...)
	url := node.Await(t, clitest.ReadyLine)[0]
	clitest.Run(t.Context(), "", "insert", "users.anna", `{"age":41}`, "--addr", url).Check(t, cli.ExitOK, "revision 1\n", "")

	stream := clitest.OpenStream(t, url)
	begin := time.Now()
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
	if took := time.Since(begin); took > server.ShutdownTimeout/2 {
		t.Errorf("the stop took %v: something was not ended but broken off", took)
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

func TestLoneMemberOfThreeNamesThoseItWaitsFor(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	addresses, err := proc.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	defer cancel()
	logs := &awaitedText{text: "no leader yet: waiting for a quorum of a, b, c\n", then: cancel}
	code := app.Run(ctx, []string{"node", "run", "--id", "b", "--data", t.TempDir(), "--http", "127.0.0.1:0",
		"--peers", "a=" + addresses[0] + ",b=" + addresses[1] + ",c=" + addresses[2]}, strings.NewReader(""), io.Discard, logs)
	if text := logs.written.String(); code != cli.ExitOK || !strings.Contains(text, logs.text) || strings.Count(text, "\n") > 15 {
		t.Errorf("exit status %d, log:\n%s", code, text)
	}
}

// awaitedText is a writer that calls then once it has received text. It is not safe for concurrent
// use.
type awaitedText struct {
	text    string
	then    func()
	written strings.Builder
}

func (a *awaitedText) Write(p []byte) (int, error) {
	n, err := a.written.Write(p)
	if strings.Contains(a.written.String(), a.text) {
		a.then()
	}
	return n, err
}

func TestMemberEndsWithItsInputWhenAskedTo(t *testing.T) {
	node := clitest.Start(t, append(clitest.SingleNode(t, t.TempDir()), "--until-input-ends")...)
	node.Await(t, clitest.ReadyLine)
	node.Input.Close()
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.Stderr)
	}
}

func TestMemberThatCannotStartGivesAHint(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	taken := listener.Addr().String()
	dir := t.TempDir()
	node := clitest.Start(t, clitest.SingleNode(t, dir)...)
	node.Await(t, clitest.ReadyLine)
	foreign := filepath.Join(t.TempDir(), "a")
	if code := runOnce(t, append(clitest.SingleNode(t, foreign), "--cluster", "shop")); code.Code != cli.ExitOK {
		t.Fatalf("exit status %d, stderr: %s", code.Code, code.Stderr)
	}
	file := clitest.File(t, "settings.json", "{}")
	tests := []struct {
		name, stderr string
		args         []string
	}{
		{"the directory is in use", "in use: " + dir + "; stop the node that uses it", clitest.SingleNode(t, dir)},
		{"the directory is another cluster's", "use the --id and --cluster that created the data directory", clitest.SingleNode(t, foreign)},
		{"the directory is a file", file, clitest.SingleNode(t, file)},
		{"the address is in use", "; choose another --listen", append(clitest.SingleNode(t, t.TempDir()), "--listen", taken)},
		{"the HTTP address is in use", "; choose another --http", append(clitest.SingleNode(t, t.TempDir()), "--http", taken)},
		{"the HTTP address is none", "no-port", append(clitest.SingleNode(t, t.TempDir()), "--http", "no-port")},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clitest.Run(t.Context(), "", append(test.args, "--log-level", "off")...).Check(t, cli.ExitError, "", test.stderr)
		})
	}
}

func TestLongerPeerListGetsCompleteAdviceOnce(t *testing.T) {
	clitest.SkipIfShort(t)
	t.Parallel()
	args := clitest.SingleNode(t, t.TempDir())
	if r := runOnce(t, args); r.Code != cli.ExitOK {
		t.Fatalf("exit status %d, stderr: %s", r.Code, r.Stderr)
	}
	others, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	args[slices.Index(args, "--peers")+1] += ",b=" + others[0] + ",c=" + others[1]
	refused := clitest.Start(t, args...)
	if code := refused.Wait(); code != cli.ExitError {
		t.Errorf("exit status %d", code)
	}
	for part, want := range map[string]int{"--join": 1, "--advertise": 1, "GSTATE_JOIN_TOKEN": 1, "Config.": 0, "empty data": 0} {
		if got := refused.Stderr.String(); strings.Count(got, part) != want {
			t.Errorf("want %q %d times in: %s", part, want, got)
		}
	}
}

// runOnce runs a node in this process until it is ready, and stops it.
func runOnce(t *testing.T, args []string) clitest.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	defer cancel()
	reader, writer := io.Pipe()
	go func() {
		bufio.NewReader(reader).ReadString('\n')
		cancel()
		io.Copy(io.Discard, reader)
	}()
	var stderr strings.Builder
	code := app.Run(ctx, slices.Concat([]string{"node"}, args, []string{"--log-level", "off"}), strings.NewReader(""), writer, &stderr)
	writer.Close()
	return clitest.Result{Code: code, Stderr: stderr.String()}
}
