package swarm

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Service is the kind of run that uses the same HTTP clients, faults and checkers as real
// processes.
const Service = "service"

// The storage types of simulated nodes.
const (
	Memory = "memory"
	Files  = "files"
)

// None is the fault name that selects no faults.
const None = "none"

// NoMirrors is the value of Run.Mirrors for a run without mirrors, because zero means unset.
const NoMirrors = -1

// MaxMirrors is the largest number of mirrors in a run.
const MaxMirrors = 16

// Run holds the parameters of one simulated run. A zero field is unset.
type Run struct {
	// Seed determines all random choices.
	Seed uint64
	// Kind is Service, or the name of a workload that calls the Go API.
	Kind string
	// Virtual is the maximum duration of the fault phase, in virtual time.
	Virtual time.Duration
	// Quiet is the idle period after each busy minute of a Service run.
	Quiet time.Duration
	// Heartbeat is the nodes' heartbeat timeout.
	Heartbeat time.Duration
	// Nodes and Clients are counts. Rate is the total number of operations per second of a
	// Service run, and Period is the interval between faults.
	Nodes, Clients, Rate int
	Period               time.Duration
	// Mirrors is the number of mirrors beside the nodes, or NoMirrors.
	Mirrors int
	// Workloads apply only to Service runs. Nemeses are the faults to choose from.
	Workloads, Nemeses []string
	// Disks is the storage of a Service run: Memory, or Files on a simulated disk that loses
	// unsynced data when its node is killed.
	Disks string
	// SnapshotEntries and TrailingLogs configure the nodes.
	SnapshotEntries, TrailingLogs uint64
}

// Over returns drawn, overridden by the fields that are set in r.
func (r Run) Over(drawn Run) Run {
	drawn = drawn.withMirrors(cmp.Or(r.Mirrors, drawn.Mirrors))
	return Run{
		Seed:            cmp.Or(r.Seed, drawn.Seed),
		Kind:            cmp.Or(r.Kind, drawn.Kind),
		Virtual:         cmp.Or(r.Virtual, drawn.Virtual),
		Quiet:           cmp.Or(r.Quiet, drawn.Quiet),
		Heartbeat:       cmp.Or(r.Heartbeat, drawn.Heartbeat),
		Nodes:           cmp.Or(r.Nodes, drawn.Nodes),
		Mirrors:         drawn.Mirrors,
		Clients:         cmp.Or(r.Clients, drawn.Clients),
		Rate:            cmp.Or(r.Rate, drawn.Rate),
		Period:          cmp.Or(r.Period, drawn.Period),
		Workloads:       given(r.Workloads, drawn.Workloads),
		Nemeses:         given(r.Nemeses, drawn.Nemeses),
		Disks:           cmp.Or(r.Disks, drawn.Disks),
		SnapshotEntries: cmp.Or(r.SnapshotEntries, drawn.SnapshotEntries),
		TrailingLogs:    cmp.Or(r.TrailingLogs, drawn.TrailingLogs),
	}
}

func given(list, drawn []string) []string {
	if len(list) > 0 {
		return list
	}
	return drawn
}

// Faults returns the names of the faults.
func (r Run) Faults() []string {
	return slices.DeleteFunc(slices.Clone(r.Nemeses), func(name string) bool { return name == None })
}

// Bind defines a flag for each field except Seed.
func (r *Run) Bind(flags *flag.FlagSet) {
	flags.StringVar(&r.Kind, "kind", r.Kind, "service (HTTP clients, as with real processes), or a workload that calls the Go API")
	flags.DurationVar(&r.Virtual, "virtual", r.Virtual, "maximum duration of the fault phase, in virtual time")
	flags.DurationVar(&r.Quiet, "quiet", r.Quiet, "idle period without operations or faults after each busy minute")
	flags.DurationVar(&r.Heartbeat, "heartbeat", r.Heartbeat, "heartbeat timeout of the nodes")
	flags.IntVar(&r.Nodes, "nodes", r.Nodes, "number of nodes")
	flags.Func("mirrors", "the `number` of mirrors, which get clients and are restarted throughout; 0 means none", r.setMirrors)
	flags.IntVar(&r.Clients, "clients", r.Clients, "number of clients")
	flags.IntVar(&r.Rate, "rate", r.Rate, "operations per second, over all clients")
	flags.DurationVar(&r.Period, "period", r.Period, "interval between faults")
	flags.Var((*names)(&r.Workloads), "workload", "comma-separated workloads, or all")
	flags.Var((*names)(&r.Nemeses), "nemesis", "comma-separated faults, or none; repeat a name to make it more frequent")
	flags.StringVar(&r.Disks, "disks", r.Disks, "storage of the nodes: memory, or files, which lose unsynced data in a kill")
	flags.Uint64Var(&r.SnapshotEntries, "snapshot-entries", r.SnapshotEntries, "number of log entries between snapshots")
	flags.Uint64Var(&r.TrailingLogs, "trailing-logs", r.TrailingLogs, "number of log entries kept after a snapshot")
}

