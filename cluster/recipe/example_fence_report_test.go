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

// fencedStore stands for an external system. It keeps the highest fencing token that it has seen.
type fencedStore struct {
	token uint64
	text  string
}

func (s *fencedStore) write(token uint64, text string) error {
	if token < s.token {
		return errors.New("stale fencing token")
	}
	s.token, s.text = token, text
	return nil
}

// This example writes a report under a lock. The lock's condition fences writes to the tree, and
// its token fences writes to an external store.
func ExampleMutex_fenceReport() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	mutex, err := recipe.NewMutex(node, tree.Path{"locks", "report"}, 0)
	if err != nil {
		log.Fatal(err)
	}
	var store fencedStore
	write := func(held *recipe.Held, text string) {
		_, err := node.Put(ctx, tree.Path{"report"}, text, held.Condition())
		fmt.Printf("%s: the tree rejects it: %t, the store rejects it: %t\n",
			text, errors.Is(err, recipe.ErrLost), store.write(held.Token(), text) != nil)
	}

	first, err := mutex.Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	write(first, "first holder")
	if err := first.Unlock(ctx); err != nil {
		log.Fatal(err)
	}

	second, err := mutex.Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer second.Unlock(ctx)
	write(second, "second holder")
	write(first, "former holder") // as if it had been paused beyond its lease
	// Output:
	// first holder: the tree rejects it: false, the store rejects it: false
	// second holder: the tree rejects it: false, the store rejects it: false
	// former holder: the tree rejects it: true, the store rejects it: true
}
