package reads

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// setAll sets the item n to each value in turn, in separate writes.
func setAll(t testing.TB, node *cluster.Node, values ...any) {
	t.Helper()
	for _, value := range values {
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, value); err != nil {
			t.Fatal(err)
		}
	}
}

// smallHistoryBytes is the size limit of the change history under smallHistory.
const smallHistoryBytes = 4 << 20

// smallHistory shrinks the change history, which gets a 32nd of the budget, so that it is cheap to overflow.
func smallHistory(cfg *cluster.Config) {
	cfg.MemoryBudget = 32 * smallHistoryBytes
	scenarios.NoHistory(cfg)
}

// overflow makes 20 writes to items other than n, which exceed a history of historyBytes.
func overflow(t *testing.T, node *cluster.Node, historyBytes int) {
	t.Helper()
	large := strings.Repeat("x", historyBytes/32)
	for i := range 20 {
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"large"}, []any{large, large, large, i}); err != nil {
			t.Fatal(err)
		}
	}
}

func wantText(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// TestEveryChangeOfABatchIsYieldedByItself checks that each change has its own event and revision,
// whereas a default watch coalesces them.
func TestEveryChangeOfABatchIsYieldedByItself(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		every := scenarios.WatchLoop(t.Context(), v.Nodes[id], tree.Subtree(tree.Path{"n"}), cluster.EveryChange())
		latest := scenarios.WatchLoop(t.Context(), v.Nodes[id], tree.Subtree(tree.Path{"n"}))
		v.Behind(id, func(leader *cluster.Node) {
			setAll(t, leader, "a", "b")
			scenarios.MustApply(t, leader, cluster.Set(tree.Path{"beside"}, 1)) // 3
			setAll(t, leader, "c")
		})
		v.Behind(id, func(leader *cluster.Node) {
			setAll(t, leader, "d", "c")
			scenarios.MustApply(t, leader, cluster.Set(tree.Path{"n"}, "e"), cluster.Set(tree.Path{"n"}, "c"), cluster.Set(tree.Path{"beside"}, 2)) // 7
			scenarios.MustApply(t, leader, cluster.Remove(tree.Path{"n"}), cluster.Insert(tree.Path{"n"}, "c"))                                     // 8
		})
		setAll(t, v.Nodes[id], "f")
		all := every.Results()
		wantText(t, "every change", all, `[0: nothing 1: "a" 2: "b" 4: "c" 5: "d" 6: "c" 9: "f"]`)
		// The number of events depends on how Raft batches the entries.
		steps := latest.Values()
		if last := len(steps) - 1; last < 1 || last >= len(all) || steps[0] != "nothing" || steps[last] != `"f"` {
			t.Errorf("the latest: %v", steps)
		}
	})
}

func TestEveryChangeIsYieldedToAReaderThatIsBehind(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EveryChange())
		slow.wants("0: nothing synced")
		for i := range 300 { // more than one history segment holds
			setAll(t, node, i)
		}
		slow.wants("1: 0")
		setAll(t, node, 300)
		for i := range 300 {
			slow.wants(fmt.Sprintf("%d: %d", i+2, i+1))
		}
	})
}

// TestEveryChangeEventsHaveTheirOwnDeltas also covers a lagging consumer.
func TestEveryChangeEventsHaveTheirOwnDeltas(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(nil), cluster.EveryChange())
		wantText(t, "the first event's changes", slow.event().Changes(), "[]")
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 1))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 2), cluster.Set(tree.Path{"m"}, 3))
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"m"}))
		wantText(t, "changes", differences(slow.event()), "[n:->1]")
		wantText(t, "changes", differences(slow.event()), "[m:->3 n:1->2]")
		wantText(t, "changes", differences(slow.event()), "[m:3->]")
	})
}

// differences returns the changes of an event as text, such as "n:1->2".
func differences(event cluster.Event) (all []string) {
	for _, delta := range event.Changes() {
		was, is := "", ""
		if delta.Was {
			was = delta.Old.String()
		}
		if delta.Is {
			is = delta.New.String()
		}
		all = append(all, fmt.Sprintf("%s:%s->%s", strings.Join(delta.Path, "."), was, is))
	}
	return all
}

func TestWatchBehindTheHistoryIsResetOnce(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EveryChange())
		slow.wants("0: nothing synced")
		setAll(t, node, 1, 2)
		overflow(t, node, smallHistoryBytes)
		setAll(t, node, 3)
		slow.wants("23: 3 reset")
		setAll(t, node, 4, 5)
		slow.wants("24: 4")
		slow.wants("25: 5")
	})
}