func (r *Run) setMirrors(text string) error {
	count, err := strconv.Atoi(text)
	if err != nil || count < 0 || count > MaxMirrors {
		return fmt.Errorf("want 0 to %d", MaxMirrors)
	}
	r.Mirrors = cmp.Or(count, NoMirrors)
	return nil
}

// Args returns the flags that set all fields except Seed.
func (r Run) Args() []string {
	var args []string
	add := func(name, value string) {
		if value != "" && value != "0" && value != "0s" {
			args = append(args, "-"+name, value)
		}
	}
	add("kind", r.Kind)
	add("virtual", r.Virtual.String())
	add("quiet", r.Quiet.String())
	add("heartbeat", r.Heartbeat.String())
	add("nodes", strconv.Itoa(r.Nodes))
	if r.Mirrors != 0 {
		args = append(args, "-mirrors", strconv.Itoa(max(r.Mirrors, 0)))
	}
	add("clients", strconv.Itoa(r.Clients))
	add("rate", strconv.Itoa(r.Rate))
	add("period", r.Period.String())
	add("workload", strings.Join(r.Workloads, ","))
	add("nemesis", strings.Join(r.Nemeses, ","))
	add("disks", r.Disks)
	add("snapshot-entries", strconv.FormatUint(r.SnapshotEntries, 10))
	add("trailing-logs", strconv.FormatUint(r.TrailingLogs, 10))
	return args
}

// Command returns the command line that repeats the run.
func (r Run) Command() string {
	return fmt.Sprintf("go -C jepsen-like run . simulate -seeds %d %s", r.Seed, strings.Join(r.Args(), " "))
}

// String describes the run in a few words.
func (r Run) String() string {
	text := fmt.Sprintf("%s, %d nodes, %d clients, faults %s", r.Kind, r.Nodes, r.Clients, strings.Join(r.Nemeses, ","))
	if r.Mirrors > 0 {
		text += fmt.Sprintf(", %d mirrors", r.Mirrors)
	}
	if r.Kind == Service {
		text += ", on " + r.Disks + ", workloads " + strings.Join(r.Workloads, ",")
	}
	return text
}

// names is a flag with comma-separated names.
type names []string

func (n *names) String() string { return strings.Join(*n, ",") }

func (n *names) Set(text string) error {
	*n = strings.Split(text, ",")
	return nil
}

// shortest is the minimum duration when shrinking. A shorter run would end before its first faults.
const shortest = 2 * time.Second

// Smaller returns the runs that are one shrinking step smaller than r, largest reduction first.
// Repeated shrinking terminates.
func (r Run) Smaller() (smaller []Run) {
	add := func(possible bool, change func(*Run)) {
		if next := r; possible {
			change(&next)
			smaller = append(smaller, next)
		}
	}
	for _, virtual := range []time.Duration{r.Virtual / 2, r.Virtual * 3 / 4} {
		add(virtual >= shortest, func(next *Run) { next.Virtual = virtual.Truncate(100 * time.Millisecond) })
	}
	for i := range r.Nemeses {
		rest := given(slices.Concat(r.Nemeses[:i], r.Nemeses[i+1:]), []string{None})
		add(!slices.Equal(r.Nemeses, []string{None}), func(next *Run) { next.Nemeses = rest })
	}
	for i := range r.Workloads {
		add(len(r.Workloads) > 1, func(next *Run) { next.Workloads = slices.Concat(r.Workloads[:i], r.Workloads[i+1:]) })
	}
	add(r.Mirrors > 0, func(next *Run) { next.Mirrors = NoMirrors })
	add(r.Mirrors > 1, func(next *Run) { next.Mirrors = 1 })
	add(r.Nodes > 3, func(next *Run) { next.Nodes = 3 })
	clients := max(r.Clients/2, r.Nodes) // each node keeps a client
	add(clients < r.Clients, func(next *Run) { next.Clients = clients })
	return smaller
}

// Outcome is the result of a run in one word.
type Outcome string

// The outcomes. A run reports Begun when it starts. If it reports nothing else, its process died,
// which is a Crash.
const (
	Pass      Outcome = "PASS"
	Violation Outcome = "FAIL"
	Void      Outcome = "VOID"
	Crash     Outcome = "CRASH"
	Begun     Outcome = "BEGUN"
)

// Result is the result of a run.
type Result struct {
	Run     Run
	Outcome Outcome
	// Rules lists each violated rule once, or the reasons why the run is void.
	Rules []string
	// Findings describe the violations.
	Findings []string
	// Virtual is the virtual time that the run covered.
	Virtual time.Duration
	// Records is the length of the run's trace, and Trace is its hash.
	Records int
	Trace   string
}

// Failed reports whether the run found a violation or crashed.
func (r Result) Failed() bool { return r.Outcome == Violation || r.Outcome == Crash }

// Write stores the result in a file.
func (r Result) Write(path string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("result of seed %d: %w", r.Run.Seed, err)
	}
	return os.WriteFile(path, text, 0o644)
}

// Read returns the result that is stored in a file.
func Read(path string) (Result, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Result{}, err
	}
	var r Result
	if err := json.Unmarshal(text, &r); err != nil {
		return Result{}, fmt.Errorf("result %s: %w", path, err)
	}
	return r, nil
}
