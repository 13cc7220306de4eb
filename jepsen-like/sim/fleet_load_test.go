package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
)

// basicFaults are the faults that every workload of the Go API tolerates. They leave the members,
// disks and clocks as they are, on which the checkers' time bounds and the replay of the log rely.
var basicFaults = []string{
	nemesis.KillName, nemesis.RestartName, blackoutName,
	nemesis.PartitionOneName, nemesis.PartitionHalvesName, nemesis.PartitionBridgeName, nemesis.PartitionOneWayName,
	nemesis.LinkSlowName, nemesis.LostRepliesName, nemesis.DeceptionName,
}

// faultAliases maps names that -nemesis accepted in earlier releases to the closest fault.
var faultAliases = map[string]string{
	"crash": nemesis.KillName, "close": nemesis.RestartName, "isolate": nemesis.PartitionOneName,
	"cut": nemesis.PartitionOneWayName, "hold": nemesis.PartitionOneWayName, "delay": nemesis.LinkSlowName,
	"reset": nemesis.LostRepliesName, "lose-replies": nemesis.LostRepliesName, "deceive": nemesis.DeceptionName,
}

// recipeFaults returns those faults of service runs that the recipes tolerate. Their leases rely on
// the rate of monotonic clocks.
func recipeFaults(service []string) []string {
	return slices.DeleteFunc(slices.Clone(service), func(name string) bool {
		return name == nemesis.ClockDriftName || name == nemesis.ClockLeapName
	})
}

// hasTrueClocks reports whether the run has no clock faults.
func (w *world) hasTrueClocks() bool {
	return !slices.ContainsFunc(nemesis.OfClocks(nil), func(fault nemesis.Nemesis) bool { return slices.Contains(w.run.Nemeses, fault.Name()) })
}

// faultPeriod returns the interval between faults. A recipe's default lets a cluster that stopped
// entirely restart, and its leases expire.
func (w *world) faultPeriod() time.Duration {
	if _, ofRecipe := recipeKinds[w.run.Kind]; ofRecipe {
		return cmp.Or(w.run.Period, 2*time.Second)
	}
	return cmp.Or(w.run.Period, time.Second)
}

// storeFor gives the nodes simulated disks, if that is possible and the run has one of the faults.
func (f *fleet) storeFor(faults []nemesis.Nemesis) error {
	if *storeIn == "" || !slices.ContainsFunc(faults, func(fault nemesis.Nemesis) bool { return slices.Contains(f.run.Nemeses, fault.Name()) }) {
		return nil
	}
	return f.storeIn(*storeIn)
}

// equipped is a workload that sets up the nodes' storage itself, and has faults of its own.
type equipped interface {
	// equip is called before any node starts. transport is that of the HTTP clients.
	equip(f *fleet, transport http.RoundTripper) ([]nemesis.Nemesis, error)
}

// equipFor prepares the fleet for a workload, and returns the workload's own faults.
func (f *fleet) equipFor(load workload, transport http.RoundTripper) ([]nemesis.Nemesis, error) {
	if load, ok := load.(equipped); ok {
		return load.equip(f, transport)
	}
	return nil, f.storeFor(diskFaults(f))
}

// runWorkload starts the nodes, runs a workload of the Go API under the run's faults, and stops them.
// Violations become findings. An error means that the harness failed.
func (f *fleet) runWorkload(load workload) (err error) {
	defer func() { err = errors.Join(err, f.close()) }()
	transport := f.transport()
	defer transport.CloseIdleConnections()
	own, err := f.equipFor(load, transport)
	if err != nil {
		return err
	}
	l, err := newLinks(f)
	if err != nil {
		return err
	}
	all := append(serviceFaults(f, l, f.operator(transport)), own...)
	faults, err := nemesis.Choose(all, f.possible(all))
	if err != nil {
		return err
	}
	if err := f.each(f.nodeIDs(), f.Start); err != nil || !f.awaitAllReady() {
		return err
	}
	stopClients := f.startClients(onOwnClocks{load, f})
	ctx, cancel := context.WithTimeout(context.Background(), f.run.Virtual)
	defer cancel()
	err = f.schedule(append(faults, nemesis.OfMirrors(f, l.ZonedLinks)...)).Run(ctx)
	ready := err == nil && f.awaitAllReady()
	time.Sleep(time.Second)
	stopClients()
	if f.reportCrashes(); ready {
		f.readBack(load)
	}
	return err
}

// schedule returns the nemesis of service runs, which logs its faults.
func (f *fleet) schedule(faults []nemesis.Nemesis) nemesis.Schedule {
	no := func() bool { return false }
	return nemesis.Schedule{
		Faults: faults, Nodes: f.IDs(), Mirrors: f.mirrors, Period: f.faultPeriod(), Rests: no, Interrupted: no,
		Random: func(kind nemesis.Kind) *rand.Rand {
			return rand.New(rand.NewPCG(f.run.Seed, 1<<32+uint64(kind[0])<<8+uint64(kind[1])))
		},
		FindLeader: func(context.Context) string {
			leader, _ := f.leader()
			if !slices.Contains(f.IDs(), leader) {
				return ""
			}
			return leader
		},
		Record: func(function history.Function, node, detail string) {
			if f.log != nil {
				fmt.Fprintln(f.log, "at", f.clock(), function, node, detail)
			}
		},
	}
}

// reportCrashes turns the unexpected stops of nodes into findings.
func (f *fleet) reportCrashes() {
	for _, crash := range f.Crashes() {
		f.violate("no node stops without a reason", "%s %s; want it to keep running", crash.Node, crash.Status)
	}
}

// onOwnClocks runs each operation with the clocks of its node.
type onOwnClocks struct {
	workload
	fleet *fleet
}

func (o onOwnClocks) step(c *client, n node) {
	defer o.fleet.enter(n.Status().ID)()
	o.workload.step(c, n)
}
