package storage

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestMemberWhoseLogContradictsASnapshotCatchesUp kills a leader that has uncommitted entries,
// lets the others take a snapshot that ends at the index of one of them, and restarts it.
// Raft alone would resend the snapshot forever (hashicorp/raft#697).
func TestMemberWhoseLogContradictsASnapshotCatchesUp(t *testing.T) {
	for committed := range 4 {
		t.Run(fmt.Sprint(committed, " writes on the other side"), func(t *testing.T) {
			often := func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
			testcluster.Run(t, 3, often, func(t *testing.T, v *testcluster.Virtual) {
				old, other := v.Leader(), v.Follower()
				for _, node := range v.Nodes { // opens each node's session
					if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 0); err != nil {
						t.Fatal(err)
					}
				}
				v.Net.Isolate(old)
				// Writes would add only two entries, so barriers fill the log. They must outnumber the entries that the others commit.
				isolated := testhook.ComponentsOf(v.Nodes[old]).Raft
				for range 100 {
					isolated.Barrier(0)
				}
				time.Sleep(100 * time.Millisecond)
				first, last := isolated.CommitIndex()+1, isolated.LastIndex()
				v.Kill(old) // or the requests that wait in the partition would overwrite those entries
				v.Net.HealAll()
				for i := range committed {
					if _, err := v.Nodes[other].Set(testcluster.Within(t, time.Minute), tree.Path{"kept"}, i); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(10 * time.Second) // waits for a snapshot and log compaction
				v.LeadBy(v.Follower())       // this leader still repeats a request from before the compaction
				time.Sleep(10 * time.Second)
				snapshot := v.Nodes[other].Status().SnapshotIndex
				if snapshot < first || snapshot > last {
					t.Fatalf("the snapshot ends at entry %d, outside the uncommitted entries %d to %d", snapshot, first, last)
				}
				v.Start(old)
				if _, err := v.Nodes[other].Set(testcluster.Within(t, time.Minute), tree.Path{"kept"}, "healed"); err != nil {
					t.Fatal(err)
				}
				v.Converged()
			})
		})
	}
}

// TestEntriesThatWereNeverCommittedAreNeverShown lets a partitioned leader with unreplicated
// entries catch up by a snapshot, lead again, and replicate to a member with an empty log. The
// stale entries lie before the snapshot. The number of valid entries before them determines where
// Raft's AppendEntries batches end, and so whether the stale ones would be exposed.
func TestEntriesThatWereNeverCommittedAreNeverShown(t *testing.T) {
	tier.Long(t)
	for good := 0; good < 17; good += tier.Pick(8, 1) {
		t.Run(fmt.Sprint(good, " entries before them"), func(t *testing.T) {
			often := func(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 20, 50 }
			testcluster.Run(t, 3, often, func(t *testing.T, v *testcluster.Virtual) {
				old := v.Leader()
				for i := range good + 3 {
					if _, err := v.Nodes[old].Set(testcluster.Within(t, time.Minute), tree.Path{"good"}, i); err != nil {
						t.Fatal(err)
					}
				}
				v.Net.Isolate(old)
				var lost sync.WaitGroup
				for i := range 8 {
					lost.Go(func() { v.Nodes[old].Set(testcluster.Within(t, 2*time.Second), tree.Path{"false", fmt.Sprint(i)}, i) })
					time.Sleep(20 * time.Millisecond) // one entry each
				}
				lost.Wait()
				time.Sleep(3 * time.Second)
				other := v.Peers[0].ID
				if other == old {
					other = v.Peers[1].ID
				}
				for i := range 400 {
					if _, err := v.Nodes[other].Set(testcluster.Within(t, time.Minute), tree.Path{"other"}, i); err != nil {
						t.Fatal(err)
					}
					time.Sleep(10 * time.Millisecond)
				}
				v.Tune = func(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 1<<40, 50 } // no local snapshots
				v.Stop(old)
				v.Start(old)
				v.Tune = often
				v.Net.HealAll()
				time.Sleep(15 * time.Second)
				v.Converged()
				v.LeadBy(old)
				lostAll := v.Follower()
				v.Stop(lostAll)
				v.Disks[lostAll] = nil
				v.Net.Delay(old, lostAll, 20*time.Millisecond) // so that a watch sees each step
				w := scenarios.WatchLoop(testcluster.Within(t, 20*time.Second), v.Start(lostAll), tree.Subtree(tree.Path{"false"}))
				<-w.Done
				if len(w.Events) != 1 || w.Events[0].Exists {
					t.Errorf("entries that were never committed were shown: %v", w.Results())
				}
				v.Converged()
			})
		})
	}
}
