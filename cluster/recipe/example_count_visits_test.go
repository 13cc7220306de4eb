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

// Any instance can add to the counter, and concurrent additions never conflict.
func ExampleCounter_countVisits() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	visits, err := recipe.NewCounter(node, tree.Path{"counters", "visits"})
	if err != nil {
		log.Fatal(err)
	}
	var requests sync.WaitGroup
	for range 10 {
		requests.Go(func() {
			if _, err := visits.Add(ctx, 1); err != nil {
				log.Fatal(err)
			}
		})
	}
	requests.Wait()
	total, err := visits.Get(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(total, "visits")
	// Output:
	// 10 visits
}
