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

// Any number of readers can hold the lock together. A writer waits until all of them have unlocked.
func ExampleRWMutex_shareCatalog() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	catalog, err := recipe.NewRWMutex(node, tree.Path{"locks", "catalog"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	var readers []*recipe.Held
	for range 2 {
		held, err := catalog.RLock(ctx)
		if err != nil {
			log.Fatal(err)
		}
		readers = append(readers, held)
	}

	var writer sync.WaitGroup
	writer.Go(func() {
		held, err := catalog.Lock(ctx)
		if err != nil {
			log.Fatal(err)
		}
		defer held.Unlock(ctx)
		fmt.Println("the writer rebuilds the catalog")
	})
	for i, held := range readers {
		fmt.Println("reader", i, "is done")
		if err := held.Unlock(ctx); err != nil {
			log.Fatal(err)
		}
	}
	writer.Wait()
	// Output:
	// reader 0 is done
	// reader 1 is done
	// the writer rebuilds the catalog
}
