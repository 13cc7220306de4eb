package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
)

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

// recipePeriod is the default interval between faults. It lets a cluster that stopped entirely restart.
const recipePeriod = 2 * time.Second

// storeFor gives the nodes simulated disks, if that is possible and the run has one of the faults.
func (f *fleet) storeFor(faults []nemesis.Nemesis) error {
	if *storeIn == "" || !slices.ContainsFunc(faults, func(fault nemesis.Nemesis) bool { return slices.Contains(f.run.Nemeses, fault.Name()) }) {
		return nil
	}
	return f.storeIn(*storeIn)
}

// throughFleet is like world.through, with the faults of service runs. Each operation of a client
// uses the clocks of its node.
func (s *simulation) throughFleet(f *fleet, load workload) (err error) {
	defer func() { err = errors.Join(err, f.close()) }()
	if err := f.storeFor(diskFaults(f)); err != nil {
		return err
	}
	l, err := newLinks(f)
	if err != nil {
		return err
	}
	transport := f.transport()
	defer transport.CloseIdleConnections()
	all := serviceFaults(f, l, f.operator(transport))
	faults, err := nemesis.Choose(all, s.possible(all))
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

// schedule returns the nemesis of service runs, which logs to the trace.
func (f *fleet) schedule(faults []nemesis.Nemesis) nemesis.Schedule {
	no := func() bool { return false }
	return nemesis.Schedule{
		Faults: faults, Nodes: f.IDs(), Mirrors: f.mirrors, Period: cmp.Or(f.run.Period, recipePeriod), Rests: no, Interrupted: no,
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
			fmt.Fprintln(f.log, "at", f.clock(), function, node, detail)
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
