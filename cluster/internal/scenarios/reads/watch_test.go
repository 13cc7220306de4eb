package reads

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// puller is a watch whose events the test pulls one at a time.
type puller struct {
	t    *testing.T
	next func() (cluster.Event, error, bool)
}

func pull(t *testing.T, node *cluster.Node, query tree.Query, options ...cluster.WatchOption) *puller {
	next, stop := iter.Pull2(node.Watch(t.Context(), query, options...))
	t.Cleanup(stop)
	return &puller{t, next}
}

// event returns the next event.
func (p *puller) event() cluster.Event {
	p.t.Helper()
	event, err, ok := p.next()
	if err != nil || !ok {
		p.t.Fatalf("no event: %v", err)
	}
	return event
}

// wants checks the next event, including its flags.
func (p *puller) wants(want string) {
	p.t.Helper()
	event := p.event()
	if got := scenarios.EventText(event) + scenarios.EventFlags(event); got != want {
		p.t.Errorf("the next event is %q, want %q", got, want)
	}
}

func TestWatchFiresExactlyWhenTheResultChanges(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		writer, reader := v.Nodes[v.Leader()], v.Nodes[v.Follower()]
		time.Sleep(time.Second) // the follower may have to retry the read that its watches wait for
		keys := scenarios.WatchLoop(t.Context(), reader, scenarios.ParseQuery(t, `{"items": {"_": "$key"}}`))
		subtree := scenarios.WatchLoop(t.Context(), reader, tree.Subtree(tree.Path{"items", "b"}))
		steps := []cluster.Op{
			cluster.Set(tree.Path{"items", "b"}, map[string]any{"n": 1}), // 1
			cluster.Set(tree.Path{"beside"}, "unrelated"),                // 2
			cluster.Set(tree.Path{"items", "a"}, 1),                      // 3
			cluster.Set(tree.Path{"items", "a"}, 2),                      // 4: no key changes
			cluster.Set(tree.Path{"items", "b", "n"}, 2),                 // 5
			cluster.Set(tree.Path{"items", "b", "n"}, 2),                 // no change at all
			cluster.Remove(tree.Path{"items", "b"}),                      // 6
		}
		for _, step := range steps {
			if _, err := writer.Apply(testcluster.Within(t, time.Minute), step); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		wantKeys := `[0: {} 1: {"items":["b"]} 3: {"items":["a","b"]} 6: {"items":["a"]}]`
		if got := fmt.Sprint(keys.Results()); got != wantKeys {
			t.Errorf("keys: %s, want %s", got, wantKeys)
		}
		wantSubtree := `[0: nothing 1: {"n":1} 5: {"n":2} 6: nothing]`
		if got := fmt.Sprint(subtree.Results()); got != wantSubtree {
			t.Errorf("subtree: %s, want %s", got, wantSubtree)
		}
	})
}

func TestSlowWatcherGetsTheLatestResult(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		var seen []int64
		for event, err := range node.Watch(t.Context(), tree.Subtree(tree.Path{"n"})) {
			if err != nil {
				t.Fatal(err)
			}
			if event.Exists {
				seen = append(seen, event.Value.Int())
			}
			if len(seen) == 2 {
				break
			}
			for i := range 10 { // ten changes while the consumer is busy with one event
				if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 10*(len(seen)+1)+i); err != nil {
					t.Fatal(err)
				}
			}
		}
		if fmt.Sprint(seen) != "[19 29]" {
			t.Errorf("a slow reader saw %v, want the last of each ten", seen)
		}
	})
}

func TestChangeThatIsTakenBackBeforeTheReaderLooksIsNone(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		w := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"n"}))
		all := scenarios.WatchLoop(t.Context(), node, tree.Subtree(nil))
		_, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Set(tree.Path{"n"}, 2), cluster.Set(tree.Path{"n"}, 1))
		if err != nil {
			t.Fatal(err)
		}
		// This recreates the item with the same content.
		if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Remove(tree.Path{"n"}), cluster.Insert(tree.Path{"n"}, 1)); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(w.Results()); got != "[1: 1]" {
			t.Errorf("a write of a, b, a gave %s", got)
		}
		if got := fmt.Sprint(all.Results()); got != `[1: {"n":1}]` {
			t.Errorf("a subtree in which an item was recreated gave %s", got)
		}
	})
}

