package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/server"
)

// running is a child process that runs this program.
type running struct {
	command *exec.Cmd
	// stdout is its standard output, which lines scans.
	stdout io.Closer
	lines  *bufio.Scanner
	stderr *sharedText
	// input is its stdin.
	input io.Closer
}

// sharedText is output that a test may read while the process writes it.
type sharedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *sharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *sharedText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// startProgram starts this program as a child process, which is killed when the test ends.
func startProgram(t *testing.T, args ...string) *running {
	t.Helper()
	return startProgramFor(t, clitest.Timeout, args...)
}

// startProgramFor is like startProgram, but kills the process after the given duration.
func startProgramFor(t *testing.T, life time.Duration, args ...string) *running {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), life)
	t.Cleanup(cancel)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	r := &running{command: exec.CommandContext(ctx, program, args...), stderr: new(sharedText)}
	r.command.Env = append(os.Environ(), asProgram+"=1")
	r.command.Stderr = r.stderr
	r.command.WaitDelay = time.Second // its descendants may keep stderr open
	stdout, err := r.command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if r.input, err = r.command.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	r.stdout, r.lines = stdout, bufio.NewScanner(stdout)
	if err := r.command.Start(); err != nil {
		t.Fatal(err)
	}
	return r
}

// await reads lines until one matches pattern, and returns the submatches.
func (r *running) await(t *testing.T, pattern string) []string {
	t.Helper()
	for expression := regexp.MustCompile(pattern); r.lines.Scan(); {
		if match := expression.FindStringSubmatch(r.lines.Text()); match != nil {
			return match[1:]
		}
	}
	t.Fatalf("no line matched %q; stderr: %s", pattern, r.stderr)
	return nil
}

// awaitLog waits until the process has written text to stderr.
func (r *running) awaitLog(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(clitest.Timeout); !strings.Contains(r.stderr.String(), text); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the log lacks %q:\n%s", text, r.stderr)
		}
	}
}

// wait waits for the process and returns its exit status.
func (r *running) wait() int {
	_ = r.command.Wait()
	return r.command.ProcessState.ExitCode()
}

// single returns the arguments that run a one-node cluster.
func single(t *testing.T, dir string) []string {
	t.Helper()
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	return []string{"run", "--id", "a", "--data", dir, "--peers", "a=" + addresses[0], "--http", "127.0.0.1:0",
		"--heartbeat", "100ms", "--election", "100ms"}
}

const readyLine = `^member a is ready: (http://127\.0\.0\.1:\d+) \(cluster gstate of 1 member, leader a, revision (\d+)\)$`

func TestGracefulShutdownOnSIGTERM(t *testing.T) {
	dir := t.TempDir()
	node := startProgram(t, single(t, dir)...)
	url := node.await(t, readyLine)[0]
	clitest.Run(t.Context(), "", "insert", "users.anna", `{"age":41}`, "--addr", url).Check(t, cli.ExitOK, "revision 1\n", "")

	stream := openStream(t, url)
	begin := time.Now()
	if err := node.command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	events, err := io.ReadAll(stream)
	if err != nil || !strings.Contains(string(events), `"age":41`) {
		t.Errorf("the open stream ended with %v after %q", err, events)
	}
	if code := node.wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.stderr)
	}
	if took := time.Since(begin); took > server.ShutdownTimeout/2 {
		t.Errorf("the stop took %v: something was not ended but broken off", took)
	}

	again := startProgram(t, single(t, dir)...)
	if revision := again.await(t, readyLine)[1]; revision != "1" {
		t.Errorf("revision %s after the restart, want 1", revision)
	}
	again.input.Close()
	again.command.Process.Signal(os.Interrupt)
	if code := again.wait(); code != cli.ExitOK {
		t.Errorf("exit status %d after an interrupt, stderr: %s", code, again.stderr)
	}
}

func TestGracefulShutdownOnSIGHUP(t *testing.T) {
	// Under nohup the child would inherit an ignored SIGHUP. Catching it here restores the default
	// action in the child.
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.SIGHUP)
	defer signal.Stop(heard)
	node := startProgram(t, single(t, t.TempDir())...)
	node.await(t, readyLine)
	if err := node.command.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	if code := node.wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.stderr)
	}
}

func TestLoneMemberOfThreeNamesThoseItWaitsFor(t *testing.T) {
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
	node := startProgram(t, append(single(t, t.TempDir()), "--until-input-ends")...)
	node.await(t, readyLine)
	node.input.Close()
	if code := node.wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, node.stderr)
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
	node := startProgram(t, single(t, dir)...)
	node.await(t, readyLine)
	foreign := filepath.Join(t.TempDir(), "a")
	if code := runOnce(t, append(single(t, foreign), "--cluster", "shop")); code.Code != cli.ExitOK {
		t.Fatalf("exit status %d, stderr: %s", code.Code, code.Stderr)
	}
	file := clitest.File(t, "settings.json", "{}")
	tests := []struct {
		name, stderr string
		args         []string
	}{
		{"the directory is in use", "in use: " + dir + "; stop the node that uses it", single(t, dir)},
		{"the directory is another cluster's", "use the --id and --cluster that created the data directory", single(t, foreign)},
		{"the directory is a file", file, single(t, file)},
		{"the address is in use", "; choose another --listen", append(single(t, t.TempDir()), "--listen", taken)},
		{"the HTTP address is in use", "; choose another --http", append(single(t, t.TempDir()), "--http", taken)},
		{"the HTTP address is none", "no-port", append(single(t, t.TempDir()), "--http", "no-port")},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clitest.Run(t.Context(), "", append(test.args, "--log-level", "off")...).Check(t, cli.ExitError, "", test.stderr)
		})
	}
}

func TestLongerPeerListGetsCompleteAdviceOnce(t *testing.T) {
	t.Parallel()
	args := single(t, t.TempDir())
	if r := runOnce(t, args); r.Code != cli.ExitOK {
		t.Fatalf("exit status %d, stderr: %s", r.Code, r.Stderr)
	}
	others, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	args[slices.Index(args, "--peers")+1] += ",b=" + others[0] + ",c=" + others[1]
	refused := startProgram(t, args...)
	if code := refused.wait(); code != cli.ExitError {
		t.Errorf("exit status %d", code)
	}
	for part, want := range map[string]int{"--join": 1, "--advertise": 1, "GSTATE_JOIN_TOKEN": 1, "Config.": 0, "empty data": 0} {
		if got := refused.stderr.String(); strings.Count(got, part) != want {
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
