package recipe_test

import (
	"context"
	"fmt"
	"log"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Each instance reserves 1,000 order numbers with one write, and hands them out from memory.
func ExampleIDs_numberOrders() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	for _, instance := range []string{"instance-a", "instance-b"} {
		ids, err := recipe.NewIDs(node, tree.Path{"ids", "orders"}, 1000)
		if err != nil {
			log.Fatal(err)
		}
		for range 2 {
			id, err := ids.Next(ctx)
			if err != nil {
				log.Fatal(err)
			}
			fmt.Println(instance, "creates order", id)
		}
	}
	// Output:
	// instance-a creates order 1
	// instance-a creates order 2
	// instance-b creates order 1001
	// instance-b creates order 1002
}
