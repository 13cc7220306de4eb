package world

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Workload generates and checks the operations of one run. If it also has a method
// Tune(*cluster.Config), that method adjusts the configuration of each node.
type Workload interface {
	// Step performs one operation of a client. It selects its calls with [Client.Choose], so that a round can restrict them.
	Step(c *Client, n Node)
	// ReadBack reads one node's final state, after healing and after the last write.
	ReadBack(c *Client, n Node)
	// Check returns the violations and the number of checked operations. It is called outside the
	// bubble, because virtual time would not advance during a search.
	Check() (findings []string, done int)
}

// Covered is a workload whose runs are conclusive only if they reach certain situations.
type Covered interface {
	// Coverage describes what the run has reached, and reports whether that is enough.
	Coverage() (summary string, enough bool)
}

// Tuning returns the workload's adjustment of the node configuration, or nil.
func Tuning(load Workload) func(*cluster.Config) {
	if load, cares := load.(interface{ Tune(*cluster.Config) }); cares {
		return load.Tune
	}
	return nil
}

// startClients runs the clients until the returned function is called, which waits for them.
func (w *World) startClients(load Workload) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for i := range w.Run.Clients {
		c := w.NewClient(i)
		clients.Go(func() { c.work(ctx, load) })
	}
	if w.Run.Seed%4 == 0 { // the other seeds keep their few clients, which some bugs need
		clients.Go(func() { w.playRounds(ctx, load, maxRounds, w.Run.Virtual/(2*maxRounds)) })
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// readBack requires that all nodes have recovered, and lets the workload read each.
func (w *World) readBack(load Workload) {
	w.CheckRecovery()
	for i, id := range w.NodeIDs() {
		c := w.NewClient(500 + i)
		c.Home = id
		load.ReadBack(c, w.Wrap(w.Node(id)))
	}
}

// WorkloadKind is a kind of run that calls the Go API.
type WorkloadKind struct {
	// Load returns a new workload.
	Load func() Workload
	// Enough is the number of operations that a short run needs to be conclusive.
	Enough int
	// Period is the default interval between faults. If it is 0, the workload or the fleet decides.
	Period time.Duration
}

// StoreFor gives the nodes simulated disks, if that is possible and the run has one of the faults.
func (f *Fleet) StoreFor(faults []nemesis.Nemesis) error {
	if f.StoreDir == "" || !slices.ContainsFunc(faults, func(fault nemesis.Nemesis) bool { return slices.Contains(f.Run.Nemeses, fault.Name()) }) {
		return nil
	}
	return f.StoreIn(f.StoreDir)
}

// Equipped is a workload that sets up the nodes' storage itself, and has faults of its own.
type Equipped interface {
	// Equip is called before any node starts. transport is that of the HTTP clients.
	Equip(f *Fleet, transport http.RoundTripper) ([]nemesis.Nemesis, error)
}

// equipFor prepares the fleet for a workload, and returns the workload's own faults.
func (f *Fleet) equipFor(load Workload, transport http.RoundTripper) ([]nemesis.Nemesis, error) {
	if load, ok := load.(Equipped); ok {
		return load.Equip(f, transport)
	}
	return nil, f.StoreFor(DiskFaults(f))
}

// RunWorkload starts the nodes, runs a workload of the Go API under the run's faults and then in rounds, and stops the nodes.
// Violations become findings. An error means that the harness failed.
func (f *Fleet) RunWorkload(load Workload) (err error) {
	defer func() { err = errors.Join(err, f.Close()) }()
	transport := f.Transport()
	defer transport.CloseIdleConnections()
	own, err := f.equipFor(load, transport)
	if err != nil {
		return err
	}
	l, err := NewLinks(f)
	if err != nil {
		return err
	}
	all := append(ServiceFaults(f, l, f.Operator(transport)), own...)
	faults, err := nemesis.Choose(all, f.Possible(all))
	if err != nil {
		return err
	}
	if err := f.Each(f.NodeIDs(), f.Start); err != nil || !f.AwaitAllReady() {
		return err
	}
	stopClients := f.startClients(onOwnClocks{load, f})
	ctx, cancel := context.WithTimeout(context.Background(), f.Run.Virtual)
	defer cancel()
	err = f.schedule(append(faults, nemesis.OfMirrors(f, l.ZonedLinks)...)).Run(ctx)
	ready := err == nil && f.AwaitAllReady()
	time.Sleep(time.Second)
	if stopClients(); ready {
		f.playHealed(onOwnClocks{load, f})
	}
	if f.ReportCrashes(); ready {
		f.readBack(load)
	}
	return err
}

// playHealed plays the rounds after the faults. It first compares the replicas, because a round could overwrite a difference.
func (w *World) playHealed(load Workload) {
	comparing, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	w.compare(comparing, 0)
	playing, cancel := context.WithTimeout(context.Background(), w.Run.Virtual)
	defer cancel()
	w.playRounds(playing, load, 0, 0)
}

// ReportCrashes turns the unexpected stops of nodes into findings.
func (f *Fleet) ReportCrashes() {
	for _, crash := range f.Crashes() {
		f.reportStop(crash.Node, crash.Status)
	}
}

// onOwnClocks runs each operation with the clocks of its node.
type onOwnClocks struct {
	Workload
	fleet *Fleet
}

func (o onOwnClocks) Step(c *Client, n Node) {
	defer o.fleet.Enter(n.Status().ID)()
	o.Workload.Step(c, n)
}

// LongestRun limits runs of the Go API kinds, because checking them takes superlinear time.
const LongestRun = 30 * time.Second
