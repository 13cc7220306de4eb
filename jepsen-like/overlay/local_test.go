package overlay_test

import (
	"os/exec"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// A separate program measures the clocks and the network between them.
func TestGoroutinesHaveOwnClocks(t *testing.T) {
	tier.Slow(t)
	if output, err := exec.CommandContext(t.Context(), build(t, "./overlay/testdata/local")).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}
