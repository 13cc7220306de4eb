// Package clitest runs the program in the test process or in a child process, against fake or real nodes.
// With SKIP_REAL_TIME set, a test that starts a node is skipped, because the node runs in real time.
package clitest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
)

// Result is the exit status and output of one run of the program.
type Result struct {
	// Code is the exit status.
	Code int
	// Stdout and Stderr are the whole output.
	Stdout, Stderr string
}

// Run runs the program within the test process.
func Run(ctx context.Context, stdin string, args ...string) Result {
	var stdout, stderr bytes.Buffer
	code := app.Run(ctx, append([]string{"node"}, args...), strings.NewReader(stdin), &stdout, &stderr)
	return Result{code, stdout.String(), stderr.String()}
}

// MustRun runs the program and returns its output. The test fails unless the program succeeds silently on stderr.
func MustRun(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	r := Run(t.Context(), stdin, args...)
	if r.Code != cli.ExitOK || r.Stderr != "" {
		t.Fatalf("%q: status %d, stderr %s", args, r.Code, r.Stderr)
	}
	return r.Stdout
}

// Check verifies the exit status, all of stdout, and a substring of stderr.
func (r Result) Check(t *testing.T, code int, stdout, stderrPart string) {
	t.Helper()
	if r.Code != code {
		t.Errorf("exit status %d, want %d; stderr: %s", r.Code, code, r.Stderr)
	}
	if r.Stdout != stdout {
		t.Errorf("stdout:\n%s\nwant:\n%s", r.Stdout, stdout)
	}
	if !strings.Contains(r.Stderr, stderrPart) {
		t.Errorf("stderr %q does not have %q", r.Stderr, stderrPart)
	}
	if lines := strings.Count(r.Stderr, "\n"); lines > 1 {
		t.Errorf("stderr has %d lines, want one:\n%s", lines, r.Stderr)
	}
}

// Timeout is the longest time that a test waits for a process or a node.
const Timeout = 20 * time.Second

// Context returns a context with the standard test timeout.
func Context(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	t.Cleanup(cancel)
	return ctx
}

// ContextEndingAfter returns a context that is canceled when the channel is closed.
func ContextEndingAfter(t *testing.T, closed <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		select {
		case <-closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// File writes a temporary file and returns its path.
func File(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Fields returns the lines of a table with single spaces between the cells.
func Fields(table string) []string {
	var rows []string
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Join(strings.Fields(line), " "))
	}
	return rows
}

// clearEnvironment unsets the variables that configure the program.
func clearEnvironment() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, cli.EnvironmentPrefix) {
			os.Unsetenv(name)
		}
	}
}
