package service

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/report"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Play performs a run with the HTTP clients of package harness.
// plant wraps the node behind each handler. If the run finds a violation and RecordTo is not empty,
// Play creates that directory with the history and the report.
func Play(t *testing.T, s *world.Simulation, plant func(*cluster.Node) web.Backend, recordTo string) {
	var record harness.Record
	var err error
	s.InBubble(t, func(t *testing.T) {
		w := s.NewWorld(t, s.Run, world.NoBug, nil)
		f := world.NewFleet(w)
		f.Plant = plant
		record, err = serve(t.Context(), s, f)
		err = errors.Join(err, f.Close())
		s.AddRaftViolations(w)
	})
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(s.Result().Findings, "\n"))
	}
	verdict, err := record.Judge()
	if err != nil {
		t.Fatal(err)
	}
	record.Print(s.Trace, verdict)
	if verdict.Outcome() == harness.Broken {
		t.Fatalf("the harness failed: %s\n%s", verdict.Failure, strings.Join(s.Result().Findings, "\n"))
	}
	for _, finding := range verdict.Violations {
		s.Add(finding.Rule, finding.String())
	}
	if recordTo != "" && len(verdict.Violations) > 0 {
		keep(t, recordTo, record, verdict)
	}
	s.Void(verdict.Void...)
}

// keep writes the history and the report to dir, as for real processes.
func keep(t *testing.T, dir string, record harness.Record, verdict harness.Verdict) {
	err := os.Mkdir(dir, 0o755)
	if err == nil {
		err = errors.Join(record.SaveHistory(dir), record.Save(dir), report.Write(dir, record, verdict))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// calm is how long the clients continue after the faults, as in real runs.
const calm = 4 * time.Second

// serve runs the harness on the nodes and returns its record.
func serve(ctx context.Context, s *world.Simulation, f *world.Fleet) (harness.Record, error) {
	if s.Run.Disks == swarm.Files && f.StoreDir != "" {
		if err := f.StoreIn(f.StoreDir); err != nil {
			return harness.Record{}, err
		}
	}
	l, err := world.NewLinks(f)
	if err != nil {
		return harness.Record{}, err
	}
	transport := f.Transport()
	defer transport.CloseIdleConnections()
	faults := world.ServiceFaults(f, l, f.Operator(transport))
	config := harness.Config{
		Time: s.Run.Virtual, Quiet: s.Run.Quiet, Calm: calm, Seed: s.Run.Seed, Clients: s.Run.Clients, Rate: s.Run.Rate, Period: s.Run.Period,
		General: harness.DefaultGeneral, Workloads: s.Run.Workloads, Nemeses: f.Possible(faults), Command: s.Run.Command(),
		Rounds: true,
	}
	h, err := harness.New(config, InspectedFleet{f}, faults, transport, s.Trace, s.Trace)
	if err != nil {
		return harness.Record{}, err
	}
	if err := h.Play(ctx); err != nil {
		return harness.Record{}, err
	}
	return h.Record(), nil
}
