package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/fake"
)

// fakeRun is a run on a fake cluster, in virtual time.
type fakeRun struct {
	bug fake.Bug
	// change may modify the default configuration: seed 1, 6 s of faults and 1 s of calm.
	change func(*Config)
	// nodes, if not nil, replaces the nodes that the nemesis acts on.
	nodes func(*fake.Cluster) nemesis.Nodes
	// transport replaces the cluster's own, if it is not nil.
	transport http.RoundTripper
	// interrupt, if not 0, cancels the run after this time.
	interrupt time.Duration
}

// outcome is the result of a fakeRun.
type outcome struct {
	verdict Verdict
	err     error
	printed string
	took    time.Duration
	events  []history.Event
	// file is the history as it was written.
	file   string
	record Record
}

func (r fakeRun) run(t *testing.T) (got outcome) {
	t.Helper()
	// One CPU: the race detector can crash when timers of one bubble fire
	// on two at a time (golang/go#78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	config := Config{
		Time: 6 * time.Second, Calm: time.Second, Seed: 1, Clients: 8, Rate: DefaultRate, Period: time.Second,
		Workloads: []string{workload.Every}, Nemeses: []string{nemesis.KillName, nemesis.PauseName},
	}
	if r.change != nil {
		r.change(&config)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if r.interrupt > 0 {
			time.AfterFunc(r.interrupt, cancel)
		}
		var out, file bytes.Buffer
		c := fake.New([]string{"a", "b", "c"}, r.bug)
		transport := r.transport
		if transport == nil {
			transport = c
		}
		var hit nemesis.Nodes = c
		if r.nodes != nil {
			hit = r.nodes(c)
		}
		h, err := New(config, c, nemesis.OfNodes(hit), transport, &file, &out)
		if err != nil {
			t.Error(err)
			return
		}
		began := time.Now()
		got.verdict, got.err = h.Run(ctx)
		got.took = time.Since(began)
		got.printed, got.events, got.file = out.String(), h.recorder.Events(), file.String()
		got.record = h.Record()
	})
	return got
}

func TestCorrectClusterPasses(t *testing.T) {
	for _, names := range tier.Pick([]string{"kill,pause"}, []string{"kill", "pause", "kill,pause"}) {
		t.Run("with "+names, func(t *testing.T) {
			got := fakeRun{change: func(c *Config) { c.Nemeses = strings.Split(names, ",") }}.run(t)
			if got.err != nil || got.verdict.Outcome() != Pass {
				t.Fatalf("verdict %v, error %v\n%s", got.verdict, got.err, got.printed)
			}
			if !strings.HasSuffix(got.printed, "PASS\n") {
				t.Errorf("the last line is not PASS:\n%s", got.printed)
			}
		})
	}
}

