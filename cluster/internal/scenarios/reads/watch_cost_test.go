package reads

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"unsafe"
	"weak"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestThousandWatchesOfAQueryShareItsEvaluation checks that the watches share one result, whose
// value is built once.
func TestThousandWatchesOfAQueryShareItsEvaluation(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		var all []*scenarios.Watcher
		for range 1000 {
			all = append(all, scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, `{"items": {"_": 1, "where": {"on": true}}}`)))
		}
		for i := range 3 {
			scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", fmt.Sprint(i)}, map[string]any{"on": true}))
			synctest.Wait()
		}
		if queries, _, _ := scenarios.Inside(node).Watched(); queries != 1 {
			t.Errorf("%d queries are evaluated", queries)
		}
		for _, w := range all {
			for i, event := range w.Events {
				if testhook.EventResult(event) != testhook.EventResult(all[0].Events[i]) {
					t.Fatalf("event %d was evaluated twice", i)
				}
			}
			wantText(t, "events", len(w.Events), 4)
		}
	})
}

func TestWatchThatEndsLeavesNothingBehind(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		ctx, cancel := context.WithCancel(t.Context())
		for i := range 100 {
			query := scenarios.ParseQuery(t, fmt.Sprintf(`{"items": {"%d": 1, "#": {"n": 1}}}`, i%50))
			scenarios.WatchLoop(ctx, node, query)
			scenarios.WatchLoop(ctx, node, query, cluster.EveryChange())
		}
		if queries, matched, kept := scenarios.Inside(node).Watched(); queries != 50 || matched < 50 || !kept {
			t.Errorf("while they run: %d queries, %d of them are looked at, %v", queries, matched, kept)
		}
		cancel()
		synctest.Wait()
		for range node.Watch(t.Context(), tree.Subtree(nil)) {
			break // the consumer stops the watch
		}
		if queries, matched, kept := scenarios.Inside(node).Watched(); queries+matched > 0 || kept {
			t.Errorf("after their ends: %d queries, %d of them are looked at, %v", queries, matched, kept)
		}
	})
}

// TestIdleWatchKeepsNoOldTree checks that an idle watch retains no tree that has left the history.
func TestIdleWatchKeepsNoOldTree(t *testing.T) {
	tier.Slow(t)
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		setAll(t, node, 1)
		events := 0
		go func() {
			for range node.Watch(t.Context(), tree.Subtree(tree.Path{"n"}), options...) {
				events++
			}
		}()
		synctest.Wait()
		var old []weak.Pointer[tree.Tree]
		for i := range 5 {
			old = append(old, weak.Make(node.Tree()))
			setAll(t, node, i+2)
			synctest.Wait()
		}
		overflow(t, node, applied.HistoryBytes)
		synctest.Wait()
		runtime.GC()
		for i, tree := range old {
			if tree.Value() != nil {
				t.Errorf("the tree of revision %d is kept", i+1)
			}
		}
		wantText(t, "events", events, 6)
	})
}

// TestIdleWatchKeepsNoOldResult covers writes that affect the query but leave its result unchanged.
func TestIdleWatchKeepsNoOldResult(t *testing.T) {
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, 1))
		var first weak.Pointer[tree.Result]
		go func() {
			for event := range node.Watch(t.Context(), scenarios.ParseQuery(t, `{"items": {"_": "$key"}}`), options...) {
				first = weak.Make(testhook.EventResult(event))
			}
		}()
		synctest.Wait()
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, 2))
		synctest.Wait()
		runtime.GC()
		if first.Value() != nil {
			t.Error("the result of the first event is kept, with the items that it was made of")
		}
	})
}

// TestIdleWatchKeepsNoDeletedItem deletes an item that the queries visit, but do not return.
func TestIdleWatchKeepsNoDeletedItem(t *testing.T) {
	tier.Slow(t)
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		photo := tree.Path{"users", "b", "photo"}
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"users", "a", "score"}, 1), cluster.Set(tree.Path{"users", "b", "score"}, 2))
		since := scenarios.MustApply(t, node, cluster.Set(photo, strings.Repeat("x", 1000))).Revision
		item, _ := node.Tree().Get(photo)
		deleted := weak.Make(unsafe.StringData(item.Value().Str()))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"users", "a", "score"}, 0))
		for _, text := range []string{`users[] $key`, `users[] {score}`, `users[order score] {score}`, `users[order score limit 1]`, `users[order score offset 1] {score}`} {
			query, err := tree.ParseQueryText(text)
			if err != nil {
				t.Fatal(err)
			}
			for _, more := range [][]cluster.WatchOption{nil, {cluster.Since(since)}} {
				go func() {
					for range node.Watch(t.Context(), query, slices.Concat(options, more)...) {
					}
				}()
			}
		}
		synctest.Wait()
		scenarios.MustApply(t, node, cluster.Delete(photo))
		overflow(t, node, applied.HistoryBytes)
		synctest.Wait()
		if runtime.GC(); deleted.Value() != nil {
			t.Error("the deleted item is kept")
		}
	})
}
