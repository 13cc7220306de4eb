package recipe_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRenewalsShareLogEntries(t *testing.T) {
	tier.Long(t)
	for _, kind := range []string{"locks", "members", "jobs"} {
		t.Run(kind, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
				count := tier.Pick(150, 1000)
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var held atomic.Int64
				hold := func(lease context.Context) {
					held.Add(1)
					defer held.Add(-1)
					select {
					case <-lease.Done():
					case <-ctx.Done():
					}
				}
				var jobs *recipe.Jobs[int]
				for _, id := range names {
					workers := must(recipe.NewJobs[int](c.Node(id), queuePath, recipe.QueueConfig{}))(t)
					jobs = workers
					running.Go(func() {
						_ = workers.Work(ctx, count/3+1, func(ctx context.Context, _ *recipe.Job[int]) error { hold(ctx); return nil })
					})
				}
				for i := range count {
					switch node, key := c.Node(names[i%3]), fmt.Sprint("k", i); kind {
					case "locks":
						lock := must(must(recipe.NewMutex(node, lockPath.Child(key), 0))(t).Lock(ctx))(t)
						running.Go(func() { hold(lock.Context()) })
					case "members":
						member := must(must(recipe.NewMembers(node, lockPath, 0))(t).Join(ctx, key, i))(t)
						running.Go(func() { hold(member.Context()) })
					case "jobs":
						must(jobs.Put(ctx, i))(t)
					}
					time.Sleep(5 * time.Second / time.Duration(count))
				}
				before := c.Node("a").Status().AppliedIndex
				time.Sleep(recipe.DefaultTTL)
				rate := float64(c.Node("a").Status().AppliedIndex-before) / recipe.DefaultTTL.Seconds()
				if t.Logf("%.1f log entries a second", rate); rate > 20 || held.Load() != int64(count) {
					t.Errorf("%d of %d leases are held; want all, with at most 20 entries a second", held.Load(), count)
				}
			})
		})
	}
}

// wakeCounter counts the events that a recipe's watches receive.
type wakeCounter struct {
	*cluster.Node
	events atomic.Int64
}

func (n *wakeCounter) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		for event, err := range n.Node.Watch(ctx, query, options...) {
			if n.events.Add(1); !yield(event, err) {
				return
			}
		}
	}
}

// Holders and waiters leave in random order. Exactly the oldest callers must hold permits after each step.
func TestPermitWakesFewWaiters(t *testing.T) {
	const callers = 120
	for _, test := range []struct{ permits, values, wakes int64 }{{1, 1, 4}, {3, 1, 4}, {20, 1, 4}, {3, 3, 12}, {3, callers, 30}} {
		t.Run(fmt.Sprintf("%d permits, %d values", test.permits, test.values), func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				type caller struct {
					leave context.CancelFunc
					holds atomic.Bool
				}
				node, permits := &wakeCounter{Node: c.Node("a")}, int(test.permits)
				semaphores, queue := make([]*recipe.Semaphore, test.values), make([]*caller, callers)
				for i := range semaphores {
					semaphores[i] = must(recipe.NewSemaphore(node, lockPath, permits, time.Hour))(t)
				}
				var running sync.WaitGroup
				t.Cleanup(running.Wait)
				for i := range queue {
					ctx, cancel := context.WithCancel(t.Context())
					self := &caller{leave: cancel}
					queue[i] = self
					running.Go(func() {
						if held, err := semaphores[i%len(semaphores)].Acquire(ctx); err == nil {
							self.holds.Store(true)
							<-ctx.Done()
							_ = held.Unlock(ctx)
						}
					})
					time.Sleep(5 * time.Millisecond)
				}
				for random := rand.New(rand.NewPCG(1, 1)); len(queue) > 0; time.Sleep(5 * time.Millisecond) {
					for place, caller := range queue {
						if caller.holds.Load() != (place < permits) {
							t.Fatalf("caller %d of %d holds a permit: %v", place, len(queue), caller.holds.Load())
						}
					}
					leaving := random.IntN(min(len(queue), permits+2))
					queue[leaving].leave()
					queue = slices.Delete(queue, leaving, leaving+1)
				}
				if wakes := node.events.Load() / callers; wakes > test.wakes {
					t.Errorf("%d watch events for each caller, want at most %d", wakes, test.wakes)
				}
			})
		})
	}
}

// BenchmarkWaitQueue passes one permit on, in a queue of constant length.
func BenchmarkWaitQueue(b *testing.B) {
	for _, kind := range []string{"semaphore", "unshared", "mutex"} {
		for _, waiters := range []int{50, 500, 5000} {
			b.Run(fmt.Sprint(kind, "/", waiters), func(b *testing.B) {
				node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
				if err != nil {
					b.Fatal(err)
				}
				defer node.Close()
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(b.Context())
				defer cancel()
				granted := make(chan *recipe.Held, waiters)
				shared, _ := recipe.NewSemaphore(node, lockPath, 4, time.Hour)
				mutex, _ := recipe.NewMutex(node, lockPath, time.Hour)
				join := func() {
					acquire := shared.Acquire
					switch kind {
					case "unshared":
						own, _ := recipe.NewSemaphore(node, lockPath, 4, time.Hour)
						acquire = own.Acquire
					case "mutex":
						acquire = mutex.Lock
					}
					if held, err := acquire(ctx); err == nil {
						granted <- held
					}
				}
				for range waiters {
					running.Go(join)
				}
				for children(node, lockPath) < waiters && children(node, lockPath.Child("line")) < waiters {
					time.Sleep(time.Millisecond)
				}
				b.ReportAllocs()
				for b.Loop() {
					if err := (<-granted).Unlock(ctx); err != nil {
						b.Fatal(err)
					}
					running.Go(join)
				}
			})
		}
	}
}
