package sim

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	outside "example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/harness"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/overlay/seeded"
	"example.com/gstate/jepsen-like/report"
	"example.com/gstate/jepsen-like/swarm"
	service "example.com/gstate/jepsen-like/workload"
)

// given holds the parameters that flags set. The seed draws the rest.
var given = swarm.Run{Virtual: 10 * time.Second}

func init() { given.Bind(flag.CommandLine) }

// The flags with which package simulate starts a run.
var (
	resultTo = flag.String("result", "", "write the simulation's result to this file")
	traceTo  = flag.String("trace", "", "write the simulation's trace to this file")
	recordTo = flag.String("record", "", "if a run of kind service fails, create this directory with its history and report")
	storeIn  = flag.String("folder", "", "directory for the simulated nodes' files; empty stores in memory")
	planted  = flag.String("plant", "", "inject this bug into the nodes")
)

// TestSimulate performs one run per seed, each with its own kind, size and faults.
func TestSimulate(t *testing.T) {
	for i, name := range given.Nemeses {
		given.Nemeses[i] = cmp.Or(faultAliases[name], name)
	}
	if err := menu().Check(given); err != nil {
		t.Fatal(err)
	}
	if _, known := plantedBugs[*planted]; !known {
		t.Fatalf("-plant is %q, want one of %q", *planted, slices.Sorted(maps.Keys(plantedBugs)))
	}
	for i := range uint64(seedCount()) {
		drawn := swarm.Draw(*first+i, given.Kind, menu()).Lasting(given.Virtual)
		run := menu().Within(given.Over(drawn))
		t.Run(fmt.Sprint("seed ", run.Seed), func(t *testing.T) {
			t.Parallel()
			store(t, swarm.Result{Run: run, Outcome: swarm.Begun})
			result := playUntilConclusive(t, run)
			run = result.Run
			store(t, result)
			t.Logf("%v: %v, %v of virtual time, %d records, trace %s", run, result.Outcome, result.Virtual, result.Records, result.Trace)
			if result.Outcome != swarm.Pass {
				t.Errorf("seed %d: %s\n%s\nto reproduce it:\n\t%s", run.Seed, result.Outcome, strings.Join(result.Findings, "\n"), run.Command())
			}
		})
	}
}

// extensions is how often go test doubles the length of an inconclusive run.
const extensions = 3

// playUntilConclusive performs a run. Under go test the runtime is not seeded, so a short run can by chance miss
// a case that its workloads must meet. It is then repeated for twice as long. Package simulate gets the first result.
func playUntilConclusive(t *testing.T, run swarm.Run) swarm.Result {
	for extended := 0; ; extended++ {
		s := simulation{run: run, bug: *planted, trace: newTrace(openTrace(t))}
		result := s.play(t)
		if result.Outcome != swarm.Void || *resultTo != "" || extended == extensions {
			return result
		}
		t.Logf("inconclusive after %v: %s", run.Virtual, strings.Join(result.Findings, "; "))
		run.Virtual *= 2
	}
}

// store writes the result to the file of -result, if any.
func store(t *testing.T, result swarm.Result) {
	if *resultTo == "" {
		return
	}
	if err := result.Write(*resultTo); err != nil {
		t.Fatal(err)
	}
}

