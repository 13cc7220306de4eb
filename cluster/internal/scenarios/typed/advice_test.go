package typed

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// This is "A busy item" of docs/writes.md.
func TestConditionalAddSellsExactlyTheStockWithoutTurns(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stock, units := t.Context(), tree.Path{"products", "p1", "stock"}, tier.Pick(310, 3000)
		inStock, err := tree.ParseQueryText(`products.p1[$key = "stock" and . >= 1] $count`)
		if err != nil {
			t.Fatal(err)
		}
		sell := func(node *cluster.Node) error {
			_, err := node.Apply(ctx,
				cluster.Add(stock, -1).If(cluster.Matches(inStock, 1)),
				cluster.Append(tree.Path{"sold"}, "anna"))
			return err
		}
		if err := sell(c.Node("a")); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("selling a missing product: %v", err)
		}
		if _, err := c.Node("a").Put(ctx, stock[:2], map[string]int{"stock": units, "price": 5}); err != nil {
			t.Fatal(err)
		}
		const roundTrip = 2 * time.Millisecond
		c.SetLatency(roundTrip, roundTrip)
		began := time.Now()
		var callers sync.WaitGroup
		var acknowledged atomic.Int64
		for i := range 60 {
			node := c.Node(c.IDs()[i%3])
			callers.Go(func() {
				err := sell(node)
				for err == nil && acknowledged.Add(1) <= int64(units) {
					err = sell(node)
				}
				if !errors.Is(err, cluster.ErrConflict) {
					t.Errorf("the last sale: %v", err)
				}
			})
		}
		callers.Wait()
		took, state := time.Since(began), c.Converged()
		left, _ := state.Get(stock)
		sold, _ := state.Get(tree.Path{"sold"})
		t.Logf("%d sales acknowledged and %d stored in %v, %d left", acknowledged.Load(), sold.Len(), took, left.Value().Int())
		if left.Value().Int() != 0 || sold.Len() != units || acknowledged.Load() != int64(units) || took > time.Duration(units)*roundTrip/2 {
			t.Errorf("want exactly %d sales, and several for each round trip", units)
		}
	})
}

// This is "Records in a web application" of docs/typed-data.md.
func TestOnlyExistsKeepsADeletedParentDeleted(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, board := t.Context(), tree.Path{"boards", "b1"}
		cards := cluster.NewMap[string](c.Node("a"), board.Child("cards"))
		if _, _, err := cards.Create(ctx, "late", cluster.Exists(board)); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("with the condition: %v", err)
		}
		if _, _, err := cards.Create(ctx, "late"); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{nil, cluster.ErrExists} {
			if _, err := cards.Insert(ctx, "chosen", "retried", cluster.Exists(board)); !errors.Is(err, want) {
				t.Errorf("a repeated insert: %v, want %v", err, want)
			}
		}
	})
}
