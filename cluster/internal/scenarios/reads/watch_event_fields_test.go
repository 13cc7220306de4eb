package reads

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// modes lists the delivery modes of a watch.
var modes = map[string][]cluster.WatchOption{"the latest": nil, "every change": {cluster.EveryChange()}}

// inEachMode runs a test on one node for watches of either mode.
func inEachMode(t *testing.T, test func(t *testing.T, node *cluster.Node, options []cluster.WatchOption)) {
	for name, options := range modes {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) { test(t, v.Nodes[v.Leader()], options) })
		})
	}
}

func TestWatchIsSyncedOnceAlsoWhenThereIsNothing(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		w := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"n"}), options...)
		since := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"n"}), append(options, cluster.Since(0))...)
		setAll(t, node, 1, 2)
		again := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"n"}), append(options, cluster.Since(2))...)
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"n"}))
		wantText(t, "events", w.Marked()[0], "0: nothing synced")
		wantText(t, "events since 0", since.Marked()[0], "0: nothing synced")
		wantText(t, "events since 2", again.Marked(), "[2: 2 synced 3: nothing]")
		for _, w := range []*scenarios.Watcher{w, since, again} {
			synced := 0
			for _, event := range w.Events {
				if event.Synced {
					synced++
				}
			}
			wantText(t, "synced events", synced, 1)
		}
	})
}

// TestProgressIsMarkedWhenNothingHasChanged also checks that each event restarts the progress
// interval.
func TestProgressIsMarkedWhenNothingHasChanged(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		w := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"n"}), append(options, cluster.Progress(time.Second))...)
		time.Sleep(900 * time.Millisecond)
		setAll(t, node, 1)
		time.Sleep(900 * time.Millisecond)
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"beside"}, 1))
		time.Sleep(1200 * time.Millisecond)
		setAll(t, node, 2)
		wantText(t, "events", w.Marked(), "[0: nothing synced 1: 1 2: 1 progress 2: 1 progress 3: 2]")
		wantText(t, "changes after marks", differences(w.Events[4]), "[n:1->2]")
		wantText(t, "changes of a mark", differences(w.Events[3]), "[]")
	})
}

// TestProgressIsMarkedAmongWritesThatChangeNoResult uses writes that each cause the query to be
// re-evaluated.
func TestProgressIsMarkedAmongWritesThatChangeNoResult(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, 0))
		keys := scenarios.ParseQuery(t, `{"items": {"_": "$key"}}`)
		w := scenarios.WatchLoop(t.Context(), node, keys, append(options, cluster.Progress(time.Second))...)
		for i := range 9 {
			time.Sleep(300 * time.Millisecond)
			scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, i+1))
		}
		time.Sleep(time.Second)
		const a = `{"items":["a"]}`
		want := fmt.Sprintf("[1: %s synced 4: %[1]s progress 7: %[1]s progress 10: %[1]s progress]", a)
		wantText(t, "events", w.Marked(), want)
	})
}

func TestWatchReportsReasons(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		w := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"a"}), options...)
		for _, ops := range [][]cluster.Op{
			{cluster.Set(tree.Path{"a", "kept"}, 1)},
			{cluster.Set(tree.Path{"a", "leased"}, 1), cluster.Expire(cluster.Written, time.Second), cluster.KeepWhile(tree.Path{"a", "kept"}, tree.Path{"a", "leased"})},
			{cluster.Set(tree.Path{"beside"}, 1)},
			{cluster.Set(tree.Path{"keeper"}, 1)},
			{cluster.Set(tree.Path{"a", "other"}, 1), cluster.KeepWhile(tree.Path{"a", "other"}, tree.Path{"keeper"})},
		} {
			scenarios.MustApply(t, node, ops...)
			synctest.Wait()
		}
		time.Sleep(2 * time.Second) // the lease expires
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"keeper"}))
		synctest.Wait()
		var reasons []string
		for _, event := range w.Events {
			reasons = append(reasons, "["+event.Reasons.String()+"]")
		}
		wantText(t, "reasons", reasons, "[[] [write] [transaction] [transaction] [lease, keeper] [keeper, write]]")
	})
}

// TestSessionThatEndsIsTheReason checks the reason that the other nodes report.
func TestSessionThatEndsIsTheReason(t *testing.T) {
	for name, options := range modes {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				gone, leader := v.Follower(), v.Nodes[v.Leader()]
				scenarios.MustApply(t, v.Nodes[gone], cluster.Set(tree.Path{"a"}, 1), cluster.Ephemeral(cluster.Written, time.Second))
				scenarios.Must(leader.Read(t.Context())) // a follower applies its write before the leader does
				w := scenarios.WatchLoop(t.Context(), leader, tree.Subtree(tree.Path{"a"}), options...)
				v.Net.Isolate(gone)
				time.Sleep(5 * time.Second)
				v.Net.HealAll()
				wantText(t, "events", w.Marked(), "[1: 1 synced 2: nothing]")
				last := w.Events[1]
				if last.Reasons != cluster.Reasons(0).With(cluster.ReasonSession) || len(last.Expelled) != 1 || last.Expelled[0].Revision != 2 {
					t.Errorf("the last event is %+v", last)
				}
			})
		})
	}
}

