package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

func TestHarnessPassesCorrectCluster(t *testing.T) {
	got := harnessRun{change: func(c *harness.Config) {
		c.Time, c.Calm, c.Period = 2*time.Second, 100*time.Millisecond, 500*time.Millisecond
		c.Workloads, c.Rate = []string{"six-steps"}, 100
	}}.pass(t)
	if !strings.HasSuffix(got.printed, "\nPASS\n") {
		t.Errorf("the last line is not PASS:\n%s", got.printed)
	}
}

func TestHarnessPassesWithOneFault(t *testing.T) {
	tier.Slow(t)
	for _, name := range []string{nemesis.KillName, nemesis.PauseName} {
		t.Run(name, func(t *testing.T) {
			harnessRun{change: func(c *harness.Config) { c.Nemeses = []string{name} }}.pass(t)
		})
	}
}

func TestHarnessEndsAtWriteLimit(t *testing.T) {
	tier.Slow(t)
	const limit = 1500
	got := harnessRun{change: func(c *harness.Config) {
		c.Time, c.Writes, c.Workloads = time.Hour, limit, []string{"inserts", "registers"}
	}}.pass(t)
	settled, ok := history.SettledAt(got.Events)
	duringFaults, calm := 0, 0
	for _, event := range got.Events {
		switch {
		case event.Kind != history.Invoke || !event.Function.Writes() || !got.isClient(event.Process):
		case event.Index < settled.Index:
			duringFaults++
		default:
			calm++
		}
	}
	if !ok || duringFaults != limit || calm < got.Config.Rate/4 {
		t.Errorf("%d writes were invoked during the faults, want %d, and %d in the calm second after, want at least %d", duringFaults, limit, calm, got.Config.Rate/4)
	}
}

func TestHarnessRunWithoutFaultsIsVoid(t *testing.T) {
	tier.Slow(t)
	got := harnessRun{change: func(c *harness.Config) { c.Time, c.Period = 2*time.Second, time.Hour }}.run(t)
	got.want(t, harness.Void)
	if !strings.Contains(got.printed, "inconclusive: no fault was injected") || !strings.HasSuffix(got.printed, "\nINCONCLUSIVE: the run tested too little\n") {
		t.Errorf("it does not say why the run is inconclusive:\n%s", got.printed)
	}
}

// interruptingKill are nodes that interrupt the run when one is killed.
type interruptingKill struct {
	*world.Fleet
	interrupt context.CancelFunc
}

func (n interruptingKill) Kill(id string) error {
	defer n.interrupt()
	return n.Fleet.Kill(id)
}

func TestInterruptedHarnessHealsFaults(t *testing.T) {
	got := harnessRun{
		change: func(c *harness.Config) { c.Nemeses, c.Period = []string{nemesis.KillName}, 100*time.Millisecond },
		nodes: func(f *world.Fleet, interrupt context.CancelFunc) nemesis.Nodes {
			return interruptingKill{f, interrupt}
		},
	}.run(t)
	if !errors.Is(got.err, context.Canceled) {
		t.Errorf("error %v, want %v\n%s", got.err, context.Canceled, got.printed)
	}
	var faults []history.Function
	for _, event := range got.Events {
		if event.Process == history.Nemesis {
			faults = append(faults, event.Function)
		}
	}
	if len(faults) < 2 || faults[len(faults)-1] != nemesis.HealName {
		t.Errorf("the last fault is not healed: %v", faults)
	}
}

// failingPause are nodes that offer Pause but always fail it.
type failingPause struct{ *world.Fleet }

var errLostSignal = errors.New("the signal is lost")

func (failingPause) Pause(string) error { return errLostSignal }

func TestNemesisFailureEndsHarnessRun(t *testing.T) {
	tier.Slow(t)
	got := harnessRun{
		change: func(c *harness.Config) { c.Time = time.Minute },
		nodes:  func(f *world.Fleet, _ context.CancelFunc) nemesis.Nodes { return failingPause{f} },
	}.run(t)
	got.want(t, harness.Broken)
	if !strings.Contains(got.verdict.Failure, errLostSignal.Error()) || !strings.Contains(got.printed, "\nbroken: pause of ") {
		t.Errorf("it does not say what is broken: %q\n%s", got.verdict.Failure, got.printed)
	}
	if got.took > time.Minute/2 {
		t.Errorf("the clients continued for %v", got.took)
	}
	settled, ok := history.SettledAt(got.Events)
	if !ok || len(got.End.Dumps) != len(got.Nodes) || settled.Index == len(got.Events)-1 {
		t.Errorf("settled %v, %d dumps; want the run to finish", ok, len(got.End.Dumps))
	}
}

func TestHarnessStartsNothingWhileIdle(t *testing.T) {
	tier.Slow(t)
	const busy, quiet = time.Minute, 8 * time.Second
	got := harnessRun{change: func(c *harness.Config) {
		c.Time, c.Quiet = busy+2*quiet, quiet
		c.Workloads, c.Clients, c.Rate = []string{"inserts"}, 3, 10
	}}.pass(t)
	// The history's clock also counts the bootstrap, and active faults extend into the idle period.
	const margin = 2 * time.Second
	operations, faults := map[string]int{}, map[string]int{}
	for _, event := range got.Events {
		part := "after"
		switch at := event.Time; {
		case at < busy:
			part = "before"
		case at < busy+margin:
			continue
		case at < busy+quiet:
			part = "idle"
		}
		switch {
		case event.Process == history.Nemesis:
			faults[part]++
		case event.Kind == history.Invoke && got.isClient(event.Process):
			operations[part]++
		}
	}
	for what, counts := range map[string]map[string]int{"operations": operations, "faults": faults} {
		if counts["before"] < 50 || counts["idle"] > 0 || counts["after"] < 5 {
			t.Errorf("%s of a run with idle periods: %v", what, counts)
		}
	}
}
