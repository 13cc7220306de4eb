package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

// seedOne returns the options of a run with seed 1 in the test's artifact directory.
func seedOne(t *testing.T) options {
	config := defaults()
	config.Seed, config.Dir = 1, t.ArtifactDir()
	return config
}

// onRealNodes performs the run and logs its output.
func onRealNodes(t *testing.T, config options) (result harness.Verdict, printed string, err error) {
	t.Helper()
	var out bytes.Buffer
	result, err = execute(t.Context(), config, &out)
	t.Log("\n" + out.String())
	return result, out.String(), err
}

// TestFiveThousandWritesSurviveKillsEverySecond tests gstate's central promise on real processes.
// Three nodes take 5,000 concurrent writes while a random node is killed and restarted every
// second. No acknowledged write may be lost, and all nodes must agree. Use go test -artifacts to
// keep the directory of a failed run.
func TestFiveThousandWritesSurviveKillsEverySecond(t *testing.T) {
	tier.Slow(t)
	config := seedOne(t)
	config.Time = time.Minute
	config.Writes = 5000
	config.Clients = 12
	config.Nemeses = []string{"kill"}
	result, printed, err := onRealNodes(t, config)
	if err != nil || result.Outcome() != harness.Pass {
		t.Fatalf("outcome %v, error %v", result.Outcome(), err)
	}
	left, err := os.ReadDir(config.Dir)
	if err != nil || len(left) > 0 {
		t.Errorf("a run that passes leaves %v behind, error %v", left, err)
	}
	if !regexp.MustCompile(`writes: [5-9]\d{3} invoked`).MatchString(printed) {
		t.Error("want 5,000 writes during the faults, and some after them")
	}
}

// TestWritesSurvivePartitions cuts and slows links instead of killing nodes. Every machine supports
// these faults.
func TestWritesSurvivePartitions(t *testing.T) {
	tier.Slow(t)
	config := seedOne(t)
	config.Writes = 2000
	config.Nemeses = []string{
		nemesis.PartitionOneName, nemesis.PartitionOneWayName, nemesis.PartitionFlappingName, nemesis.LinkSlowName,
	}
	result, printed, err := onRealNodes(t, config)
	if err != nil || result.Outcome() != harness.Pass {
		t.Fatalf("outcome %v, error %v", result.Outcome(), err)
	}
	if !strings.HasPrefix(printed, "network: "+network.Namespaces) && !strings.HasPrefix(printed, "network: "+network.Proxies) {
		t.Error("the first line does not say how the nodes are connected")
	}
}

func TestInterruptedRunLeavesNoDirectory(t *testing.T) {
	for _, keep := range []bool{false, true} {
		config := defaults()
		config.Dir, config.Keep = t.TempDir(), keep
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		var out bytes.Buffer
		if _, err := execute(ctx, config, &out); !errors.Is(err, context.Canceled) {
			t.Errorf("error %v", err)
		}
		left, err := os.ReadDir(config.Dir)
		if err != nil || (len(left) > 0) != keep || (out.Len() > 0) != keep {
			t.Errorf("keep=%v: found %v, error %v, output %q", keep, left, err, out.String())
		}
	}
}

func TestStartFailureLeavesNothing(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // no go command to build the nodes
	parent := t.TempDir()
	var out, problems bytes.Buffer
	status := run(t.Context(), []string{"-dir", parent, "-time", "2s"}, &out, &problems)
	if status != exitBroken || !strings.Contains(problems.String(), errNotStarted.Error()) || !strings.Contains(problems.String(), `"go"`) {
		t.Errorf("status %d, want %d and what is missing: %s", status, exitBroken, problems.String())
	}
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 || out.Len() > 0 {
		t.Errorf("it leaves %v behind, error %v, and says %q", left, err, out.String())
	}
}