func TestRunDetectsEveryBug(t *testing.T) {
	tier.Slow(t)
	// These workloads alone detect the bug. The listed rules must report it, and others may.
	expected := map[fake.Bug]struct {
		workloads string
		rules     []string
	}{
		fake.LostWrite:         {"inserts", []string{"inserts", "items"}},
		fake.LateLoss:          {"inserts", []string{"inserts", "items"}},
		fake.DoubleInsert:      {"inserts", []string{"inserts", "items"}},
		fake.StaleUpdate:       {"six-steps", []string{"stale-updates", "items"}},
		fake.IgnoredCondition:  {"registers", []string{"lost-updates", "items"}},
		fake.RefusedButMade:    {"inserts", []string{"inserts", "items", "revisions"}},
		fake.AppliedTwice:      {"inserts", []string{"revisions"}},
		fake.SharedRevision:    {"inserts", []string{"revisions"}},
		fake.StaleRead:         {"registers", []string{"revisions"}},
		fake.StaleRefusal:      {"six-steps", []string{"revisions"}},
		fake.StaleValue:        {"registers", []string{"linearizable", "items", "witness"}},
		fake.MissingMember:     {"inserts", []string{"set", "witness"}},
		fake.AddedTwice:        {"counters", []string{"counters", "witness"}},
		fake.FalseOutcome:      {"counters", []string{"counters"}},
		fake.UncheckedReads:    {"lists", []string{"lists"}},
		fake.ForkedFeed:        {"inserts", []string{"witness"}},
		fake.SkippingFeed:      {"inserts", []string{"witness"}},
		fake.Diverged:          {"inserts", []string{"agreement"}},
		fake.Nonsense:          {"inserts", []string{"contract"}},
		fake.Deaf:              {"inserts", []string{"liveness"}},
		fake.NeverReady:        {"inserts", []string{"liveness"}},
		fake.Crashing:          {"inserts", []string{"crash"}},
		fake.DivergedForAWhile: {"inserts", []string{"digests"}},
		fake.BackwardRead:      {"sessions", []string{"sessions"}},
		fake.IgnoredRevision:   {"sessions", []string{"revisions"}},
		fake.StuckNode:         {"sessions", []string{"staleness", "sessions"}},
		fake.EarlyLease:        {"leases,locks", []string{"leases", "locks"}},
		fake.EndlessLease:      {"leases", []string{"leases"}},
		fake.Orphans:           {"leases", []string{"leases"}},
		fake.LostSession:       {"leases", []string{"leases"}},
		fake.LeftBehind:        {"leases", []string{"leases"}},
		fake.IgnoredLock:       {"locks", []string{"locks"}},
		fake.Leaking:           {"inserts", []string{"resources"}},
		fake.WatchGap:          {"watches", []string{"watches"}},
		fake.WatchTwice:        {"watches", []string{"watches"}},
		fake.WatchForgets:      {"watches", []string{"watches"}},
		fake.WatchUnrelated:    {"watches", []string{"watches"}},
		fake.OldBackup:         {"inserts", []string{"revisions"}},
		fake.MergingRestore:    {"inserts", []string{"witness"}},
	}
	// calm is how long the clients must continue after the faults.
	calm := map[fake.Bug]time.Duration{}
	for _, bug := range []fake.Bug{fake.StuckNode, fake.EndlessLease, fake.Orphans, fake.LostSession} {
		calm[bug] = checker.StaleMax + time.Second
	}
	for _, bug := range fake.Bugs() {
		t.Run(string(bug), func(t *testing.T) {
			want := expected[bug]
			got := fakeRun{bug: bug, change: func(c *Config) {
				c.Workloads, c.Rate, c.Calm = strings.Split(want.workloads, ","), DefaultRate/2, max(c.Calm, calm[bug])
			}}.run(t)
			if got.err != nil || got.verdict.Outcome() != Violation {
				t.Fatalf("outcome %v, error %v, want a violation\n%s", got.verdict.Outcome(), got.err, got.printed)
			}
			var noticed []string
			for _, finding := range got.verdict.Violations {
				noticed = append(noticed, finding.Rule)
			}
			if len(want.rules) == 0 {
				t.Fatal("no rule is expected to detect this bug")
			}
			for _, rule := range want.rules {
				if !slices.Contains(noticed, rule) {
					t.Errorf("rule %s did not report the bug; these did: %v", rule, slices.Compact(slices.Sorted(slices.Values(noticed))))
				}
			}
		})
	}
}

func TestRunEndsAtWriteLimit(t *testing.T) {
	tier.Slow(t)
	got := fakeRun{change: func(c *Config) { c.Time, c.Writes = time.Hour, 3000 }}.run(t)
	if got.err != nil || got.verdict.Outcome() != Pass {
		t.Fatalf("verdict %v, error %v\n%s", got.verdict, got.err, got.printed)
	}
	settled, ok := history.SettledAt(got.events)
	duringFaults, calm := 0, 0
	for _, event := range got.events {
		switch {
		case event.Kind != history.Invoke || !event.Function.Writes() || event.Workload == livenessWorkload:
		case event.Index < settled.Index:
			duringFaults++
		default:
			calm++
		}
	}
	if !ok || duringFaults != 3000 || calm < DefaultRate/4 {
		t.Errorf("%d writes were invoked during the faults, want 3000, and %d in the calm second after, want hundreds", duringFaults, calm)
	}
}

func TestRunWithoutFaultsIsVoid(t *testing.T) {
	tier.Slow(t)
	got := fakeRun{change: func(c *Config) { c.Period = time.Hour }}.run(t)
	if got.err != nil || got.verdict.Outcome() != Void || !strings.Contains(got.printed, "inconclusive: no fault was injected") ||
		!strings.HasSuffix(got.printed, "\nINCONCLUSIVE: the run tested too little\n") {
		t.Errorf("verdict %v, error %v\n%s", got.verdict, got.err, got.printed)
	}
}

func TestInterruptedRunHealsFaults(t *testing.T) {
	// Interrupt the first fault, which starts after 1 s and lasts at least 250 ms.
	got := fakeRun{interrupt: 1200 * time.Millisecond}.run(t)
	if !errors.Is(got.err, context.Canceled) {
		t.Errorf("error %v, want %v\n%s", got.err, context.Canceled, got.printed)
	}
	faults := tallyOf(got.events).faults
	if len(faults) < 2 || faults[len(faults)-1].Function != "heal" {
		t.Errorf("the last fault is not healed: %v", faults)
	}
}

// failingPause are nodes that offer Pause but always fail it.
type failingPause struct{ *fake.Cluster }

var errStubborn = errors.New("the signal is lost")

