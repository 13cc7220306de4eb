package sim

import (
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/jepsen-like/internal/sim/service"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// playGeneral runs the general workload on one node without faults.
func playGeneral(t *testing.T, seed uint64, length time.Duration) (events []history.Event) {
	synctest.Test(t, func(t *testing.T) {
		f := world.NewFleet(testWorld(t, swarm.Run{Seed: seed, Nodes: 1, Clients: 16}, world.NoBug, nil))
		transport := f.Transport()
		defer transport.CloseIdleConnections()
		if err := f.Start("a"); err != nil {
			t.Fatal(err)
		}
		f.AwaitLeader()
		recorder := history.NewRecorder(io.Discard)
		working, stop := context.WithTimeout(t.Context(), length)
		defer stop()
		general.New(general.Config{
			Client: client.New(f.Addresses(), transport), Recorder: recorder, Nodes: f.IDs(),
			Rate: 400, Random: rand.New(rand.NewPCG(seed, 0)), Idle: func() bool { return false }, NewInspector: service.InspectedFleet{Fleet: f}.NewInspector,
		}).Run(t.Context(), working, true)
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		events = recorder.Events()
	})
	return events
}

func TestGeneralWorkloadAgreesWithOneNode(t *testing.T) {
	tier.Long(t)
	report := general.Check(playGeneral(t, *first, tier.Pick(2*time.Second, 2*time.Minute)))
	t.Log(report)
	for _, finding := range report.Findings[:min(len(report.Findings), 12)] {
		t.Error(finding)
	}
	if report.Writes < 100 || report.Reads < 100 || report.Events < 100 {
		t.Errorf("too little was checked: %v", report)
	}
}
