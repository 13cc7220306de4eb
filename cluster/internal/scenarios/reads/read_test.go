package reads

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestReadOnAnyNodeReflectsEveryAcknowledgedWrite(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, late := v.Leader(), v.Follower()
		v.Net.Delay(leader, late, 200*time.Millisecond)
		for i := range 20 {
			revision, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i)
			if err != nil {
				t.Fatal(err)
			}
			if v.Nodes[late].Tree().Revision() >= revision {
				t.Fatal("the follower is not late: the test tests nothing")
			}
			read, err := v.Nodes[late].Read(testcluster.Within(t, time.Minute))
			if err != nil || read.Revision() < revision {
				t.Fatalf("linearizable read at revision %d after a write of %d: %v", read.Revision(), revision, err)
			}
		}
	})
}

// twoLeaders creates a cluster in which "a" is partitioned but still leads because of its long
// lease, while "b" or "c" has been elected and has acknowledged revision 2.
func twoLeaders(t *testing.T, test func(t *testing.T, v *testcluster.Virtual, newer string)) {
	tune := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Isolate("a")
		time.Sleep(5 * time.Second)
		if revision, err := v.Nodes["b"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 2); err != nil || revision != 2 {
			t.Fatalf("revision %d, %v", revision, err)
		}
		newer, _ := v.Nodes["b"].Leader()
		if v.Nodes["a"].Status().Role != cluster.RoleLeader || v.Nodes[newer].Status().Role != cluster.RoleLeader {
			t.Fatal("there are no two leaders: the test tests nothing")
		}
		test(t, v, newer)
	})
}

// TestDeposedLeaderServesNoLinearizableRead checks that a leader that has not noticed its
// replacement confirms its leadership before it serves a read.
func TestDeposedLeaderServesNoLinearizableRead(t *testing.T) {
	twoLeaders(t, func(t *testing.T, v *testcluster.Virtual, newer string) {
		if read, err := v.Nodes["a"].Read(testcluster.Within(t, time.Second)); err == nil {
			t.Errorf("cut off from all, the old leader read revision %d", read.Revision())
		}
		v.Net.HealAll()
		read, err := v.Nodes["a"].Read(testcluster.Within(t, time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		if item, _ := read.Get(tree.Path{"n"}); item.Value().Int() != 2 {
			t.Errorf("after the partition the old leader read %v", item.Value())
		}
	})
}

// TestLateAnswerConfirmsADeposedLeaderByVerifyLeaderButNotByRead delays the responses to the old
// leader's heartbeats until a new leader has acknowledged a write. A read that starts then must
// reflect that write.
func TestLateAnswerConfirmsADeposedLeaderByVerifyLeaderButNotByRead(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		old := v.Nodes["a"]
		if _, err := old.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		for _, other := range []string{"b", "c"} {
			v.Net.Hold(other, "a")
		}
		var reads sync.WaitGroup
		reads.Go(func() { _, _ = scenarios.Inside(old).ReadByVerifyLeader() }) // sends the heartbeats
		time.Sleep(10 * time.Millisecond)
		for _, other := range []string{"b", "c"} {
			v.Net.Cut("a", other)
		}
		written, err := v.Nodes["b"].Set(testcluster.Within(t, 8*time.Second), tree.Path{"n"}, 2)
		if err != nil {
			t.Fatal(err)
		}

		reads.Go(func() {
			read, err := scenarios.Inside(old).ReadByVerifyLeader()
			if err != nil || read.Revision() >= written {
				t.Errorf("VerifyLeader did not let it read an old state (%v): the schedule tests nothing", err)
			}
		})
		reads.Go(func() {
			read, err := old.Read(testcluster.Within(t, time.Minute))
			if err != nil || read.Revision() < written {
				t.Errorf("a read that began after revision %d was acknowledged: %v, %v", written, read, err)
			}
		})
		// That read waits for the round of the node's staleness probe, so its own may start after the late responses.
		reads.Go(func() {
			if index, err := scenarios.Inside(old).ConfirmLeadership(testcluster.Within(t, time.Minute)); err == nil {
				t.Errorf("the deposed leader confirmed the read index %d", index)
			}
		})
		time.Sleep(10 * time.Millisecond)
		for _, other := range []string{"b", "c"} {
			v.Net.Release(other, "a")
		}
		time.Sleep(10 * time.Millisecond)
		v.Net.HealAll()
		reads.Wait()
	})
}

func TestReadOnOneOfThreeVotersTakesOneRoundTrip(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("b", 1)
		v.Net.Delay("a", "b", 10*time.Millisecond)
		v.Net.Delay("a", "c", 10*time.Millisecond)
		if _, err := v.Nodes["b"].Read(testcluster.Within(t, 15*time.Millisecond)); err != nil {
			t.Error(err)
		}
	})
}

