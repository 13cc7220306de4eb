package reads

import (
	"context"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestProgressIsReportedDuringIrrelevantWrites writes where the query reads, more often than the
// progress interval, without changing the result.
func TestProgressIsReportedDuringIrrelevantWrites(t *testing.T) {
	for name, options := range map[string][]cluster.WatchOption{
		"latest":       {cluster.Progress(time.Second)},
		"every change": {cluster.Progress(time.Second), cluster.EveryChange()},
	} {
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node := v.Nodes[v.Leader()]
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"jobs", "a", "n"}, -1); err != nil {
				t.Fatal(err)
			}
			ctx := testcluster.Within(t, 10500*time.Millisecond)
			var counter sync.WaitGroup
			counter.Go(func() { count(ctx, node) })
			var marks []uint64
			for event, err := range node.Watch(ctx, scenarios.ParseQuery(t, `{"jobs": {"_": "$key"}}`), options...) {
				if err == nil && event.Progress {
					marks = append(marks, event.Revision)
				}
			}
			counter.Wait()
			if len(marks) != 10 {
				t.Fatalf("%s: %d marks in ten seconds: %v", name, len(marks), marks)
			}
			for i, revision := range marks {
				if written := uint64(10 * (i + 1)); revision < written || revision > written+2 {
					t.Errorf("%s: after %d s the mark is of revision %d", name, i+1, revision)
				}
			}
		})
	}
}

// count sets a number 10 times per second.
func count(ctx context.Context, node *cluster.Node) {
	for i := 0; ctx.Err() == nil; i++ {
		_, _ = node.Set(ctx, tree.Path{"jobs", "a", "n"}, i)
		time.Sleep(100 * time.Millisecond)
	}
}
