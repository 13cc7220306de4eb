package recipe_test

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// names are the node IDs in most tests.
var names = []string{"a", "b", "c"}

// ttl is the lease TTL in most tests.
const ttl = 10 * time.Second

// within returns a context that times out after d.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// must returns a function that returns value, or fails the test if err is not nil.
func must[T any](value T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// children returns the number of children of the item at path.
func children(node *cluster.Node, path tree.Path) int {
	item, _ := node.Tree().Get(path)
	return item.Len()
}