// TestWatchEndsWithItsContextOrTheNode checks that a watch ends immediately in any state, as does
// one that starts afterwards.
func TestWatchEndsWithItsContextOrTheNode(t *testing.T) {
	for _, options := range [][]cluster.WatchOption{nil, {cluster.Progress(time.Hour)}} {
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node := v.Nodes[v.Leader()]
			begin := func(ctx context.Context) *scenarios.Watcher {
				return scenarios.WatchLoop(ctx, node, tree.Subtree(nil), options...)
			}
			wantEnd := func(want error, watchers ...*scenarios.Watcher) {
				t.Helper()
				for _, w := range watchers {
					if !errors.Is(w.Err, want) {
						t.Fatalf("with %d options a watch has the error %v, want %v", len(options), w.Err, want)
					}
				}
			}
			cause := errors.New("enough")
			ctx, cancel := context.WithCancelCause(t.Context())
			byContext, byNode := begin(ctx), begin(t.Context())
			cancel(cause)
			wantEnd(cause, byContext, begin(ctx))
			v.Stop("a")
			wantEnd(cluster.ErrClosed, byNode, begin(t.Context()))
		})
	}
}

func TestWatchEndsWithItsContextWhileChangesKeepComing(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		events := 0
		for _, err := range node.Watch(ctx, tree.Subtree(tree.Path{"n"})) {
			if err != nil {
				break
			}
			events++
			cancel()
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, events); err != nil {
				t.Fatal(err)
			}
		}
		if events != 1 {
			t.Errorf("%d events, and the context ended with the first", events)
		}
	})
}

func TestWatchContinuesAcrossALeaderChange(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		old, reader := v.Leader(), v.Nodes[v.Follower()]
		w := scenarios.WatchLoop(t.Context(), reader, tree.Subtree(tree.Path{"n"}))
		if _, err := reader.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Isolate(old)
		if _, err := reader.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 2); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(w.Results()); got != "[0: nothing 1: 1 2: 2]" {
			t.Errorf("events: %s", got)
		}
	})
}

// TestWatchesOfPathsThatReadAlikeAreApart uses a key with invalid UTF-8, which prints the same as
// the replacement character.
func TestWatchesOfPathsThatReadAlikeAreApart(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		invalid := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"\xff"}))
		valid := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"\ufffd"}))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"\ufffd"}, 1))
		wantText(t, "the sign", valid.Results(), "[0: nothing 1: 1]")
		wantText(t, "what is no UTF-8", invalid.Results(), "[0: nothing]")
	})
}

// TestChangesReferToTheItemsOfThePreviousEvent changes the source of an array's only element to another item
// with an equal value, which does not change the result.
func TestChangesReferToTheItemsOfThePreviousEvent(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		query := scenarios.ParseQuery(t, `{"items":{"_":{"n":1},"where":{"on":true}}}`)
		on := func(key string, on bool) cluster.Op {
			return cluster.Set(tree.Path{"items", key}, map[string]any{"n": 1, "on": on})
		}
		apply := func(ops ...cluster.Op) {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), ops...); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		apply(on("a", true), on("b", false))
		var inView []tree.Delta
		view := cluster.NewView(node, query, func(_ struct{}, e cluster.Event) struct{} {
			inView = e.Changes()
			return struct{}{}
		})
		defer view.Close()
		view.Get()
		w := scenarios.WatchLoop(t.Context(), node, query, cluster.EveryChange())
		apply(on("a", false), on("b", true))
		view.Get()
		apply(on("b", false))
		view.Get()
		if len(w.Events) != 2 {
			t.Fatalf("%d events", len(w.Events))
		}
		want := `[{items.a {"n":1} true null false}]`
		if got := fmt.Sprint(w.Events[1].Changes()); got != want || fmt.Sprint(inView) != want {
			t.Errorf("the watch reported %s, the view %v, want %s", got, inView, want)
		}
	})
}
