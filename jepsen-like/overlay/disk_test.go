package overlay_test

import (
	"os/exec"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// The power is cut between writes and their syncs. A store that skips the sync must lose data.
func TestStoreSurvivesPowerCuts(t *testing.T) {
	tier.Slow(t)
	binary := build(t, "./overlay/testdata/store")
	if output, err := exec.CommandContext(t.Context(), binary).CombinedOutput(); err != nil {
		t.Errorf("with sync: %v\n%s", err, output)
	}
	output, err := exec.CommandContext(t.Context(), binary, "-nosync", "-test.run", "Store").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "writes are there") {
		t.Errorf("without sync no write was lost: %v\n%s", err, output)
	}
}
