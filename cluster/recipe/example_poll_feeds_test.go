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

// Every instance runs this code under its own name, and polls its share of the feeds.
// Any instance can add, change or delete a feed.
func ExampleSupervisor_pollFeeds() {
	type Feed struct {
		URL string `json:"url"`
	}
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	feeds := cluster.NewMap[Feed](node, tree.Path{"feeds"})
	if _, err := feeds.Put(ctx, "news", Feed{URL: "https://example.com/news"}); err != nil {
		log.Fatal(err)
	}
	pollers, err := recipe.NewSupervisor(node, tree.Path{"pollers"}, feeds, recipe.SupervisorConfig{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = pollers.Run(ctx, "instance-a", func(ctx context.Context, feed recipe.Assigned[Feed]) error {
		// The condition rejects the write if another instance has taken over the feed.
		if _, err := node.Put(ctx, tree.Path{"polled", feed.Key}, true, feed.Condition()); err != nil {
			return err
		}
		fmt.Println("polling", feed.Key, "at", feed.Value.URL)
		stop()       // a real service runs until it shuts down
		<-ctx.Done() // poll until the feed changes, is deleted or has to move
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output:
	// polling news at https://example.com/news
}