// openTrace opens the file of -trace, or returns nil.
func openTrace(t *testing.T) io.Writer {
	if *traceTo == "" {
		return nil
	}
	file, err := os.Create(*traceTo)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

// menu returns the choices for runs. Half of the runs are of the kind service.
func menu() swarm.Menu {
	names := slices.Sorted(maps.Keys(kinds))
	m := swarm.Menu{
		Faults: map[string][]string{}, Longest: map[string]time.Duration{},
		OfAll: []string{nemesis.KillAllName, nemesis.PowerCutAllName, nemesis.MoveAllName},
		Named: []string{nemesis.NoShowsName},
	}
	for _, name := range names {
		m.Kinds = append(m.Kinds, swarm.Service, name)
		m.Faults[name] = basicFaults
		m.Longest[name] = longest
	}
	m.Longest["lists"] = longestLists
	m.Kinds = append(m.Kinds, swarm.Service, livenessKind)
	m.Faults[livenessKind], m.Longest[livenessKind] = livenessFaults(), longestLiveness
	for _, share := range service.All([]string{"a", "b", "c"}) {
		m.Workloads = append(m.Workloads, share.Workload.Name())
	}
	f, l := new(fleet), new(wires).between([]string{"a", "b", "c", "d", "e"}, nil)
	for _, fault := range nodeAndNetworkFaults(f, l) {
		if fault.Available() == nil {
			m.Faults[swarm.Service] = append(m.Faults[swarm.Service], fault.Name())
		}
	}
	for _, fault := range diskFaults(f) {
		m.OnFiles = append(m.OnFiles, fault.Name())
	}
	m.Faults[swarm.Service] = append(m.Faults[swarm.Service], m.OnFiles...)
	for _, fault := range slices.Concat(nemesis.OfClocks(f), memberFaults(f, nil)) {
		m.Faults[swarm.Service] = append(m.Faults[swarm.Service], fault.Name())
	}
	for name := range recipeKinds {
		m.Faults[name] = recipeFaults(m.Faults[swarm.Service])
	}
	addDisasters(&m)
	addZones(&m)
	addFairness(&m)
	return m
}

// longest limits runs of the Go API kinds, because checking them takes superlinear time.
const longest = 30 * time.Second

// longestLists is shorter, because the history keeps every read of the growing lists.
const longestLists = 10 * time.Second

// serviceFaults are all faults of the kind swarm.Service.
func serviceFaults(f *fleet, l *links, operator *outside.Operator) []nemesis.Nemesis {
	return slices.Concat(nodeAndNetworkFaults(f, l), diskFaults(f), nemesis.OfClocks(f), memberFaults(f, operator), nemesis.OfMirrors(f, l.ZonedLinks))
}

// diskFaults returns the faults that need files.
func diskFaults(f *fleet) []nemesis.Nemesis {
	return slices.Concat(nemesis.OfDisks(f), nemesis.OfFiles(f))
}

// nodeAndNetworkFaults returns the faults that need no files.
func nodeAndNetworkFaults(f *fleet, l *links) []nemesis.Nemesis {
	return slices.Concat(nemesis.OfNodes(f), nemesis.OfServices(f), nemesis.OfNetwork(l), ownFaults(f, l))
}

// simulation is one run.
type simulation struct {
	run   swarm.Run
	trace *trace
	// bug, if not empty, names the injected bug.
	bug    string
	result swarm.Result
}

// play performs and checks the run.
func (s *simulation) play(t *testing.T) swarm.Result {
	s.result = swarm.Result{Run: s.run, Outcome: swarm.Pass}
	switch s.run.Kind {
	case swarm.Service:
		s.playService(t)
	case livenessKind:
		s.playLiveness(t)
	case zonesKind:
		s.playZones(t)
	case fairnessKind:
		s.playFairness(t)
	case disastersKind:
		s.playKind(t, disasterRuns)
	default:
		s.playKind(t, kinds[s.run.Kind])
	}
	s.result.Records, s.result.Trace = s.trace.sum()
	return s.result
}

// inBubble runs a function in a seeded bubble, and records its virtual time.
func (s *simulation) inBubble(t *testing.T, run func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		seedBubble(t, s.run)
		began := time.Now()
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			collect(ctx)
		}()
		run(t)
		stop()
		<-done
		s.result.Virtual = time.Since(began)
	})
	// Checking need not be deterministic, except in its findings.
	debug.SetGCPercent(100)
}

// collectPeriod is the interval between checks for garbage. A busy second leaves about 10 MB.
const collectPeriod = time.Second

// collect collects garbage while nothing else runs, until ctx is done.
func collect(ctx context.Context) {
	ticks := time.NewTicker(collectPeriod)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
			synctest.Wait()
			seeded.Collect()
		}
	}
}

// playKind performs a run whose clients call the Go API.
func (s *simulation) playKind(t *testing.T, k runKind) {
	load := k.load()
	var findings []string
	var err error
	s.inBubble(t, func(t *testing.T) {
		w := newWorld(t, s.run, plantedBugs[s.bug].inside, tuning(load))
		w.log = s.trace
		err = newFleet(w).runWorkload(load)
		findings = w.findings()
		s.addRaftViolations(w)
	})
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(findings, "\n"))
	}
	checked, done := load.check()
	fmt.Fprintln(s.trace, findings, checked, done)
	s.add(s.run.Kind, distinctFirst(append(findings, checked...))...)
	if enough := k.enough * int(s.run.Virtual/time.Second) / int(shortRun(0).Virtual/time.Second); done < enough {
		s.void(fmt.Sprintf("only %d operations were checked, want at least %d", done, enough))
	}
}

