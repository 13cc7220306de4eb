package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Every instance runs this code, and the handler runs on one of them at a time. The next run
// resumes after the last change that was handled.
func ExampleReaction_reactToOrders() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	orders := tree.Path{"orders"}
	order := func(number string, total int) {
		if _, err := node.Put(ctx, orders.Child(number), total); err != nil {
			log.Fatal(err)
		}
	}
	reaction, err := recipe.NewReaction(node, tree.Path{"reactions", "mail"}, tree.Subtree(orders), recipe.ReactionConfig{})
	if err != nil {
		log.Fatal(err)
	}
	// run handles the given number of events. A real service runs until it shuts down.
	run := func(events int) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		err := reaction.OnLeader(ctx, func(ctx context.Context, change recipe.Change) error {
			if change.Synced || change.Reset { // the whole result, to reconcile against
				fmt.Println("all orders:", change.Value)
			}
			for _, delta := range change.Changes() {
				fmt.Println(delta.Path, "is", delta.New)
			}
			if events--; events == 0 {
				stop()
			}
			return nil // after an error or a panic, the change would be retried
		})
		if !errors.Is(err, context.Canceled) {
			log.Fatal(err)
		}
	}

	order("1000", 20)
	run(1)
	order("1001", 30) // while no instance runs the reaction
	order("1002", 40)
	run(2)
	// Output:
	// all orders: {"1000":20}
	// orders.1001 is 30
	// orders.1002 is 40
}
