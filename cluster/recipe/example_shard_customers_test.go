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

// Every instance runs this code under its own name, and works on its share of the partitions.
// Any instance can look up where a customer is served.
func ExamplePartitions_shardCustomers() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	shards, err := recipe.NewPartitions(node, tree.Path{"shards"}, recipe.PartitionsConfig{Count: 64, Data: "10.0.0.1:8080"})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = shards.Run(ctx, "instance-a", func(ctx context.Context, p recipe.Partition) error {
		if p.Index() == shards.Index("customer-17") {
			owner, _ := shards.Owner("customer-17")
			address, _ := shards.Data(owner)
			fmt.Println("customer-17 is served by", owner, "at", address.Str())
			stop() // a real service runs until it shuts down
		}
		<-ctx.Done() // work until the partition has to move
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output:
	// customer-17 is served by instance-a at 10.0.0.1:8080
}
