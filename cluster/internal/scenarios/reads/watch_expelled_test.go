package reads

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestRecreatedItemIsReportedAsExpelledOnce recreates an item in the change that expires its lease, so the
// result stays equal when the watch evaluates it. The next event or progress event must report the
// deletion once.
func TestRecreatedItemIsReportedAsExpelledOnce(t *testing.T) {
	for name, options := range map[string][]cluster.WatchOption{
		"latest":       {cluster.Progress(100 * time.Millisecond)},
		"every change": {cluster.Progress(100 * time.Millisecond), cluster.EveryChange()},
	} {
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node, leased := v.Nodes[v.Leader()], tree.Path{"items", "leased"}
			w := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"items"}), options...)
			again := cluster.OnLeave(leased, cluster.Insert(leased, 1))
			if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Insert(leased, 1), cluster.Expire(leased, time.Second), again); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"items", "other"}, 1); err != nil {
				t.Fatal(err)
			}
			w.Results()
			var expelled []cluster.Expelled
			for _, event := range w.Events {
				expelled = append(expelled, event.Expelled...)
			}
			if len(expelled) != 1 || !expelled[0].Path.Equal(leased) {
				t.Errorf("%s: the events say %v", name, expelled)
			}
			if last := w.Events[len(w.Events)-1]; last.Reasons.String() != "write" {
				t.Errorf("%s: the last event says %v", name, last.Reasons)
			}
		})
	}
}

// TestReasonsAreThoseOfChangesThatTheQuerySees checks that other changes under the query's path
// contribute no reasons.
func TestReasonsAreThoseOfChangesThatTheQuerySees(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, 1))
		w := scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, `{"items":{"_":"$key"}}`))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "a"}, 2), cluster.Set(tree.Path{"beside"}, 1)) // no key changes
		w.Results()
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"items", "b"}, 1))
		w.Results()
		if last := w.Events[len(w.Events)-1]; len(w.Events) != 2 || last.Reasons.String() != "write" {
			t.Errorf("%d events, the last one for %v", len(w.Events), last.Reasons)
		}
	})
}
