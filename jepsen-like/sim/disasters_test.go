package sim

import (
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/disasters"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

func TestClientsContinueAcrossDisasters(t *testing.T) {
	tier.Slow(t)
	for _, fault := range disasters.FaultNames() {
		run := swarm.Run{Seed: *first, Kind: disasters.Kind, Virtual: 5 * time.Second, Nodes: 3, Clients: 6, Nemeses: []string{fault}}
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			mustPass(t, run)
		})
	}
}
