package recipe_test

import (
	"context"
	"fmt"
	"log"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Every instance runs this code, and the function runs on one of them at a time.
func ExampleElection_runOneCleaner() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	election, err := recipe.NewElection(node, tree.Path{"elections", "cleaner"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	// If the instance loses the leadership, ctx is canceled, and the function is called again when
	// the instance is next elected. The same happens if the function returns the error of a call that an
	// outage has failed. Any other result resigns and ends RunWhileLeader.
	err = election.RunWhileLeader(ctx, "instance-a", func(ctx context.Context, token uint64) error {
		leader, _, err := election.Leader(ctx)
		if err != nil {
			return err
		}
		fmt.Println(leader.Value.Str(), "cleans up")
		_, err = node.Delete(ctx, tree.Path{"trash"}, election.Condition(token))
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// instance-a cleans up
}
