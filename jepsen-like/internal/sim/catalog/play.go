package catalog

import (
	"io"
	"testing"

	"example.com/gstate/jepsen-like/internal/sim/bugs"
	"example.com/gstate/jepsen-like/internal/sim/deploys"
	"example.com/gstate/jepsen-like/internal/sim/disasters"
	"example.com/gstate/jepsen-like/internal/sim/fairness"
	"example.com/gstate/jepsen-like/internal/sim/liveness"
	"example.com/gstate/jepsen-like/internal/sim/networks"
	"example.com/gstate/jepsen-like/internal/sim/outages"
	"example.com/gstate/jepsen-like/internal/sim/service"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/jepsen-like/internal/sim/zones"
)

// Options are the settings of a run that its seed does not draw. The zero value is valid.
type Options struct {
	// Bug is the bug to inject. It must be a key of bugs.ByName.
	Bug string
	// Trace, if not nil, receives the trace.
	Trace io.Writer
	// StoreDir is the directory for simulated disks, which need the overlay. If it is empty, the run has none.
	StoreDir string
	// RecordTo, if not empty, is the directory to create for the history and report of a failed service run.
	RecordTo string
	// Absence is the number of revisions for which a consumer of the history workload is away, or 0 for the default.
	Absence int
}

// Play performs and checks a run of a kind that Menu lists. Violations are in the result; t fails if the harness does.
func Play(t *testing.T, run swarm.Run, o Options) swarm.Result {
	planted := bugs.ByName[o.Bug]
	s := world.NewSimulation(run, planted.Inside, o.StoreDir, o.Trace)
	switch run.Kind {
	case swarm.Service:
		service.Play(t, s, planted.Service, o.RecordTo)
	case liveness.Kind:
		liveness.Play(t, s)
	case zones.Kind:
		zones.Play(t, s)
	case fairness.Kind:
		fairness.Play(t, s)
	case deploys.Kind:
		deploys.Play(t, s)
	case outages.Kind:
		outages.Play(t, s)
	case networks.Kind:
		networks.Play(t, s)
	case disasters.Kind:
		disasters.Play(t, s)
	default:
		s.PlayWorkload(t, Workloads(o.Absence)[run.Kind])
	}
	return s.Result()
}
