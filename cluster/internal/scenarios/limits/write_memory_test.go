package limits

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// A mirror's account is full, and producers fill its write queue.
func TestConsumersWorkWhileTheAccountAndTheWriteQueueAreFull(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx := testcluster.Within(t, time.Hour)
		cfg := scenarios.MirrorConfig(c, "mirror")
		cfg.MemoryBudget = 64 << 20
		node, err := cluster.Open(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		mutex, _ := recipe.NewMutex(node, tree.Path{"lock"}, time.Minute)
		queue, _ := recipe.NewQueue(node, tree.Path{"queue"}, recipe.QueueConfig{})
		if _, err := queue.Put(ctx, 1); err != nil {
			t.Fatal(err)
		}
		defer scenarios.Inside(node).OccupyAccount(-node.WorkMemory().Limit)()
		scenarios.LimitBandwidth(c, "mirror", "a", 10<<20)

		var producers sync.WaitGroup
		var busy atomic.Int64
		producing, stop := context.WithCancel(ctx)
		defer producers.Wait()
		defer stop()
		text := strings.Repeat("x", 900<<10)
		for range 20 {
			producers.Go(func() {
				if _, err := node.Set(producing, tree.Path{"text"}, text); errors.Is(err, cluster.ErrBusy) {
					busy.Add(1)
				}
			})
		}
		if time.Sleep(time.Millisecond); busy.Load() == 0 || node.WorkMemory().Writes == 0 {
			t.Fatalf("%d producers were rejected: %+v", busy.Load(), node.WorkMemory())
		}
		lock, err := mutex.Lock(ctx)
		if err != nil {
			t.Fatal(err)
		}
		task, err := queue.Take(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := task.Ack(ctx); err != nil {
			t.Error(err)
		}
		time.Sleep(3*time.Minute + time.Millisecond)
		if err := context.Cause(lock.Context()); err != nil {
			t.Errorf("the lock was not renewed: %v", err)
		}
		if err := lock.Unlock(ctx); err != nil {
			t.Error(err)
		}
	}, scenarios.AcceptMirrors, func(cfg *cluster.Config) { cfg.MemoryBudget = 64 << 20 })
}