// TestExpelledAndRecreatedItemIsReported deletes and recreates an item, so that the consumer finds
// an equal result.
func TestExpelledAndRecreatedItemIsReported(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		item := tree.Path{"items", "a"}
		counted := scenarios.ParseQuery(t, `{"items": {"_": "$count"}}`)
		leaves := cluster.OnLeave(item, cluster.Set(tree.Path{"items", "b"}, 1))
		scenarios.MustApply(t, node, cluster.Set(item, 1), cluster.Expire(cluster.Written, time.Second), leaves)
		w := scenarios.WatchLoop(t.Context(), node, counted, options...)
		time.Sleep(2 * time.Second)
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "c"}, 1))
		wantText(t, "events", w.Marked(), `[1: {"items":1} synced 3: {"items":2}]`)
		last := w.Events[len(w.Events)-1]
		if len(last.Expelled) != 1 || !last.Expelled[0].Path.Equal(item) || last.Expelled[0].Revision != 2 {
			t.Errorf("the last event tells of %v", last.Expelled)
		}
	})
}

// TestSlowWatchWithAnEqualResultReportsExpelledItems checks that the consumer's next
// event reports the deletion.
func TestSlowWatchWithAnEqualResultReportsExpelledItems(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 1), cluster.Expire(cluster.Written, time.Second))
		var reported []cluster.Expelled
		var writer sync.WaitGroup
		events := 0
		for event, err := range node.Watch(testcluster.Within(t, time.Minute), tree.Subtree(tree.Path{"n"})) {
			if err != nil {
				t.Fatal(err)
			}
			reported = append(reported, event.Expelled...)
			if events++; events == 2 {
				wantText(t, "the second event", scenarios.EventText(event), "4: 2")
				break
			}
			time.Sleep(2 * time.Second) // the lease expires
			scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 1))
			writer.Go(func() {
				time.Sleep(time.Second) // the watch has evaluated the result
				scenarios.MustApply(t, node, cluster.Set(tree.Path{"n"}, 2))
			})
		}
		writer.Wait() // the response may arrive after the event
		if len(reported) != 1 || reported[0].Revision != 2 {
			t.Errorf("the watch reported %v", reported)
		}
	})
}

// TestSlowWatchReportsTheWholeDifference checks that the changes are relative to the
// consumer's last event.
func TestSlowWatchReportsTheWholeDifference(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		scenarios.MustApply(t, node, cluster.Set(nil, map[string]any{"a": 1, "b": 1, "c": 1}))
		slow := pull(t, node, tree.Subtree(nil))
		slow.event()
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"a"}, 2))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"b"}, 2), cluster.Remove(tree.Path{"c"}))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"b"}, 1), cluster.Set(tree.Path{"d"}, 1))
		event := slow.event()
		wantText(t, "the event", scenarios.EventText(event), `4: {"a":2,"b":1,"d":1}`)
		wantText(t, "its changes", differences(event), "[a:1->2 c:1-> d:->1]")
	})
}

// TestChangesIncludeAnItemReplacedByAnEqualOne: replacing an item with an equal one
// causes no event, so the next event must include the replacement.
func TestChangesIncludeAnItemReplacedByAnEqualOne(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a", "n"}, 1))
		w := scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, `{"items": {"_": 1}}`), options...)
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"items", "a"}), cluster.Set(tree.Path{"items", "b", "n"}, 1))
		synctest.Wait()
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "b", "n"}, 2))
		wantText(t, "events", w.Marked(), `[1: {"items":[{"n":1}]} synced 3: {"items":[{"n":2}]}]`)
		wantText(t, "changes", differences(w.Events[1]), `[items.a:{"n":1}-> items.b:->{"n":2}]`)
	})
}

// TestSlowWatchReportsOnlyTheLastExpelledItems also checks that an EveryChange watch reports all
// of them.
func TestSlowWatchReportsOnlyTheLastExpelledItems(t *testing.T) {
	tier.Slow(t)
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		const many = 5000
		node, items := v.Nodes[v.Leader()], tree.Path{"items"}
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"keeper"}, 1))
		for i := 0; i < many; i += 100 {
			var ops []cluster.Op
			for j := i; j < i+100; j++ {
				item := items.Child(fmt.Sprint(j))
				ops = append(ops, cluster.Set(item, 1), cluster.KeepWhile(item, tree.Path{"keeper"}))
			}
			scenarios.MustApply(t, node, ops...)
		}
		slow, every := pull(t, node, tree.Subtree(items)), scenarios.WatchLoop(t.Context(), node, tree.Subtree(items), cluster.EveryChange())
		slow.event()
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"keeper"}))
		time.Sleep(10 * time.Second) // the items expire in several batches
		synctest.Wait()
		event, last := slow.event(), every.Events[len(every.Events)-1]
		if event.Value.Len() > 0 || len(event.Expelled) != 4096 {
			t.Errorf("%d items are left, %d are named as expelled", event.Value.Len(), len(event.Expelled))
		}
		wantText(t, "the last to go", event.Expelled[4095], last.Expelled[len(last.Expelled)-1])
		all := 0
		for _, event := range every.Events {
			all += len(event.Expelled)
		}
		wantText(t, "expelled in all changes", all, many)
	})
}
