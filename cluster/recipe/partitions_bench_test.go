package recipe_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
)

// BenchmarkMovePartition deletes one claim, and waits until the partition's function runs again.
func BenchmarkMovePartition(b *testing.B) {
	for _, count := range []int{640, 6400} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
			if err != nil {
				b.Fatal(err)
			}
			defer node.Close()
			shards, err := recipe.NewPartitions(node, shardsPath, recipe.PartitionsConfig{Count: count})
			if err != nil {
				b.Fatal(err)
			}
			var running sync.WaitGroup
			defer running.Wait()
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			started := make(chan struct{}, count)
			running.Go(func() {
				_ = shards.Run(ctx, "a", func(context.Context, recipe.Partition) error {
					started <- struct{}{}
					return nil
				})
			})
			for range count {
				<-started
			}
			b.ReportAllocs()
			for p := 0; b.Loop(); p = (p + 97) % count {
				if _, err := node.Apply(ctx, cluster.Remove(shardsPath.Child("owners").Child(strconv.Itoa(p)))); err != nil {
					b.Fatal(err)
				}
				<-started
			}
		})
	}
}
