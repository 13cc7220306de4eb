package history

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkHistoryOfOneRecord lists the three changes of one record on a node with a real disk. Each of the
// records beside it has three changes too.
func BenchmarkHistoryOfOneRecord(b *testing.B) {
	const rounds, writers = 3, 500
	recordPath := func(i int) tree.Path { return tree.Path{"users", fmt.Sprint("u", i)} }
	for _, records := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint("records=", records), func(b *testing.B) {
			node := scenarios.Must(cluster.Open(b.Context(), cluster.Config{Dev: true, Dir: b.TempDir()}))
			defer node.Close()
			for round := range rounds {
				var writing sync.WaitGroup
				for first := range writers {
					writing.Go(func() {
						for i := first; i < records; i += writers {
							user := map[string]any{"email": fmt.Sprint("u", i, "@example.com"), "logins": round, "note": strings.Repeat("x", 100)}
							scenarios.Must(node.Put(b.Context(), recordPath(i), user))
						}
					})
				}
				writing.Wait()
			}
			for b.Loop() {
				changes := 0
				for _, err := range node.History(b.Context(), recordPath(7), 0) {
					if err != nil {
						b.Fatal(err)
					}
					changes++
				}
				if changes != rounds {
					b.Fatalf("the record has %d changes, want %d", changes, rounds)
				}
			}
			b.ReportMetric(scenarios.MetricValue(node, "gstate_history_bytes")/1e6, "disk-MB")
		})
	}
}
