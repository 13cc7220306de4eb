package recipes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	statusesMatch = "every status comes to match its spec and dependencies"
	writesStay    = "a call writes only the entry for which it began"
	// slowCallMax is long enough for an entry to be replaced or its partition to move during a call.
	slowCallMax = 600 * time.Millisecond
	// reconciledMax is how long a status may be outdated without faults. The longest back-off is 1 minute.
	reconciledMax = time.Minute + takeoverMax + partitionGrace
	// updateMax lets an update outlast a stall and the takeover that follows.
	updateMax = 5 * time.Second
	// quietBursts is the number of bursts of changes after the faults.
	quietBursts = 10
)

// Reconcilers is the workload of recipe.Reconciler. Each member and mirror has a resident instance, every fourth client runs
// instances that come, stall and go, and the other clients change the apps. There is no resync, and the
// residents outlast the faults, because a resync or a takeover would repair a missed change.
type Reconcilers struct {
	ownership.Checker
	// OmitDependOn and Unfenced inject bugs into the function: it declares no dependencies, or writes without its condition.
	OmitDependOn, Unfenced bool

	// mu guards residents and names.
	mu        sync.Mutex
	residents map[*cluster.Node]*instance
	names     int

	// failed has the keys whose last call had an injected fault.
	failed sync.Map
	// lastCaller is the gate of the instance that began the last call.
	lastCaller atomic.Pointer[gate]
	// updates counts the updates that succeeded.
	updates atomic.Int64
}

// Step implements world.Workload.
func (r *Reconcilers) Step(c *world.Client, n world.Node) {
	node := c.Node(n.Status().ID)
	if node == nil {
		return
	}
	r.ensureResident(c, node)
	if c.Role(4) != 1 {
		changeApps(c, n)
		time.Sleep(c.UpTo(200 * time.Millisecond))
		return
	}
	live(c, n, r.serve(c.Wrap(node), node, instanceName(c.Process)))
	r.TryFormer(c, n, partitionName(c.Random.IntN(partitionCount)))
	time.Sleep(c.UpTo(ownership.TTL))
}

// ensureResident starts the node's resident instance, unless it has one. The instance ends with the node or in ReadBack.
func (r *Reconcilers) ensureResident(c *world.Client, node *cluster.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.residents[node] != nil {
		return
	}
	if r.residents == nil {
		r.residents = map[*cluster.Node]*instance{}
	}
	r.names++
	n := c.Wrap(node)
	r.residents[node] = launch(c, n, r.serve(n, node, fmt.Sprint("resident-", r.names)))
}

// serve returns an instance that reconciles the apps. n wraps node.
func (r *Reconcilers) serve(n world.Node, node *cluster.Node, name string) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		apps, err := cluster.NewGroup[app](node, appsPattern)
		if err != nil {
			return err
		}
		partitions := partitionsConfig
		partitions.Failed = func(int, error) {}
		reconciler, err := recipe.NewReconciler(by, tree.Path{"reconciler"}, apps, recipe.ReconcilerConfig{
			Workers: 1 + c.Random.IntN(4), Grace: partitionGrace, Partitions: partitions, Failed: func(string, error) {},
		})
		if err != nil {
			return err
		}
		var periods, running sync.Map
		return reconciler.Run(ctx, name, func(ctx context.Context, entry *recipe.Reconciliation[app]) error {
			if _, overlaps := running.LoadOrStore(entry.Key, true); overlaps {
				c.Violate("an entry has one call at a time", "%s has two calls on %s; want the second to wait", entry.Key, name)
			}
			defer running.Delete(entry.Key)
			if _, known := periods.LoadOrStore([2]uint64{uint64(entry.Index()), entry.Token()}, true); !known {
				r.Grant(c, n, &ownership.Hold{Resource: partitionName(entry.Index()), Token: entry.Token(), Condition: entry.Condition(), Ctx: ctx})
			}
			if !entry.Exists {
				return nil
			}
			r.lastCaller.Store(by.(*gate))
			entry.Value.checkWriters(c, entry.Key)
			return r.withFaults(ctx, c, entry.Key, func() error { return r.reconcile(ctx, c, by, apps.Ref(entry.Key), entry) })
		})
	}
}

// withFaults sometimes delays a call, postpones it, or makes it fail before or after its work. It does not do so in two
// successive calls for a key, so that retries end.
func (r *Reconcilers) withFaults(ctx context.Context, c *world.Client, key string, work func() error) error {
	if _, failed := r.failed.LoadAndDelete(key); failed || c.Random.IntN(4) != 0 {
		return work()
	}
	r.failed.Store(key, true)
	switch c.Random.IntN(6) {
	case 0:
		panic(errInjected)
	case 1:
		return errInjected
	case 2:
		return errors.Join(work(), errInjected)
	case 3:
		return recipe.Postpone(c.UpTo(slowCallMax))
	}
	world.Sleep(ctx, c.UpTo(slowCallMax))
	return work()
}

// reconcile writes the status of an app. It derives the status from the call's value rather than the current one,
// and pauses around the update, so that a change during the call needs another call.
func (r *Reconcilers) reconcile(ctx context.Context, c *world.Client, by recipe.Node, ref cluster.Ref[app], entry *recipe.Reconciliation[app]) error {
	status := entry.Value.wantedStatus(by.Tree(), ref.Path())
	world.Sleep(ctx, c.UpTo(30*time.Millisecond))
	if !r.OmitDependOn {
		for _, path := range entry.Value.dependencies(ref.Path()) {
			entry.DependOn(path)
		}
	}
	change := func(a app) (app, error) { return a.withStatus(status, entry.Token(), entry.Value.Incarnation), nil }

	// The update ignores the loss of the lease, as a paused process would. Only the fence stops it.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), updateMax)
	defer cancel()
	var err error
	switch {
	case r.Unfenced:
		_, err = by.Transact(writing, func(tx *cluster.Tx) error { return ref.UpdateIn(tx, change) })
	case c.Random.IntN(2) == 0:
		_, err = entry.Transact(writing, func(tx *cluster.Tx) error { return updateWithChild(tx, ref, change) })
	default:
		_, err = entry.Update(writing, change)
	}
	if err != nil {
		return err
	}
	r.updates.Add(1)
	world.Sleep(ctx, c.UpTo(10*time.Millisecond))
	return nil
}

// ReadBack requires that the statuses match after the faults, after bursts of changes during which the owners stay, and
// after an owner has stalled in its updates. Only the last node does it.
func (r *Reconcilers) ReadBack(c *world.Client, n world.Node) {
	if !c.IsLast() {
		return
	}
	for _, id := range c.NodeIDs() {
		r.ensureResident(c, c.Node(id))
	}
	matched := awaitStatuses(c, n, "the faults")
	for i := 0; matched && i < quietBursts; i++ {
		changeAppsConcurrently(c, n)
		matched = awaitStatuses(c, n, "a burst of changes")
	}
	if stalled := r.lastCaller.Load(); matched && stalled != nil {
		stalled.close()
		changeAllSpecs(c, n)
		matched = awaitStatuses(c, n, "a stall")
		stalled.open()
		time.Sleep(promptMax) // the former owner sends its updates
	}
	if matched {
		awaitStatuses(c, n, "the end of a stall")
	}
	var stopping sync.WaitGroup
	for _, resident := range r.residents {
		stopping.Go(resident.stop)
	}
	stopping.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r.ReadEnd(ctx, c, n)
}

// Check implements world.Workload.
func (r *Reconcilers) Check() (findings []string, done int) {
	findings, _ = r.Checker.Check()
	return findings, int(r.updates.Load())
}
