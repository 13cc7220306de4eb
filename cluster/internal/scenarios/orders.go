package scenarios

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// OrdersPath is where WriteOrders writes.
var OrdersPath = tree.Path{"orders"}

// WriteOrders writes five orders, and returns the revision before them and those of the orders.
func WriteOrders(t *testing.T, node *cluster.Node) (before uint64, revisions []uint64) {
	t.Helper()
	before = node.Tree().Revision()
	for i := range 5 {
		revision, err := node.Put(t.Context(), OrdersPath.Child(fmt.Sprint("o", i)), i)
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, revision)
	}
	return before, revisions
}

// ExpectOrders checks that a watch of the orders that resumes after since replays the revisions in
// want.
func ExpectOrders(t *testing.T, node *cluster.Node, since uint64, want []uint64) {
	t.Helper()
	if got, reset := ReplayOrders(t, node, since); reset || !slices.Equal(got, want) {
		t.Fatalf("%s replays %v (reset: %t), want %v", node.Status().ID, got, reset, want)
	}
}

// ReplayOrders resumes a watch of the orders, and returns the revisions of its changes.
func ReplayOrders(t *testing.T, node *cluster.Node, since uint64) (revisions []uint64, reset bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for event, err := range node.Watch(ctx, tree.Subtree(OrdersPath), cluster.EveryChange(), cluster.Since(since)) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Synced {
			return revisions, event.Reset
		}
		if len(event.Changes()) != 1 || !event.Reasons.Has(cluster.ReasonWrite) {
			t.Errorf("revision %d has the changes %v and the reasons %v", event.Revision, event.Changes(), event.Reasons)
		}
		revisions = append(revisions, event.Revision)
	}
	return nil, false
}
