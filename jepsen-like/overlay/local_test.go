package overlay_test

import (
	"os/exec"
	"testing"

	"example.com/gstate/jepsen-like/tier"
)

// TestGoroutinesGoByClocksOfTheirOwn in a program of its own, which measures them and
// what lies between them.
func TestGoroutinesGoByClocksOfTheirOwn(t *testing.T) {
	tier.Slow(t)
	if output, err := exec.CommandContext(t.Context(), build(t, "./testdata/local")).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}
