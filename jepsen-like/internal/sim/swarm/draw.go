package swarm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Menu lists the choices for a run.
type Menu struct {
	// Kinds are the kinds of runs. Repeating a name makes it more likely.
	Kinds []string
	// Workloads are the workloads of the kind Service.
	Workloads []string
	// Faults lists the faults of each kind.
	Faults map[string][]string
	// OnFiles are the faults that need the storage Files, and OfAll those that stop all nodes at
	// once.
	OnFiles, OfAll []string
	// Named are the faults and kinds that no seed chooses. They run only if a flag names them.
	Named []string
	// Always lists the faults that every seed of a kind has, beside those that it chooses.
	Always map[string][]string
	// Longest limits the duration of some kinds.
	Longest map[string]time.Duration
}

// The sizes to choose from. Small ones make rare states common: with a snapshot every 5 entries,
// any node that was briefly down needs one. The large ones still give a log that loads quickly.
var (
	nodes           = []int{3, 3, 5}
	mirrors         = []int{NoMirrors, NoMirrors, NoMirrors, NoMirrors, 2, 3}
	clientsOfNode   = []int{1, 2, 3, 4}
	rates           = []int{40, 80, 160, 320}
	periods         = []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second, 4 * time.Second}
	snapshotEntries = []uint64{5, 5, 50, 200, 1000}
	disks           = []string{Memory, Files}
	trailingLogs    = []uint64{1, 1, 10, 50, 400}
)

// leastFaults and mostFaults bound the number of fault types in a run.
const (
	leastFaults = 2
	mostFaults  = 8
)

// leastPeriodOfAll gives a cluster that stopped entirely the time to restart, elect a leader and
// serve clients before it stops again.
const leastPeriodOfAll = 2 * time.Second

// leastRateOfWorkload is the operations per second that a run has for each of its workloads. With fewer, a workload's
// calls seldom conflict or overlap a fault, and a run of 20 s is inconclusive.
const leastRateOfWorkload = 16

// Draw returns the run of a seed. If kind is not empty, the run has that kind.
func Draw(seed uint64, kind string, menu Menu) Run {
	random := rand.New(rand.NewPCG(seed, 4))
	run := Run{
		Seed:            seed,
		Kind:            pick(random, menu.withoutNamed(menu.Kinds)),
		Nodes:           pick(random, nodes),
		Rate:            pick(random, rates),
		Period:          pick(random, periods),
		SnapshotEntries: pick(random, snapshotEntries),
		TrailingLogs:    pick(random, trailingLogs),
	}
	if kind != "" {
		run.Kind = kind
	}
	run.Clients = run.Nodes * pick(random, clientsOfNode)
	run.Workloads = some(random, menu.Workloads, 1, len(menu.Workloads))
	run.Rate = max(run.Rate, leastRateOfWorkload*len(run.Workloads))
	run.Nemeses = some(random, menu.Faults[run.Kind], leastFaults, mostFaults)
	run.Nemeses = menu.withoutNamed(run.Nemeses)
	for _, name := range menu.Always[run.Kind] {
		if !slices.Contains(run.Nemeses, name) {
			run.Nemeses = append(run.Nemeses, name)
		}
	}
	run.Disks = pick(random, disks)
	run = run.withMirrors(pick(random, mirrors))
	if run.hasAny(menu.OnFiles) {
		run.Disks = Files
	}
	if run.hasAny(menu.OfAll) {
		run.Period = max(run.Period, leastPeriodOfAll)
	}
	if run.Kind != Service {
		run.Workloads, run.Rate, run.Period, run.Disks = nil, 0, 0, ""
	}
	return run
}

// withoutNamed returns the names that a seed may choose.
func (m Menu) withoutNamed(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(m.Named, name) })
}

const (
	// fullTime is the longest run that keeps its full rate of operations and faults.
	fullTime = time.Minute
	// leastRate ensures that each fault of a long run overlaps some operations.
	leastRate = 8
	// mostPeriod limits the fault period. With longer faults, the quorum would be lost for longer
	// than the availability rule allows.
	mostPeriod = 4 * time.Second
	// quiet is the idle period after each busy minute of a long run. Idle time is cheap to
	// simulate, and exercises leases, snapshots and idle streams.
	quiet = 4 * time.Minute
	// slowHeartbeat is the heartbeat timeout of runs with idle periods, whose cost is mostly
	// heartbeats.
	slowHeartbeat = 500 * time.Millisecond
)

// Lasting returns the run with the given duration. To keep a long run cheap, it lowers the rates of
// operations and faults, and adds idle periods beyond five minutes.
func (r Run) Lasting(virtual time.Duration) Run {
	r.Virtual = virtual
	if virtual > fullTime {
		slow := float64(fullTime) / float64(virtual)
		r.Rate = min(r.Rate, max(int(float64(r.Rate)*slow), leastRate))
		r.Period = max(r.Period, min(time.Duration(float64(r.Period)/slow), mostPeriod))
	}
	if virtual > fullTime+quiet && r.Kind == Service {
		r.Quiet, r.Heartbeat = quiet, slowHeartbeat
	}
	return r
}

// Within limits the run's duration to what its kind allows.
func (m Menu) Within(run Run) Run {
	if longest := m.Longest[run.Kind]; longest > 0 {
		run.Virtual = min(run.Virtual, longest)
	}
	return run
}

// withMirrors returns the run with count mirrors and enough clients for them. Mirrors are often
// down, so one client per node would leave too few to conflict with each other.
func (r Run) withMirrors(count int) Run {
	if r.Mirrors = count; count > 0 {
		r.Clients = max(r.Clients, 2*r.Nodes)
	}
	return r
}

// hasAny reports whether the run has one of the faults.
func (r Run) hasAny(faults []string) bool {
	return slices.ContainsFunc(r.Nemeses, func(name string) bool { return slices.Contains(faults, name) })
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// some chooses between least and most distinct names, in menu order.
func some(random *rand.Rand, from []string, least, most int) []string {
	n := min(least+random.IntN(most-least+1), len(from))
	places := random.Perm(len(from))[:n]
	slices.Sort(places)
	var drawn []string
	for _, place := range places {
		drawn = append(drawn, from[place])
	}
	return drawn
}

// ErrUnknown is matched by the error of Check.
var ErrUnknown = errors.New("not available in simulations")

// Check returns an error if given names a kind, storage or fault that the menu lacks. If given has
// no kind, its faults must be available in every kind.
func (m Menu) Check(given Run) error {
	kinds := m.Kinds
	if given.Kind != "" {
		kinds = []string{given.Kind}
	}
	if !subset(kinds, m.Kinds) {
		return unknown("kind", given.Kind, m.Kinds)
	}
	if given.Disks != "" && !slices.Contains(disks, given.Disks) {
		return unknown("disks", given.Disks, disks)
	}
	for _, name := range given.Nemeses {
		for _, kind := range kinds {
			if name != None && !slices.Contains(m.Faults[kind], name) {
				return fmt.Errorf("kind %s: %w", kind, unknown("nemesis", name, m.Faults[kind]))
			}
		}
	}
	return nil
}

func subset(names, of []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(of, name) })
}

func unknown(flag, name string, known []string) error {
	known = slices.Compact(slices.Sorted(slices.Values(known)))
	return fmt.Errorf("%w: -%s is %q, want one of %s", ErrUnknown, flag, name, strings.Join(known, ", "))
}
