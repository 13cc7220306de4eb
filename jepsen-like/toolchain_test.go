//go:build unix

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/overlay"
)

const unknownGo = "go1.99.0"

// useUnknownGo puts a go command on PATH that reports a version which the
// overlay does not support, and otherwise runs the real command.
func useUnknownGo(t *testing.T) {
	t.Helper()
	actual, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf(`#!/bin/sh
[ "$1" = env ] || exec %[1]q "$@"
%[1]q "$@" | sed 's/"GOVERSION": "[^"]*"/"GOVERSION": "%[2]s"/'
`, actual, unknownGo)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

func TestSimulationOnUnknownGoListsOmissions(t *testing.T) {
	tier.Slow(t)
	useUnknownGo(t)
	const common = "simulate -seeds 1 -virtual 5s -kind service -nodes 3 -rate 60 -period 500ms -workload inserts -disks files -nemesis kill,dead-disk,clock-drift"
	for args, want := range map[string]int{common: exitPass, common + " -twice": exitVoid} {
		var out bytes.Buffer
		if status := run(t.Context(), strings.Fields(args), &out, &out); status != want {
			t.Errorf("%s: status %d, want %d:\n%s", args, status, want, &out)
		}
		for _, text := range []string{unknownGo, withoutOverlay, "1 seeds passed"} {
			if !strings.Contains(out.String(), text) {
				t.Errorf("%s: the output lacks %q:\n%s", args, text, &out)
			}
		}
	}
}

func TestRealRunOnUnknownGoListsOmissions(t *testing.T) {
	tier.Slow(t)
	useUnknownGo(t)
	config := seedOne(t)
	config.Time, config.Calm, config.Workloads = 2*time.Second, time.Second, []string{"inserts"}

	config.Nemeses = []string{nemesis.ClockDriftName}
	if _, _, err := onRealNodes(t, config); !errors.Is(err, overlay.ErrToolchain) {
		t.Errorf("a clock fault was requested by name: error %v, want %v", err, overlay.ErrToolchain)
	}

	config.Nemeses = []string{nemesis.Every}
	result, printed, err := onRealNodes(t, config)
	// A run this short may be void.
	if err != nil || result.Outcome() != harness.Pass && result.Outcome() != harness.Void {
		t.Errorf("outcome %v, error %v", result.Outcome(), err)
	}
	if !strings.Contains(printed, "missing: nemesis "+nemesis.ClockDriftName) || !strings.Contains(printed, unknownGo) {
		t.Error("the output does not say that clock faults were left out, and why")
	}
}
