package typed

import (
	"fmt"
	"iter"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestNilMapOfARecordIsAnEmptyMap(t *testing.T) {
	type board struct{ Cards map[string]columnCard }
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), testcluster.Within(t, time.Minute)
		record, cards := cluster.NewRef[any](node, tree.Path{"board"}), cluster.NewMap[columnCard](node, tree.Path{"board", "Cards"})
		defer scenarios.Must(cards.AddIndex("column"))()
		next, stop := iter.Pull2(cards.Watch(ctx))
		defer stop()
		expect := func(entries int, changes string) {
			t.Helper()
			if n, err := cards.Len(); n != entries || err != nil {
				t.Errorf("Len = %d, %v, want %d", n, err, entries)
			}
			if page, err := cards.Find(inColumn("")); len(page.Entries) != entries || err != nil {
				t.Errorf("Find = %v, %v, want %d entries", page, err, entries)
			}
			for entry, err := range cards.All() {
				if entries == 0 || err != nil {
					t.Errorf("All yields %v, %v", entry, err)
				}
			}
			got := ""
			event, err, _ := next()
			for _, change := range event.Changes {
				got += fmt.Sprint(change.Key, " ", change.Is)
			}
			if got != changes || err != nil {
				t.Errorf("Watch yields %q, %v, want %q", got, err, changes)
			}
		}
		scenarios.Must(record.Put(ctx, board{}))
		expect(0, "")
		scenarios.Must(cards.Insert(ctx, "a", columnCard{}))
		expect(1, "a true")
		scenarios.Must(record.Put(ctx, board{}))
		expect(0, "a false")
	})
}
