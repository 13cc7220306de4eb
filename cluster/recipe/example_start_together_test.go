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

// Three workers start only when all of them are prepared. Each could run on its own instance.
func ExampleBarrier_startTogether() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	barrier, err := recipe.NewBarrier(node, tree.Path{"barriers", "start"}, 3, 0)
	if err != nil {
		log.Fatal(err)
	}
	var workers sync.WaitGroup
	for range 3 {
		workers.Go(func() {
			fmt.Println("prepared")
			if err := barrier.Wait(ctx); err != nil {
				log.Fatal(err)
			}
			fmt.Println("started")
		})
	}
	workers.Wait()
	// Output:
	// prepared
	// prepared
	// prepared
	// started
	// started
	// started
}
