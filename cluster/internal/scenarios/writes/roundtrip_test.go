package writes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// medianLatency makes writes at random times, a thousand per second on average.
func medianLatency(t *testing.T, node *cluster.Node, writes int) time.Duration {
	random, latencies := rand.New(rand.NewPCG(1, 2)), make([]time.Duration, writes)
	var writers sync.WaitGroup
	for i := range writes {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Millisecond)))
		writers.Go(func() {
			began := time.Now()
			if _, err := node.Set(t.Context(), tree.Path{strconv.Itoa(i)}, int64(began.UnixNano())); err != nil {
				t.Error(err)
			}
			latencies[i] = time.Since(began)
		})
	}
	writers.Wait()
	slices.Sort(latencies)
	return latencies[writes/2]
}

// TestWriteTakesNoNeedlessRoundTrip runs in virtual time, where only the network takes any.
func TestWriteTakesNoNeedlessRoundTrip(t *testing.T) {
	tier.Long(t)
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 20 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				for _, from := range c.IDs() {
					for _, to := range c.IDs() {
						c.Network().Delay(from, to, roundTrip/2)
					}
				}
				c.Advance(5 * time.Second) // until the heartbeats have measured the delay
				for id, least := range map[string]float64{c.Leader(): 1, c.Followers()[0]: 1} {
					took := float64(medianLatency(t, c.Node(id), 500)) / float64(roundTrip)
					t.Logf("the median write takes %.2f round trips, and at least %v are needed", took, least)
					if took < least || took > 1.25*least {
						t.Fail()
					}
				}
			})
		})
	}
}

// TestRoundTripsOfCallsOnAFollower counts them in virtual time, where only the network takes any.
func TestRoundTripsOfCallsOnAFollower(t *testing.T) {
	tier.Long(t)
	const measuredCalls = 21
	type call = func(ctx context.Context)
	path := tree.Path{"item"}
	set := func(node *cluster.Node) call {
		return func(ctx context.Context) { scenarios.Must(node.Set(ctx, path, time.Now().UnixNano())) }
	}
	rewrite := func(tx *cluster.Tx) error {
		count, _ := tx.Get(path)
		return tx.Put(path, count.Int()+1)
	}
	transact := func(node *cluster.Node) call {
		return func(ctx context.Context) { scenarios.Must(node.Transact(ctx, rewrite)) }
	}
	lock := func(node *cluster.Node) call {
		mutex := scenarios.Must(recipe.NewMutex(node, path, 0))
		return func(ctx context.Context) {
			err := scenarios.Must(mutex.Lock(ctx)).Unlock(ctx)
			if err != nil {
				t.Error(err)
			}
		}
	}
	together := func(calls ...call) call {
		return func(ctx context.Context) {
			var callers sync.WaitGroup
			for _, next := range calls {
				callers.Go(func() { next(ctx) })
			}
			callers.Wait()
		}
	}
	// Each case returns the call to measure. Its background work ends with ctx.
	for name, test := range map[string]struct {
		want    float64
		prepare func(ctx context.Context, node, other *cluster.Node) call
	}{
		"Set":      {1, func(_ context.Context, node, _ *cluster.Node) call { return set(node) }},
		"Transact": {1, func(_ context.Context, node, _ *cluster.Node) call { return transact(node) }},
		"Transact on both followers": {3, func(_ context.Context, node, other *cluster.Node) call {
			return together(transact(node), transact(other))
		}},
		"Transact in a loop on both followers": {2, func(ctx context.Context, node, other *cluster.Node) call {
			go func() {
				for ctx.Err() == nil {
					_, _ = other.Transact(ctx, rewrite) // it fails only at the end
				}
			}()
			return transact(node)
		}},
		"Lock and Unlock": {2, func(_ context.Context, node, _ *cluster.Node) call { return lock(node) }},
		"Lock and Unlock on both followers": {3, func(_ context.Context, node, other *cluster.Node) call {
			return together(lock(node), lock(other))
		}},
		"event of the other follower's write": {1, func(ctx context.Context, node, other *cluster.Node) call {
			events := make(chan struct{})
			go func() {
				for _, err := range node.Watch(ctx, scenarios.ParseQuery(t, `{"item":1}`)) {
					if err == nil {
						events <- struct{}{}
					}
				}
			}()
			<-events
			return together(set(other), func(context.Context) { <-events })
		}},
		"job from Put to its start": {2, func(ctx context.Context, node, other *cluster.Node) call {
			started := make(chan struct{})
			workers := scenarios.Must(recipe.NewJobs[int](node, path, recipe.QueueConfig{}))
			go workers.Work(ctx, 4, func(context.Context, *recipe.Job[int]) error { started <- struct{}{}; return nil })
			jobs := scenarios.Must(recipe.NewJobs[int](other, path, recipe.QueueConfig{}))
			return func(ctx context.Context) { scenarios.Must(jobs.Put(ctx, 1)); <-started }
		}},
		"two jobs of one worker with a backlog": {2, func(ctx context.Context, node, _ *cluster.Node) call {
			started := make(chan struct{})
			jobs := scenarios.Must(recipe.NewJobs[int](node, path, recipe.QueueConfig{}))
			for i := range 2 * measuredCalls {
				scenarios.Must(jobs.Put(ctx, i))
			}
			go jobs.Work(ctx, 1, func(context.Context, *recipe.Job[int]) error {
				select {
				case started <- struct{}{}:
				case <-ctx.Done():
				}
				return nil
			})
			return func(context.Context) { <-started; <-started }
		}},
		"Put, Take and Ack": {3, func(_ context.Context, node, _ *cluster.Node) call {
			queue := scenarios.Must(recipe.NewQueue(node, path, recipe.QueueConfig{}))
			return func(ctx context.Context) {
				scenarios.Must(queue.Put(ctx, 1))
				err := scenarios.Must(queue.Take(ctx)).Ack(ctx)
				if err != nil {
					t.Error(err)
				}
			}
		}},
		"Read beside writes": {1, func(ctx context.Context, node, other *cluster.Node) call {
			for i := range 3 {
				time.Sleep(linkRoundTrip / 3)
				go func() {
					for ctx.Err() == nil {
						_, _ = other.Set(ctx, path, i) // it fails only at the end
					}
				}()
			}
			return func(ctx context.Context) { scenarios.Must(node.Read(ctx)) }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				c.SetLatency(linkRoundTrip, 0)
				c.Advance(5 * time.Second) // until the heartbeats have measured the delay
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				measured := test.prepare(ctx, c.Node(c.Followers()[0]), c.Node(c.Followers()[1]))
				times := make([]time.Duration, measuredCalls)
				for i := range times {
					began := time.Now()
					measured(ctx)
					times[i] = time.Since(began)
					time.Sleep(linkRoundTrip / 7)
				}
				slices.Sort(times)
				took := float64(times[len(times)/2]) / float64(linkRoundTrip)
				t.Logf("the median call takes %.2f round trips, want at most %v", took, test.want)
				if took > test.want+0.1 {
					t.Fail()
				}
			})
		})
	}
}
