package tier_test

import (
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func TestVariableSelectsTheTier(t *testing.T) {
	for value, want := range map[string]string{"": "fast", "0": "fast", "1": "slow"} {
		t.Setenv(tier.Variable, value)
		if got := tier.Pick("fast", "slow"); got != want {
			t.Errorf("%s=%q: Pick returned %q, want %q", tier.Variable, value, got, want)
		}
		ran := false
		t.Run("slow test", func(t *testing.T) {
			tier.Slow(t)
			ran = true
		})
		if ran != (want == "slow") {
			t.Errorf("%s=%q: a slow test ran: %v", tier.Variable, value, ran)
		}
	}
}
