package recipe_test

import (
	"context"
	"fmt"
	"log"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// At most two exports run at a time, across all instances.
func ExampleSemaphore_limitExports() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	slots, err := recipe.NewSemaphore(node, tree.Path{"semaphores", "exports"}, 2, 0)
	if err != nil {
		log.Fatal(err)
	}
	export := func(name string) error {
		held, err := slots.Acquire(ctx)
		if err != nil {
			return err
		}
		defer held.Unlock(ctx)
		// Work under held.Context(), which is canceled if the permit is lost.
		_, err = node.Put(held.Context(), tree.Path{"exports", name}, "done", held.Condition())
		return err
	}

	var running sync.WaitGroup
	for _, name := range []string{"invoices", "orders", "users"} {
		running.Go(func() {
			if err := export(name); err != nil {
				log.Fatal(err)
			}
		})
	}
	running.Wait()
	exports, _ := node.Tree().Get(tree.Path{"exports"})
	fmt.Println(exports.Value())
	// Output:
	// {"invoices":"done","orders":"done","users":"done"}
}
