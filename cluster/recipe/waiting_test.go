package recipe_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestReadersShareAndWritersAreNotStarved checks that a writer acquires the lock in FIFO order while
// readers keep arriving.
func TestReadersShareAndWritersAreNotStarved(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		on := func(id string) *recipe.RWMutex {
			return must(recipe.NewRWMutex(c.Node(id), lockPath, ttl))(t)
		}
		one := must(on("a").RLock(within(t, time.Minute)))(t)
		two := must(on("b").RLock(within(t, time.Minute)))(t)
		var writer, late *recipe.Held
		var wg sync.WaitGroup
		wg.Go(func() { writer, _ = on("c").Lock(within(t, time.Hour)) })
		time.Sleep(time.Second)
		wg.Go(func() { late, _ = on("a").RLock(within(t, time.Hour)) })
		time.Sleep(time.Minute)
		synctest.Wait()
		if writer != nil || late != nil || one.Context().Err() != nil {
			t.Fatalf("writer %v, late reader %v", writer, late)
		}
		_ = two.Unlock(t.Context())
		_ = one.Unlock(t.Context())
		time.Sleep(time.Second)
		synctest.Wait()
		if writer == nil || late != nil {
			t.Fatalf("with the readers gone: writer %v, late reader %v", writer, late)
		}
		_ = writer.Unlock(t.Context())
		wg.Wait()
		if late.Token() < writer.Token() || writer.Token() < two.Token() {
			t.Error("the tokens do not rise")
		}
		_ = late.Unlock(t.Context())
	})
}

// TestSemaphoreNeverExceedsItsSize checks the limit across partitions, and that every waiter gets a permit.
func TestSemaphoreNeverExceedsItsSize(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		const places = 3
		ctx := within(t, tier.Pick(time.Minute, 5*time.Minute))
		var g grants
		var wg sync.WaitGroup
		for i := range 12 {
			node, random := c.Node(names[i%3]), rand.New(rand.NewPCG(7, uint64(i)))
			wg.Go(func() {
				s := must(recipe.NewSemaphore(node, lockPath, places, ttl))(t)
				for ctx.Err() == nil {
					held, err := s.Acquire(ctx)
					if err != nil {
						continue
					}
					g.add(held)
					pause(held.Context(), time.Duration(random.IntN(9000))*time.Millisecond)
					_ = held.Unlock(ctx)
				}
			})
		}
		disturb(ctx, c, rand.New(rand.NewPCG(7, 7)))
		wg.Wait()
		if g.most != places || len(g.tokens) < tier.Pick(6, 50) {
			t.Errorf("up to %d had places, %d grants", g.most, len(g.tokens))
		}
	})
}

func TestSemaphoreSizeMismatchIsRejected(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		must(must(recipe.NewSemaphore(c.Node("a"), lockPath, 2, ttl))(t).Acquire(t.Context()))(t)
		_, err := must(recipe.NewSemaphore(c.Node("b"), lockPath, 3, ttl))(t).Acquire(t.Context())
		if !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("three places of two: %v", err)
		}
		if _, err := recipe.NewSemaphore(c.Node("a"), lockPath, 0, ttl); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("no places: %v", err)
		}
	})
}

// TestBarrierOpensForExactlyItsParties reuses a barrier, and checks that cancelled parties are not
// counted.
func TestBarrierOpensForExactlyItsParties(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		path := tree.Path{"start"}
		var wg sync.WaitGroup
		var mu sync.Mutex
		passed := 0
		wait := func(ctx context.Context, id string, wantErr bool) {
			b := must(recipe.NewBarrier(c.Node(id), path, 3, ttl))(t)
			wg.Go(func() {
				err := b.Wait(ctx)
				if (err != nil) != wantErr {
					t.Errorf("%s: %v", id, err)
				}
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					passed++
				}
			})
		}
		for round := range 3 {
			wait(within(t, time.Hour), "a", false)
			wait(within(t, time.Second), "b", true) // gives up
			time.Sleep(tier.Pick(2*ttl, time.Minute))
			wait(within(t, time.Hour), "c", false)
			time.Sleep(tier.Pick(2*ttl, time.Minute))
			synctest.Wait()
			if passed != 3*round {
				t.Fatalf("%d have passed of 2 that wait in round %d", passed, round)
			}
			wait(within(t, time.Hour), "b", false)
			wg.Wait()
			if passed != 3*round+3 {
				t.Fatalf("%d have passed in round %d", passed, round)
			}
		}
		time.Sleep(time.Second)
		if n := children(c.Node("a"), path.Child("met")) + children(c.Node("a"), path.Child("waiting")); n != 0 {
			t.Errorf("%d items are left", n)
		}
		for _, n := range []int{-1, 0, 1001} {
			if _, err := recipe.NewBarrier(c.Node("a"), path, n, ttl); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("%d parties: %v", n, err)
			}
		}
	})
}

