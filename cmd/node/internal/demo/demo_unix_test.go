//go:build unix

package demo_test

import (
	"os"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

func TestInterruptedDemoLeavesNothingBehind(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	demo, streams := startDemo(t, dir)
	demo.Command.Process.Signal(os.Interrupt)
	checkGone(t, streams, true)
	if code := demo.Wait(); code != cli.ExitError || !strings.Contains(demo.Stderr.String(), "the demo was interrupted") {
		t.Errorf("exit status %d, stderr %q", code, demo.Stderr)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the demo left %v, error %v", left, err)
	}
}

// Without SIGPIPE, the demo runs to its end instead.
func TestDemoThatNobodyReadsLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	demo := clitest.Start(t, "demo")
	demo.Await(t, `Three nodes bootstrap a cluster`)
	if err := demo.Stdout.Close(); err != nil {
		t.Fatal(err)
	}
	if code := demo.Wait(); code != cli.ExitError || !strings.Contains(demo.Stderr.String(), "the demo was interrupted") {
		t.Errorf("exit status %d, stderr %q", code, demo.Stderr)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the demo left %v, error %v", left, err)
	}
}
