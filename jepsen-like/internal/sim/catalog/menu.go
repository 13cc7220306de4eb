package catalog

import (
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/sim/deploys"
	"example.com/gstate/jepsen-like/internal/sim/disasters"
	"example.com/gstate/jepsen-like/internal/sim/fairness"
	"example.com/gstate/jepsen-like/internal/sim/liveness"
	"example.com/gstate/jepsen-like/internal/sim/networks"
	"example.com/gstate/jepsen-like/internal/sim/outages"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/visibility"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/jepsen-like/internal/sim/zones"
)

// Menu returns the choices for runs. Half of the runs are of the kind service.
func Menu() swarm.Menu {
	names := slices.Sorted(maps.Keys(Workloads(0)))
	m := swarm.Menu{
		Faults: map[string][]string{}, Longest: map[string]time.Duration{},
		OfAll: []string{nemesis.KillAllName, nemesis.PowerCutAllName, nemesis.MoveAllName},
		Named: []string{nemesis.NoShowsName, batchesKind, migrationsKind, reconcilersKind, uniqueKind, visibility.Kind},
	}
	for _, name := range names {
		if !slices.Contains(m.Named, name) {
			m.Kinds = append(m.Kinds, swarm.Service)
		}
		m.Kinds = append(m.Kinds, name)
		m.Faults[name] = world.BasicFaults
		m.Longest[name] = world.LongestRun
	}
	m.Longest["lists"] = longestLists
	m.Kinds = append(m.Kinds, swarm.Service)
	liveness.AddTo(&m)
	for _, share := range workload.All([]string{"a", "b", "c"}) {
		m.Workloads = append(m.Workloads, share.Workload.Name())
	}
	f, l := new(world.Fleet), world.PlaceholderLinks()
	for _, fault := range world.NodeAndNetworkFaults(f, l) {
		if fault.Available() == nil {
			m.Faults[swarm.Service] = append(m.Faults[swarm.Service], fault.Name())
		}
	}
	for _, fault := range world.DiskFaults(f) {
		m.OnFiles = append(m.OnFiles, fault.Name())
	}
	m.Faults[swarm.Service] = append(m.Faults[swarm.Service], m.OnFiles...)
	for _, fault := range slices.Concat(nemesis.OfClocks(f), world.MemberFaults(f, nil)) {
		m.Faults[swarm.Service] = append(m.Faults[swarm.Service], fault.Name())
	}
	for name := range recipeKinds {
		m.Faults[name] = recipeFaults(m.Faults[swarm.Service])
	}
	disasters.AddTo(&m)
	visibility.AddFaultsTo(&m)
	zones.AddTo(&m)
	fairness.AddTo(&m)
	outages.AddTo(&m)
	deploys.AddTo(&m)
	networks.AddTo(&m)
	return m
}

// longestLists is shorter, because the history keeps every read of the growing lists.
const longestLists = 10 * time.Second

// recipeFaults returns those faults of service runs that the recipes tolerate. Their leases rely on
// the rate of monotonic clocks.
func recipeFaults(service []string) []string {
	return slices.DeleteFunc(slices.Clone(service), func(name string) bool {
		return name == nemesis.ClockDriftName || name == nemesis.ClockLeapName
	})
}
