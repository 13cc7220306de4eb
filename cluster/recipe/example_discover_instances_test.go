package recipe_test

import (
	"context"
	"fmt"
	"log"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Each instance registers its address, and any instance can list those that are running.
func ExampleMembers_discoverInstances() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	registry, err := recipe.NewMembers(node, tree.Path{"services", "api"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	for name, address := range map[string]string{"api-1": "10.0.0.1:8080", "api-2": "10.0.0.2:8080"} {
		membership, err := registry.Join(ctx, name, address)
		if err != nil {
			log.Fatal(err)
		}
		defer membership.Leave(ctx) // after a crash, the entry expires instead
	}

	instances, err := registry.List(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, instance := range instances {
		fmt.Println(instance.Name, "is at", instance.Data.Str())
	}
	// Output:
	// api-1 is at 10.0.0.1:8080
	// api-2 is at 10.0.0.2:8080
}
