package nodes

import (
	"flag"
	"testing"

	"example.com/gstate/jepsen-like/internal/run/progress"
)

// These tests have limits in real time, so they need an idle machine, which the slow tier does not give them.
var (
	networkSeed = flag.Uint64("networks", 0, "run the scenarios of package progress with this `seed`; needs root")
	otherCommit = flag.String("other-commit", "", "the `release` for TestMixedReleasesCatchUp")
)

func buildForNetworks(t *testing.T) string {
	if *networkSeed == 0 {
		t.Skip("needs -networks SEED")
	}
	program, err := BuildClient(t.Context(), t.TempDir(), "cmd/node", "")
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// playOnMachines runs a scenario without and with TLS. The nodes that fall behind run the binary behind, and the others ahead.
func playOnMachines(t *testing.T, scenario progress.Scenario, ahead, behind string, formerLeader bool) {
	for i, name := range []string{"plain", "tls"} {
		t.Run(name, func(t *testing.T) {
			m := newMachines(t, scenario, map[string]string{"a": ahead, "b": ahead, "c": behind, "m1": behind}, name == "tls")
			options := progress.Options{Seed: *networkSeed + uint64(i), FormerLeader: formerLeader, Logf: t.Logf}
			if err := scenario.Play(t.Context(), m, m.site, options); err != nil {
				t.Error(err)
			}
			for _, crash := range m.Crashes() {
				t.Error(crash)
			}
		})
	}
}

func TestNodesCatchUpOnRealNetworks(t *testing.T) {
	current := buildForNetworks(t)
	for _, scenario := range progress.Scenarios {
		if !scenario.NeedsDisks {
			t.Run(scenario.Name, func(t *testing.T) { playOnMachines(t, scenario, current, current, false) })
		}
	}
}

func TestMixedReleasesCatchUp(t *testing.T) {
	if *otherCommit == "" {
		t.Skip("needs -other-commit COMMIT")
	}
	current := buildForNetworks(t)
	former, err := BuildCommit(t.Context(), t.TempDir(), *otherCommit)
	if err != nil {
		t.Fatal(err)
	}
	for _, scenario := range progress.Scenarios {
		if scenario.Mixed {
			t.Run(scenario.Name+"-to-former", func(t *testing.T) { playOnMachines(t, scenario, current, former, false) })
			t.Run(scenario.Name+"-from-former", func(t *testing.T) { playOnMachines(t, scenario, former, current, true) })
		}
	}
}
