package sim

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// The tests in the files harness*_test.go are about the harness itself. They are here because they
// need a working cluster, and this package links the library anyway.

// harnessRun is a run of package harness on three simulated nodes.
type harnessRun struct {
	// change may modify the default configuration: seed 1, 6 s of kills and pauses, and 1 s of calm.
	change func(*harness.Config)
	// nodes, if not nil, replaces the nodes that the nemesis acts on. interrupt cancels the run.
	nodes func(f *world.Fleet, interrupt context.CancelFunc) nemesis.Nodes
}

// harnessResult is the result of a harnessRun.
type harnessResult struct {
	harness.Record
	verdict harness.Verdict
	err     error
	printed string
	took    time.Duration
	// file is the history as it was written during the run.
	file []byte
}

// measuredFleet reports a resource usage, as real processes do.
type measuredFleet struct{ *world.Fleet }

const measuredMemory = 20 << 20

func (measuredFleet) Usage(string) history.Usage { return history.Usage{Memory: measuredMemory} }

func (r harnessRun) run(t *testing.T) (got harnessResult) {
	t.Helper()
	config := harness.Config{
		Time: 6 * time.Second, Calm: time.Second, Seed: 1, Clients: 8, Rate: 400, Period: time.Second,
		Workloads: []string{workload.Every}, Nemeses: []string{nemesis.KillName, nemesis.PauseName},
	}
	if r.change != nil {
		r.change(&config)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f := world.NewFleet(testWorld(t, swarm.Run{Seed: config.Seed, Nodes: 3, Clients: config.Clients}, world.NoBug, nil))
		transport := f.Transport()
		defer transport.CloseIdleConnections()
		var nodes nemesis.Nodes = f
		if r.nodes != nil {
			nodes = r.nodes(f, cancel)
		}
		var out, file bytes.Buffer
		h, err := harness.New(config, measuredFleet{f}, nemesis.OfNodes(nodes), transport, &file, &out)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		got.verdict, got.err = h.Run(ctx)
		got.Record, got.took, got.printed, got.file = h.Record(), time.Since(began), out.String(), file.Bytes()
		got.err = errors.Join(got.err, f.Close())
	})
	return got
}

// pass is like run, and fails the test unless the run passes. The runtime is not seeded, so a run can by
// chance miss a case that its workloads must meet. It is then repeated for twice as long.
func (r harnessRun) pass(t *testing.T) harnessResult {
	t.Helper()
	got := r.run(t)
	for range extensions {
		if got.verdict.Outcome() == harness.Void {
			t.Logf("inconclusive: %q", got.verdict.Void)
			longer := got.Config
			longer.Time *= 2
			r.change = func(c *harness.Config) { *c = longer }
			got = r.run(t)
		}
	}
	got.want(t, harness.Pass)
	return got
}

// want fails the test unless the run has a verdict with this outcome.
func (got harnessResult) want(t *testing.T, outcome harness.Outcome) {
	t.Helper()
	if got.err != nil || got.verdict.Outcome() != outcome {
		t.Fatalf("outcome %v, error %v, want %v\n%s", got.verdict.Outcome(), got.err, outcome, got.printed)
	}
}

// isClient reports whether a process belongs to a workload's client, and not to the harness.
func (got harnessResult) isClient(process int) bool {
	_, ok := got.Config.ClientOf(process)
	return ok && process >= 0
}