func (failingPause) Pause(string) error { return errStubborn }

func TestNemesisFailureEndsRun(t *testing.T) {
	tier.Slow(t)
	for _, bug := range []fake.Bug{fake.None, fake.LostWrite} {
		got := fakeRun{
			bug:    bug,
			change: func(c *Config) { c.Time = time.Minute },
			nodes:  func(c *fake.Cluster) nemesis.Nodes { return failingPause{c} },
		}.run(t)
		if got.err != nil || got.verdict.Outcome() != Broken || !strings.Contains(got.verdict.Failure, errStubborn.Error()) {
			t.Fatalf("verdict %v, error %v, want Broken because of %v\n%s", got.verdict, got.err, errStubborn, got.printed)
		}
		if got.took > time.Minute/2 {
			t.Errorf("the clients continued for %v", got.took)
		}
		settled, ok := history.SettledAt(got.events)
		if !ok || len(got.record.End.Dumps) != 3 || settled.Index == len(got.events)-1 {
			t.Errorf("settled %v, %d dumps; want the run to finish", ok, len(got.record.End.Dumps))
		}
		if noticed := strings.Contains(got.printed, "inserts: lost write"); noticed != (bug == fake.LostWrite) {
			t.Errorf("%v: the violation is printed: %v\n%s", bug, noticed, got.printed)
		}
		if again, err := got.record.Judge(); err != nil || again.Outcome() != Broken {
			t.Errorf("checking again gives %v, error %v", again.Outcome(), err)
		}
		if !strings.Contains(got.printed, "\nbroken: pause of ") || !strings.Contains(got.printed, "\nBROKEN: ") {
			t.Errorf("it does not say what is broken:\n%s", got.printed)
		}
	}
}

// noPause are nodes that cannot be paused.
type noPause struct{ *fake.Cluster }

var errRigid = errors.New("nothing can be paused here")

func (noPause) CanPause() error { return errRigid }

func TestRunListsMissingFaults(t *testing.T) {
	for _, test := range []struct {
		names   string
		missing bool
	}{
		{nemesis.Every, true},
		{nemesis.KillName, false},
	} {
		var out bytes.Buffer
		c := noPause{fake.New([]string{"a", "b", "c"}, fake.None)}
		config := Config{Clients: 3, Workloads: []string{workload.Every}, Nemeses: []string{test.names}}
		h, err := New(config, c, nemesis.OfNodes(c), deadNetwork{}, &bytes.Buffer{}, &out)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := h.Run(ctx); err == nil {
			t.Error("a run that was interrupted has a verdict")
		}
		if got := strings.Contains(out.String(), "missing: nemesis pause: nothing can be paused here"); got != test.missing {
			t.Errorf("%s: says that faults are missing: %v, want %v\n%s", test.names, got, test.missing, out.String())
		}
	}
}

// deadNetwork refuses every connection.
type deadNetwork struct{}

var errDead = errors.New("network is dead")

func (deadNetwork) RoundTrip(*http.Request) (*http.Response, error) { return nil, errDead }

func TestBootstrapFailureIsHarnessError(t *testing.T) {
	got := fakeRun{transport: deadNetwork{}}.run(t)
	if !errors.Is(got.err, errNotConverged) || !errors.Is(got.err, errDead) {
		t.Errorf("error %v, want %v because of %v", got.err, errNotConverged, errDead)
	}
}

func TestProcessesAreSequential(t *testing.T) {
	tier.Slow(t)
	got := fakeRun{}.run(t)
	waiting, over := map[int]bool{}, map[int]bool{}
	unknown := 0
	for _, event := range got.events {
		switch {
		case event.Process < 0:
		case over[event.Process]:
			t.Fatalf("process %d continues after an unknown outcome: %+v", event.Process, event)
		case (event.Kind == history.Invoke) == waiting[event.Process]:
			t.Fatalf("process %d has two operations at a time: %+v", event.Process, event)
		case event.Kind == history.Info:
			over[event.Process] = true
			unknown++
		}
		waiting[event.Process] = event.Kind == history.Invoke
	}
	if unknown == 0 {
		t.Error("the run has no unknown outcome")
	}
}

func TestHistoryFileIsComplete(t *testing.T) {
	tier.Slow(t)
	got := fakeRun{change: func(c *Config) { c.Time = 2 * time.Second }}.run(t)
	lines := json.NewDecoder(strings.NewReader(got.file))
	for i, want := range got.events {
		var event history.Event
		if err := lines.Decode(&event); err != nil || !reflect.DeepEqual(event, want) {
			t.Fatalf("line %d is %+v, %v, want %+v", i, event, err, want)
		}
	}
	if lines.More() {
		t.Error("the file continues after the last event")
	}
}
