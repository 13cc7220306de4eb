package server_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

func TestLoneMemberOfThreeNamesThoseItWaitsFor(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	addresses, err := proc.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	defer cancel()
	logs := &awaitedText{text: `waits for peers [\"a\" \"c\"]`, then: cancel}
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
	tier.Long(t)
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

func TestSoleNodeWithAJoinTokenNeedsInit(t *testing.T) {
	tier.Long(t)
	clitest.RealTime(t)
	t.Parallel()
	args := append(clitest.SingleNode(t, t.TempDir()), "--join-token", "secret")
	initArgs := append([]string{"init"}, args[1:]...)
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	defer cancel()
	var out strings.Builder
	logs := &awaitedText{text: "run 'gstate init'", then: cancel}
	code := app.Run(ctx, append([]string{"node"}, args...), strings.NewReader(""), &out, logs)
	if code != cli.ExitOK || out.Len() > 0 || !strings.Contains(logs.written.String(), logs.text) {
		t.Fatalf("exit status %d, output %q, log:\n%s", code, out.String(), logs.written.String())
	}
	clitest.Run(t.Context(), "", append(initArgs, "--no-bootstrap")...).Check(t, cli.ExitUsage, "", "--no-bootstrap")
	clitest.MustRun(t, "", initArgs...)
	started := runOnce(t, args)
	if started.Code != cli.ExitOK {
		t.Fatalf("after init: %+v", started)
	}
	clitest.Run(t.Context(), "", initArgs...).Check(t, cli.ExitError, "", "has the data of a cluster")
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
