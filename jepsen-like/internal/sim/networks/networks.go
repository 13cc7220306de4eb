package networks

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/run/progress"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Kind is the kind of run with failing names, distant links and machines that vanish.
const Kind = "networks"

// tlsName is listed among the faults, so that seeds choose TLS and shrinking removes it.
const tlsName = "tls"

// AddTo adds the kind as one that only a flag selects, so that other seeds keep their runs.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	m.Faults[Kind] = []string{tlsName}
	for _, scenario := range progress.Scenarios {
		m.Faults[Kind] = append(m.Faults[Kind], scenario.Name)
	}
}

// Play performs a run of Kind: each of its faults in turn, on a new cluster.
func Play(t *testing.T, s *world.Simulation) {
	played := false
	s.InBubble(t, func(t *testing.T) {
		for _, scenario := range progress.Scenarios {
			if slices.Contains(s.Run.Nemeses, scenario.Name) {
				played = play(t, s, scenario) || played
			}
		}
	})
	if !played {
		s.Void("no scenario has run")
	}
}

// play runs one scenario. It returns false if the scenario needs simulated disks and the binary has none.
func play(t *testing.T, s *world.Simulation, scenario progress.Scenario) bool {
	run := s.Run
	run.Nodes, run.Heartbeat = max(run.Nodes, 3), cluster.DefaultHeartbeatTimeout
	run.SnapshotEntries, run.TrailingLogs = scenario.SnapshotEntries, scenario.TrailingLogs
	w := s.NewWorld(t, run, s.Bug, nil)
	if scenario.NeedsDisks && w.StoreDir == "" {
		return false
	}
	f, err := newFleet(w, slices.Contains(run.Nemeses, tlsName))
	if err == nil && w.StoreDir != "" && (scenario.NeedsDisks || run.Seed%4 == 0) {
		err = f.StoreIn(filepath.Join(w.StoreDir, scenario.Name))
	}
	if err == nil {
		err = scenario.Play(t.Context(), f, f.site, progress.Options{Seed: run.Seed, Logf: func(format string, args ...any) {
			fmt.Fprintf(s.Trace, "%s at %v: %s\n", scenario.Name, w.Clock(), fmt.Sprintf(format, args...))
		}})
	}
	if errors.Is(err, progress.ErrViolated) {
		w.Find("%v (%s)", err, scenario.Name)
		err = nil
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Errorf("the harness failed in %s: %v", scenario.Name, err)
	}
	f.ReportCrashes()
	fmt.Fprintln(s.Trace, w.Findings())
	s.AddRaftViolations(w)
	s.Add(Kind, w.Findings()...)
	return true
}