// TestDeposedLeaderAndItsLastFollowerConfirmNoRead covers the cases in which the two are not a
// quorum: five voters, or a follower that is a non-voter.
func TestDeposedLeaderAndItsLastFollowerConfirmNoRead(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		if cfg.ID == "a" || cfg.ID == "d" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute
		}
	}
	for _, voters := range []int{3, 5} {
		testcluster.Run(t, voters, tune, func(t *testing.T, v *testcluster.Virtual) {
			if voters == 3 {
				v.Joined("d")
			}
			if err := v.Nodes[v.Leader()].TransferLeadership(testcluster.Within(t, time.Minute), "a"); err != nil {
				t.Fatal(err)
			}
			v.Set("d", 1)
			v.Net.Partition([]string{"a", "d"}, []string{"b", "c", "e"})
			v.Set("b", 2)
			if leader, _ := v.Nodes["d"].Leader(); leader != "a" || v.Nodes["a"].Status().Role != cluster.RoleLeader {
				t.Fatal("they have noticed: the schedule tests nothing")
			}
			if read, err := v.Nodes["d"].Read(testcluster.Within(t, time.Second)); err == nil {
				t.Errorf("with %d voters it has read revision %d", voters, read.Revision())
			}
		})
	}
}

func TestReadAtWaitsForTheRevision(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		reached := make(chan uint64)
		go func() {
			read, err := node.ReadAt(testcluster.Within(t, time.Minute), 2)
			if err != nil {
				t.Error(err)
			}
			reached <- read.Revision()
		}()
		for i := range 2 {
			select {
			case <-reached:
				t.Fatalf("read before revision 2, at %d", node.Tree().Revision())
			case <-time.After(time.Second):
			}
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
				t.Fatal(err)
			}
		}
		if got := <-reached; got != 2 {
			t.Errorf("read revision %d", got)
		}
		_, err := node.ReadAt(testcluster.Within(t, time.Second), 3)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a revision that never comes: %v", err)
		}
	})
}

func TestReadWithoutAQuorumReportsNoLeader(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		v.Net.Isolate(id)
		time.Sleep(5 * time.Second)
		_, err := v.Nodes[id].Read(testcluster.Within(t, time.Second))
		if !errors.Is(err, cluster.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, want ErrNoLeader and the deadline", err)
		}
	})
}

// TestLocalReadsOfOneNodeNeverGoBack uses every read path on a node under concurrent writes. Each
// read must be at least as new as the previous one.
func TestLocalReadsOfOneNodeNeverGoBack(t *testing.T) {
	tier.Long(t)
	node := scenarios.OpenReal(t, 1, nil)[0]
	ctx := testcluster.Within(t, tier.Pick(300*time.Millisecond, 2*time.Second))
	var writers sync.WaitGroup
	for w := range 32 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				_, _ = node.Set(ctx, tree.Path{"n", fmt.Sprint(w)}, i)
			}
		})
	}
	for newest := uint64(0); ctx.Err() == nil; {
		newest = max(newest, node.Tree().Revision())
		if at, err := node.ReadAt(ctx, 0); err == nil && at.Revision() < newest {
			t.Fatalf("ReadAt went back from revision %d to %d", newest, at.Revision())
		}
		newest = max(newest, node.Status().Revision)
		for event, err := range node.Watch(ctx, tree.Subtree(tree.Path{"n"})) {
			if err == nil && event.Revision < newest {
				t.Fatalf("Watch went back from revision %d to %d", newest, event.Revision)
			}
			break
		}
	}
	writers.Wait()
}

// TestReadWithinIsNeverFurtherBehind delays all messages to one member. Its reads must still
// include every write acknowledged longer ago than the staleness bound.
func TestReadWithinIsNeverFurtherBehind(t *testing.T) {
	const staleness = 100 * time.Millisecond
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, late := v.Leader(), v.Follower()
		v.Net.Delay(leader, late, 30*time.Millisecond)
		var acknowledged []time.Time // by revision, starting at 1
		waited := 0
		for range 300 {
			if _, err := v.Nodes[leader].Apply(testcluster.Within(t, time.Minute), cluster.Add(tree.Path{"n"}, 1)); err != nil {
				t.Fatal(err)
			}
			acknowledged = append(acknowledged, time.Now())
			time.Sleep(7 * time.Millisecond)
			began := time.Now()
			read, err := v.Nodes[late].ReadWithin(testcluster.Within(t, time.Minute), staleness)
			if err != nil {
				t.Fatal(err)
			}
			if time.Since(began) > 0 {
				waited++
			}
			if next := int(read.Revision()); next < len(acknowledged) && began.Sub(acknowledged[next]) > staleness {
				t.Fatalf("revision %d was read %v after the next was acknowledged", next, began.Sub(acknowledged[next]))
			}
		}
		if waited == 0 || waited > 50 {
			t.Errorf("%d of 300 reads waited", waited)
		}
		// After a partition, the last confirmation is valid for exactly the staleness bound.
		v.Net.Isolate(late)
		time.Sleep(staleness)
		if read, err := v.Nodes[late].ReadWithin(testcluster.Within(t, time.Second), staleness); err == nil {
			t.Errorf("cut off, it read revision %d", read.Revision())
		}
		v.Net.HealAll()
		v.Net.Delay(leader, late, 0)
		if zero, err := v.Nodes[late].ReadWithin(testcluster.Within(t, time.Minute), 0); err != nil || zero.Revision() != 300 {
			t.Errorf("with no time allowed: %v, %v", zero, err)
		}
		v.Nodes[late].Close()
		if _, err := v.Nodes[late].ReadWithin(testcluster.Within(t, time.Minute), time.Hour); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("a closed node: %v, want ErrClosed", err)
		}
	})
}
