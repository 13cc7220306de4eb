package clitest

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

// AsProgram is the environment variable that makes the test binary act as the program, so that
// tests can start real processes without a build. "1" runs the program, and "broken" fails
// immediately.
const AsProgram = "NODE_TEST_AS_PROGRAM"

// Main is the TestMain of a package whose tests run the program.
func Main(m *testing.M) {
	switch os.Getenv(AsProgram) {
	case "1":
		app.Main()
	case "broken":
		fmt.Fprintln(os.Stderr, "this program is broken on purpose")
		os.Exit(cli.ExitError)
	}
	clearEnvironment()
	// The parallel tests mostly wait for leases and grace periods, so more of
	// them can run at once than there are CPUs. -parallel overrides this default.
	if err := flag.Set("test.parallel", "20"); err != nil {
		panic(err)
	}
	tier.Main(m)
}

// Process is a child process that runs this program.
type Process struct {
	// Command has been started.
	Command *exec.Cmd
	// Stdout is its standard output, which lines scans.
	Stdout io.Closer
	lines  *bufio.Scanner
	// Stderr is what it has written to standard error so far.
	Stderr *SharedText
	// Input is its stdin.
	Input io.WriteCloser
}

// SharedText is output that a test may read while the process writes it.
type SharedText struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write appends p.
func (s *SharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// String returns the text so far.
func (s *SharedText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// Start starts this program as a child process, which is killed when the test ends.
func Start(t *testing.T, args ...string) *Process {
	t.Helper()
	return StartFor(t, Timeout, args...)
}

// StartFor is like Start, but kills the process after the given duration.
func StartFor(t *testing.T, life time.Duration, args ...string) *Process {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), life)
	t.Cleanup(cancel)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(ctx, program, args...)
	command.Env = append(os.Environ(), AsProgram+"=1")
	return StartCommand(t, command)
}

// StartCommand starts command with its input and outputs connected to the test.
func StartCommand(t *testing.T, command *exec.Cmd) *Process {
	t.Helper()
	RealTime(t)
	p := &Process{Command: command, Stderr: new(SharedText)}
	p.Command.Stderr = p.Stderr
	p.Command.WaitDelay = time.Second // its descendants may keep stderr open
	stdout, err := p.Command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if p.Input, err = p.Command.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	p.Stdout, p.lines = stdout, bufio.NewScanner(stdout)
	if err := p.Command.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

// Await reads lines until one matches pattern, and returns the submatches.
func (p *Process) Await(t *testing.T, pattern string) []string {
	t.Helper()
	for expression := regexp.MustCompile(pattern); p.lines.Scan(); {
		if match := expression.FindStringSubmatch(p.lines.Text()); match != nil {
			return match[1:]
		}
	}
	t.Fatalf("no line matched %q; stderr: %s", pattern, p.Stderr)
	return nil
}

// AwaitLog waits until the process has written text to stderr.
func (p *Process) AwaitLog(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(Timeout); !strings.Contains(p.Stderr.String(), text); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the log lacks %q:\n%s", text, p.Stderr)
		}
	}
}

// Wait waits for the process and returns its exit status.
func (p *Process) Wait() int {
	_ = p.Command.Wait()
	return p.Command.ProcessState.ExitCode()
}

// SingleNode returns the arguments that run a one-node cluster.
func SingleNode(t *testing.T, dir string) []string {
	t.Helper()
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	return []string{"run", "--id", "a", "--data", dir, "--peers", "a=" + addresses[0], "--http", "127.0.0.1:0",
		"--heartbeat", "100ms", "--election", "100ms"}
}

// Initialized runs the init command with the flags of a run command, and returns that run command.
func Initialized(t *testing.T, run []string) []string {
	t.Helper()
	MustRun(t, "", append([]string{"init"}, run[1:]...)...)
	return run
}

// ReadyLine matches the line that such a node prints when it is ready, and captures its URL and revision.
const ReadyLine = `^member a is ready: (http://127\.0\.0\.1:\d+) \(cluster gstate of 1 member, leader a, revision (\d+)\)$`

// OpenStream opens a watch on the root of a node's tree.
func OpenStream(t *testing.T, url string) io.Reader {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/watch?path=", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return response.Body
}