// distinctFirst moves the first finding of each guarantee to the front, because only a few findings are printed.
func distinctFirst(findings []string) []string {
	var firsts, others []string
	seen := map[string]bool{}
	for _, finding := range findings {
		if guarantee, _, _ := strings.Cut(finding, ":"); seen[guarantee] {
			others = append(others, finding)
		} else {
			firsts, seen[guarantee] = append(firsts, finding), true
		}
	}
	return append(firsts, others...)
}

// playService performs a run with the HTTP clients of package harness.
func (s *simulation) playService(t *testing.T) {
	var record harness.Record
	var err error
	s.inBubble(t, func(t *testing.T) {
		w := newWorld(t, s.run, none, nil)
		w.log = s.trace
		f := newFleet(w)
		f.plant = plantedBugs[s.bug].service
		record, err = s.serve(t.Context(), f)
		err = errors.Join(err, f.close())
		s.addRaftViolations(w)
	})
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(s.result.Findings, "\n"))
	}
	verdict, err := record.Judge()
	if err != nil {
		t.Fatal(err)
	}
	record.Print(s.trace, verdict)
	if verdict.Outcome() == harness.Broken {
		t.Fatalf("the harness failed: %s\n%s", verdict.Failure, strings.Join(s.result.Findings, "\n"))
	}
	for _, finding := range verdict.Violations {
		s.add(finding.Rule, finding.String())
	}
	if *recordTo != "" && len(verdict.Violations) > 0 {
		keep(t, *recordTo, record, verdict)
	}
	s.void(verdict.Void...)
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
func (s *simulation) serve(ctx context.Context, f *fleet) (harness.Record, error) {
	if s.run.Disks == swarm.Files && *storeIn != "" {
		if err := f.storeIn(*storeIn); err != nil {
			return harness.Record{}, err
		}
	}
	l, err := newLinks(f)
	if err != nil {
		return harness.Record{}, err
	}
	transport := f.transport()
	defer transport.CloseIdleConnections()
	faults := serviceFaults(f, l, f.operator(transport))
	config := harness.Config{
		Time: s.run.Virtual, Quiet: s.run.Quiet, Calm: calm, Seed: s.run.Seed, Clients: s.run.Clients, Rate: s.run.Rate, Period: s.run.Period,
		General: harness.DefaultGeneral, Workloads: s.run.Workloads, Nemeses: f.possible(faults), Command: s.run.Command(),
	}
	h, err := harness.New(config, f, faults, transport, s.trace, s.trace)
	if err != nil {
		return harness.Record{}, err
	}
	if err := h.Play(ctx); err != nil {
		return harness.Record{}, err
	}
	return h.Record(), nil
}

// possible returns the run's faults except the unavailable ones. A ring needs more than three
// nodes, and disk faults need the overlay.
func (w *world) possible(all []nemesis.Nemesis) []string {
	return slices.DeleteFunc(w.run.Faults(), func(name string) bool {
		at := slices.IndexFunc(all, func(fault nemesis.Nemesis) bool { return fault.Name() == name })
		return at >= 0 && all[at].Available() != nil
	})
}

// addRaftViolations adds the violations of Raft's invariants to the result. They precede the other
// findings, which they may have caused.
func (s *simulation) addRaftViolations(w *world) {
	for _, violation := range w.safety.TakeViolations() {
		fmt.Fprintln(s.trace, violation)
		s.add(string(violation.Rule), violation.String())
	}
	elections, commits := w.safety.Observed()
	fmt.Fprintf(s.trace, "checked Raft's invariants on %d elections and %d committed entries\n", elections, commits)
}

// add records violations of a rule.
func (s *simulation) add(rule string, findings ...string) {
	if len(findings) == 0 {
		return
	}
	s.result.Outcome = swarm.Violation
	if !slices.Contains(s.result.Rules, rule) {
		s.result.Rules = append(s.result.Rules, rule)
	}
	s.result.Findings = append(s.result.Findings, findings...)
}

// void records why the run is inconclusive, unless it found a violation.
func (s *simulation) void(reasons ...string) {
	if len(reasons) > 0 && s.result.Outcome == swarm.Pass {
		s.result.Outcome = swarm.Void
		s.result.Findings = append(s.result.Findings, reasons...)
	}
}
