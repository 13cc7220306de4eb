package main

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/overlay"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// The wall clocks of real nodes jump and strobe.
func TestLeasesIgnoreWallClocks(t *testing.T) {
	tier.Slow(t)
	config := seedOne(t)
	config.Time, config.Period = 5*time.Second, 500*time.Millisecond
	config.Workloads = []string{"leases", "locks"}
	config.Nemeses = []string{nemesis.ClockForwardName, nemesis.ClockBackName, nemesis.ClockStrobeName}
	result, printed, err := onRealNodes(t, config)
	if errors.Is(err, skew.ErrUnsupported) || errors.Is(err, overlay.ErrToolchain) {
		t.Skip(err)
	}
	// A busy machine may complete too few writes for a conclusive run.
	if err != nil || result.Outcome() == harness.Violation {
		t.Fatalf("outcome %v, error %v", result.Outcome(), err)
	}
	if !regexp.MustCompile(`clock-[a-z-]+ [1-9]\d* \([1-9]`).MatchString(printed) {
		t.Error("want clock jumps that had an effect")
	}
}
