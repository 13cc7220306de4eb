package startup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestLeaderThatClosesHandsOverFirst(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		old := v.Leader()
		heir := v.Nodes[v.Follower()]
		began := time.Now()
		v.Stop(old)
		if _, err := heir.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("no write for %v after a clean end of the leader", took)
		}
	})
}

func TestLeaderThatClosesHandsOverToALivingMember(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		old, dead := v.Leader(), v.Follower()
		v.Stop(dead)
		v.Stop(old)
		synctest.Wait() // the old leader may see the new one before that node reports itself
		for id, node := range v.Nodes {
			if leader, _ := node.Leader(); leader != id {
				t.Errorf("%s, the last one, takes %q for the leader", id, leader)
			}
		}
	})
}

func TestShutdownWaitsForWritesUnderWay(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Leader(), v.Follower()
		node := v.Nodes[id]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"warm"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Delay(leader, id, 100*time.Millisecond)
		var writes sync.WaitGroup
		for i := range 10 {
			writes.Go(func() {
				if _, err := node.Set(context.Background(), tree.Path{"k", fmt.Sprint(i)}, i); err != nil {
					t.Errorf("write under way: %v", err)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		if err := node.Shutdown(testcluster.Within(t, time.Minute)); err != nil {
			t.Error(err)
		}
		writes.Wait()
		if _, err := node.Set(context.Background(), tree.Path{"late"}, 1); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("a write after Shutdown: %v", err)
		}
	})
}

func TestWriteUnderWayWhenTheNodeClosesHasAnUnknownOutcome(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Leader(), v.Follower()
		node := v.Nodes[id]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"warm"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Hold(leader, id)
		written := make(chan error, 1)
		go func() {
			_, err := node.Set(context.Background(), tree.Path{"a"}, 1)
			written <- err
		}()
		time.Sleep(50 * time.Millisecond)
		node.Close()
		if err := <-written; !errors.Is(err, cluster.ErrOutcomeUnknown) || !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("%v, want ErrOutcomeUnknown and ErrClosed", err)
		}
	})
}

// TestNodesCloseUnderLoad restarts the nodes in turn under write load. The synctest bubble detects
// leaked goroutines and deadlocks.
func TestNodesCloseUnderLoad(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		var done atomic.Int64
		for round := range tier.Pick(6, 30) {
			id := v.Peers[round%3].ID
			var writers sync.WaitGroup
			for _, node := range v.Nodes {
				for w := range 8 {
					writers.Go(func() {
						for i := range 20 {
							_, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"k", fmt.Sprint(w)}, i+round)
							switch {
							case err == nil:
								done.Add(1)
							case errors.Is(err, cluster.ErrClosed):
								return
							default:
								t.Errorf("write while another node closes: %v", err)
							}
							time.Sleep(time.Millisecond)
						}
					})
				}
			}
			time.Sleep(time.Duration(round) * time.Millisecond)
			v.Stop(id)
			v.Start(id)
			writers.Wait()
			v.Leader()
		}
		v.Converged()
		if done.Load() < tier.Pick[int64](1000, 5000) {
			t.Errorf("only %d writes were made", done.Load())
		}
	})
}

func TestCloseMayBeCalledByManyAtOnce(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		var closers sync.WaitGroup
		for range 5 {
			closers.Go(func() {
				node.Close()
				<-node.Done()
			})
		}
		closers.Wait()
		if node.Err() != nil || node.Status().Role != cluster.RoleStopped {
			t.Errorf("a closed node is %v: %v", node.Status().Role, node.Err())
		}
		if node.Tree() == nil || len(node.Members()) != 1 {
			t.Error("a closed node does not return its last state")
		}
	})
}

// TestLeaderThatClosesIsNotHeldUpByItsTransfer covers a transfer future that never completes
// because the disk hangs. hashicorp/raft#696 is another cause of the same hang.
func TestLeaderThatClosesIsNotHeldUpByItsTransfer(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		old, letGo := scenarios.HangLeaderDisk(v, disks)
		defer letGo()
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			v.Nodes[old].Close()
		}()
		select {
		case <-closed:
		// Close waits about 30 s for Raft. A transfer without a deadline would add almost 20 s, until
		// the node reports its disk as hung.
		case <-time.After(35 * time.Second):
			t.Error("Close waits for the transfer of leadership")
		}
	})
}

func TestMemberStopsWhenDiskHangsStoringATerm(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		defer scenarios.HangDisk(v, disks["c"])()
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), "b"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-v.Nodes["c"].Done():
		case <-time.After(2 * time.Minute):
			t.Error("it waits for the heartbeat that has brought the term")
		}
	})
}

// A failed write of the term ends Raft's main loop, for which a snapshot may be waiting.
func TestNodeStopsPromptlyIfItsDiskFailsDuringASnapshot(t *testing.T) {
	onDisks, disks := scenarios.OnFailingDisks()
	tune := func(cfg *cluster.Config) { onDisks(cfg); cfg.SnapshotEntries = 5 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		for i := range 10 {
			v.Set("c", i)
		}
		node, disk, hang := v.Nodes["c"], disks["c"], make(chan struct{})
		disk.Hang.Store(&hang)
		scenarios.Inside(node).LoseTransfer(testcluster.Within(t, 2*time.Second), "a") // the snapshot begins meanwhile
		disk.Cause = errors.New("broken disk")
		disk.Full.Store(true)
		close(hang)
		began := time.Now()
		if <-node.Done(); time.Since(began) > 3*time.Second {
			t.Errorf("the node took %v to stop", time.Since(began))
		}
	})
}