// TestWritesBesideDoNotResetAReader checks that changes that do not affect the query may leave the
// history without causing a reset.
func TestWritesBesideDoNotResetAReader(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EndWhenSlow())
		slow.wants("0: nothing synced")
		overflow(t, node, smallHistoryBytes)
		synctest.Wait()
		setAll(t, node, 1, 2)
		slow.wants("21: 1")
		slow.wants("22: 2")
	})
}

func TestWatchThatMustMissNothingEndsWhenItsReaderIsSlow(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EndWhenSlow())
		slow.wants("0: nothing synced")
		setAll(t, node, 1)
		slow.wants("1: 1")
		setAll(t, node, 2)
		overflow(t, node, smallHistoryBytes)
		if event, err, _ := slow.next(); !errors.Is(err, cluster.ErrSlow) {
			t.Errorf("after the ring has lost a change: %v, %v", event, err)
		}
		if _, _, more := slow.next(); more {
			t.Error("the watch continues after its end")
		}
	})
}

// installed makes a node miss enough writes that it must install a snapshot.
func installed(v *testcluster.Virtual, id string, values ...any) {
	v.T.Helper()
	v.Behind(id, func(leader *cluster.Node) {
		// An open connection would hold the entries and deliver them when the partition heals,
		// possibly before the snapshot.
		v.Net.Reset(leader.Status().ID, id)
		time.Sleep(time.Second) // the request that the leader then keeps retrying has no entries
		setAll(v.T, leader, values...)
		time.Sleep(10 * time.Second) // waits for a snapshot and log compaction
		for i := range 3 {
			scenarios.MustApply(v.T, leader, cluster.Set(tree.Path{"beside"}, i))
		}
		time.Sleep(10 * time.Second)
	})
	if v.Nodes[id].Status().SnapshotIndex == 0 {
		v.T.Fatal("no snapshot was installed: the test tests nothing")
	}
}

// cutOften makes nodes take a snapshot every second and keep one trailing log entry.
func cutOften(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }

func cutOftenWithoutHistory(cfg *cluster.Config) {
	cutOften(cfg)
	scenarios.NoHistory(cfg)
}

func TestInstalledSnapshotWithoutHistoryResetsWatchesOfEveryChange(t *testing.T) {
	testcluster.Run(t, 3, cutOftenWithoutHistory, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		setAll(t, v.Nodes[id], 0)
		node, n := v.Nodes[id], tree.Subtree(tree.Path{"n"})
		every, latest := scenarios.WatchLoop(t.Context(), node, n, cluster.EveryChange()), scenarios.WatchLoop(t.Context(), node, n)
		strict := scenarios.WatchLoop(t.Context(), node, n, cluster.EndWhenSlow())
		beside := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"none"}))
		installed(v, id, 1, 2, 3)
		setAll(t, node, 4)
		wantText(t, "every change", every.Marked(), "[1: 0 synced 7: 3 reset 8: 4]")
		wantText(t, "the latest", latest.Marked(), "[1: 0 synced 7: 3 8: 4]")
		wantText(t, "a query that is not concerned", beside.Marked(), "[1: nothing synced]")
		if <-strict.Done; !errors.Is(strict.Err, cluster.ErrSlow) || len(strict.Events) != 1 {
			t.Errorf("a watch that must miss nothing: %v, %v", strict.Marked(), strict.Err)
		}
		for _, w := range []*scenarios.Watcher{every, latest} {
			wantText(t, "changes of the step", differences(w.Events[1]), "[n:0->3]")
		}
	})
}

// TestResetReportsExpelledItems covers the automatic deletions that the node has applied itself.
func TestResetReportsExpelledItems(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 1), cluster.Expire(cluster.Written, time.Second))
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EveryChange())
		slow.wants("1: 1 synced")
		time.Sleep(2 * time.Second)
		overflow(t, node, smallHistoryBytes)
		event := slow.event()
		wantText(t, "the event", scenarios.EventText(event)+scenarios.EventFlags(event), "22: nothing reset")
		if len(event.Expelled) != 1 || event.Expelled[0].Revision != 2 || event.Reasons != 0 {
			t.Errorf("it tells of %v, for %v", event.Expelled, event.Reasons)
		}
	})
}

// TestReaderThatIsAmongOldChangesGetsThemAllBeforeItIsReset checks that a replay that has started
// runs to its end, even if its changes leave the history meanwhile.
func TestReaderThatIsAmongOldChangesGetsThemAllBeforeItIsReset(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		slow := pull(t, node, tree.Subtree(tree.Path{"n"}), cluster.EveryChange())
		slow.wants("0: nothing synced")
		setAll(t, node, 1, 2, 3)
		slow.wants("1: 1")
		setAll(t, node, 4)
		overflow(t, node, smallHistoryBytes)
		setAll(t, node, 5)
		slow.wants("2: 2")
		slow.wants("3: 3")
		slow.wants("25: 5 reset")
		setAll(t, node, 6)
		slow.wants("26: 6")
	})
}
