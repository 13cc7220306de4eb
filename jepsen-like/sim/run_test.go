package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/overlay/seeded"
	"example.com/gstate/jepsen-like/swarm"
	"example.com/gstate/jepsen-like/tier"
)

var (
	seeds   = flag.Int("seeds", 0, "number of seeds for each workload; 0 uses the default of the test tier")
	first   = flag.Uint64("first", 1, "the first of the seeds")
	showLog = flag.Bool("log", false, "show the faults and the log of the nodes of a run that failed")
)

func seedCount() int { return cmp.Or(*seeds, tier.Pick(1, 3)) }

// workload generates and checks the operations of one run.
type workload interface {
	// step performs one operation of a client.
	step(c *client, n node)
	// readBack reads one node's final state, after healing and after the last write.
	readBack(c *client, n node)
	// check returns the violations and the number of checked operations. It is called outside the
	// bubble, because virtual time would not advance during a search.
	check() (findings []string, done int)
}

// clientsOfNode is the number of clients per home node.
const clientsOfNode = 3

// runLoad runs a workload and returns the violations.
func runLoad(t *testing.T, run swarm.Run, load workload, b bug) (findings []string, done int) {
	synctest.Test(t, func(t *testing.T) {
		seedBubble(t, run)
		w := newWorld(t, run, b, tuning(load))
		if err := newFleet(w).runWorkload(load); err != nil {
			t.Errorf("the harness failed: %v", err)
		}
		findings = w.findings()
	})
	checked, done := load.check()
	return append(findings, checked...), done
}

// seedBubble seeds the bubble, if the binary supports that.
func seedBubble(t *testing.T, run swarm.Run) {
	if err := seeded.Bubble(run.Seed); err != nil {
		t.Log(err)
	}
}

// tuning returns the workload's adjustment of the node configuration, or nil.
func tuning(load workload) func(*cluster.Config) {
	if load, cares := load.(interface{ tune(*cluster.Config) }); cares {
		return load.tune
	}
	return nil
}

// startClients runs the clients until the returned function is called, which waits for them.
func (w *world) startClients(load workload) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for i := range w.run.Clients {
		c := w.client(i)
		clients.Go(func() { c.run(ctx, load) })
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// readBack requires that all nodes have recovered, and lets the workload read each.
func (w *world) readBack(load workload) {
	w.recover()
	for i, id := range w.nodeIDs() {
		c := w.client(500 + i)
		c.home = id
		load.readBack(c, w.bug(correct{w.node(id)}))
	}
}

// client returns a client. Its home is a mirror if there are any.
func (w *world) client(number int) *client {
	homes := w.mirrors
	if len(homes) == 0 {
		homes = w.nodeIDs()
	}
	return &client{
		world: w, process: number, home: homes[number%len(homes)],
		random: rand.New(rand.NewPCG(w.run.Seed, uint64(100+number))),
	}
}

// runKind is a kind of run that calls the Go API.
type runKind struct {
	load func() workload
	// enough is the number of operations that a short run needs to be conclusive.
	enough int
}

var kinds = map[string]runKind{
	"lists":     {func() workload { return &lists{} }, 150},
	"bookings":  {func() workload { return &bookings{} }, 150},
	"registers": {func() workload { return freshRegisters() }, 300},
	"counter":   {func() workload { return &counter{} }, 300},
	"leases":    {func() workload { return &leases{} }, 50},
	"locks":     {func() workload { return newMutexes() }, 12},
	"history":   {func() workload { return newPast(uint64(cmp.Or(*absence, usualAbsence))) }, 300},
	"watches":   {func() workload { return newWatches() }, 300},
}

// recipeKinds are the kinds that the simulate command runs under recipeFaults. The others have
// basicFaults.
var recipeKinds = map[string]runKind{
	"semaphores": {func() workload { return newSemaphores() }, 12},
	"rwlocks":    {func() workload { return newRWMutexes() }, 12},
	"elections":  {func() workload { return &elections{} }, 3},
	"partitions": {func() workload { return &partitions{} }, 10},
	"schedules":  {func() workload { return newSchedules() }, 5},
	"tasks":      {func() workload { return &tasks{} }, 10},
	"ids":        {func() workload { return newIDs() }, 20},
	"reactions":  {func() workload { return &reactions{} }, 10},
}

func init() { maps.Copy(kinds, recipeKinds) }

// holds runs a workload with all seeds, and fails on any violation.
func holds(t *testing.T, name string) {
	for i := range uint64(seedCount()) {
		seed := *first + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			findings, done := runLoad(t, shortRun(seed), kinds[name].load(), none)
			t.Logf("%d operations were checked", done)
			if done < kinds[name].enough {
				findings = append(findings, fmt.Sprintf("inconclusive: only %d operations were checked", done))
			}
			if len(findings) > 0 {
				explain(t, seed, findings)
			}
		})
	}
}

// explain prints the seed and the violations.
func explain(t *testing.T, seed uint64, findings []string) {
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Errorf("seed %d failed; to reproduce it:\n\tgo test ./jepsen-like/sim -run %s -first %d -seeds 1 -log", seed, test, seed)
	for _, finding := range findings[:min(len(findings), 10)] {
		t.Log(finding)
	}
	t.Logf("%d findings in all", len(findings))
}
