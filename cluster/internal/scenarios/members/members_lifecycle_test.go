package members

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestClusterLifeCycleUnderLoad runs a cluster's life cycle under load: two members join, one
// fails permanently and is replaced, all restart in turn, the cluster shrinks, and all members
// change address, first in turn and then at once. No acknowledged write is lost. Until the last
// step stops all nodes, writes never stall for longer than an election.
func TestClusterLifeCycleUnderLoad(t *testing.T) {
	tier.Slow(t)
	tune := func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		cfg.ReplaceAfter, cfg.SnapshotEntries, cfg.TrailingLogs = 15*time.Second, 200, 20
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		w := &walk{Virtual: v, random: rand.New(rand.NewPCG(1, 5)), acknowledged: map[string]uint64{}, refused: map[string]error{}}
		w.Leader()
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for _, id := range []string{"a", "d"} {
			random := rand.New(rand.NewPCG(w.random.Uint64(), 6))
			clients.Go(func() { w.write(ctx, id, 0, random) })
		}
		clients.Go(func() { w.readLinearizably(ctx, "b") })
		measuring, measured := context.WithCancel(t.Context())
		clients.Go(func() { w.measure(measuring) })

		v.Join("d")
		v.Join("e")
		v.AwaitMembers("a* b* c* d e")

		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), "c"); err != nil {
			t.Fatal(err)
		}
		v.Net.Crash("c")
		w.Stop("c")
		v.AwaitMembers("a* b* c d* e")
		if err := v.Nodes["e"].RemoveMember(testcluster.Within(t, time.Minute), "c"); err != nil {
			t.Fatal(err)
		}

		for _, id := range []string{"a", "b", "d", "e"} {
			w.Stop(id)
			time.Sleep(3 * time.Second)
			w.back(id, "7000")
		}

		if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, time.Minute), "e"); err != nil {
			t.Fatal(err)
		}
		w.Stop("e")
		v.AwaitMembers("a* b* d*")

		for i, id := range []string{"a", "b", "d"} {
			w.Stop(id)
			v.Peers[i].Address = v.Peers[i].ID + ":8000"
			w.back(id, "8000")
		}

		measured()
		for _, id := range []string{"a", "b", "d"} {
			w.Stop(id)
		}
		moveAll(v, "9000")
		v.Start("a")
		v.Start("b")
		v.Join("d", at("d:9000"))
		v.Set("d", 0)
		time.Sleep(10 * time.Second)
		stop()
		clients.Wait()
		w.check()
		if w.longest > 2*cluster.DefaultHeartbeatTimeout+cluster.DefaultElectionTimeout {
			t.Errorf("writes stood still for %v", w.longest)
		}
	})
}

// walk is the state of the run and its clients.
type walk struct {
	chaos
	// longest is the longest time without an acknowledged write.
	longest time.Duration
}

// back restarts a node and waits until it is ready.
func (w *walk) back(id, port string) {
	if id == "d" || id == "e" {
		w.Join(id, at(id+":"+port))
	} else {
		w.Start(id)
	}
	if err := w.Node(id).WaitReady(testcluster.Within(w.T, time.Minute)); err != nil {
		w.T.Fatal(err)
	}
}

// measure writes through any available node, and records the longest stall.
func (w *walk) measure(ctx context.Context) {
	for last := time.Now(); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for _, id := range []string{"a", "b", "d"} {
			node := w.Node(id)
			if node == nil {
				continue
			}
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			_, err := node.Set(attempt, tree.Path{"measured"}, 1)
			cancel()
			if err == nil {
				w.longest, last = max(w.longest, time.Since(last)), time.Now()
			}
		}
	}
}
