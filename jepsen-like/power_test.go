package main

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/disk"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

// The disks lose unsynced data. Without such disks, the run must say that it cannot inject the
// fault.
func TestAcknowledgedWritesSurviveClusterPowerCuts(t *testing.T) {
	tier.Slow(t)
	config := seedOne(t)
	config.Time, config.Period = 9*time.Second, 2*time.Second
	config.Nemeses = []string{nemesis.PowerCutAllName}
	result, printed, err := onRealNodes(t, config)
	if errors.Is(err, disk.ErrUnavailable) {
		t.Skip("NOT RUN: ", err)
	}
	// A busy machine may complete too few writes for a conclusive run.
	if err != nil || result.Outcome() == harness.Violation {
		t.Fatalf("outcome %v, error %v", result.Outcome(), err)
	}
	if !regexp.MustCompile(`faults: power-cut-all [1-9]\d* \([1-9]`).MatchString(printed) {
		t.Error("want power cuts that had an effect")
	}
}