// TestBarrierWithAPartitionedParty checks that a party that was counted is released when it reconnects,
// even if it considered its lease lost in the meantime.
func TestBarrierWithAPartitionedParty(t *testing.T) {
	for _, cut := range []time.Duration{6 * time.Second, 20 * time.Second} {
		onBothFast(t, 3, func(t *testing.T, c *testCluster) {
			away, leader := c.Followers()[0], c.Leader()
			var results [3]error
			var wg sync.WaitGroup
			wait := func(i int, id string) {
				b := must(recipe.NewBarrier(c.Node(id), tree.Path{"start"}, 3, ttl))(t)
				wg.Go(func() { results[i] = b.Wait(within(t, time.Hour)) })
				time.Sleep(time.Second)
			}
			wait(0, away)
			wait(1, leader)
			c.Partition(away)
			wait(2, leader)
			time.Sleep(cut)
			c.Heal()
			wg.Wait()
			if err := errors.Join(results[:]...); err != nil {
				t.Errorf("cut off for %v: %v", cut, err)
			}
			time.Sleep(time.Second)
			if n := children(c.Node(leader), tree.Path{"start", "waiting"}); n != 0 {
				t.Errorf("cut off for %v: %d count for the next time", cut, n)
			}
		})
	}
}

// TestBarrierDoesNotCountAPartyTwice has a party rejoin while the entry that it considered lost still
// exists.
func TestBarrierDoesNotCountAPartyTwice(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		away, leader := c.Followers()[0], c.Leader()
		passed := make(chan error, 2)
		wait := func(id string) {
			b := must(recipe.NewBarrier(c.Node(id), tree.Path{"start"}, 2, ttl))(t)
			go func() { passed <- b.Wait(within(t, time.Hour)) }()
		}
		wait(away)
		time.Sleep(time.Second)
		c.Partition(away)
		time.Sleep(7500 * time.Millisecond) // the party considers its lease lost after 8 s
		c.Heal()
		time.Sleep(time.Minute)
		if len(passed) > 0 {
			t.Fatal("it has met itself")
		}
		wait(leader)
		if err := errors.Join(<-passed, <-passed); err != nil {
			t.Error(err)
		}
	})
}

// TestCloseUnblocksAllWaiters checks that closing the node fails every waiter, even one with no write in
// flight.
func TestCloseUnblocksAllWaiters(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		node, ctx := c.Node("a"), t.Context()
		must(mutexOn(t, c.Node("b")).Lock(ctx))(t)
		waits := map[string]func() error{
			"barrier": func() error { return must(recipe.NewBarrier(node, tree.Path{"start"}, 2, ttl))(t).Wait(ctx) },
			"lock":    func() error { _, err := mutexOn(t, node).Lock(ctx); return err },
			"take":    func() error { _, err := queueOn(t, node, recipe.QueueConfig{}).Take(ctx); return err },
		}
		var wg sync.WaitGroup
		for what, wait := range waits {
			wg.Go(func() {
				if err := wait(); !errors.Is(err, cluster.ErrClosed) {
					t.Errorf("%s ended with %v", what, err)
				}
			})
		}
		time.Sleep(time.Second)
		c.Node("a").Close()
		wg.Wait()
	})
}
