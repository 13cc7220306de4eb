package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var queuePath = tree.Path{"queues", "mail"}

func queueOn(t *testing.T, node recipe.Node, cfg recipe.QueueConfig) *recipe.Queue {
	t.Helper()
	if cfg.TTL == 0 {
		cfg.TTL = ttl
	}
	return must(recipe.NewQueue(node, queuePath, cfg))(t)
}

func TestTasksAreTakenInOrderAndOnce(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{})
		for i := range 5 {
			must(q.Put(within(t, time.Minute), i))(t)
		}
		for i := range 5 {
			task := must(queueOn(t, c.Node("a"), recipe.QueueConfig{}).Take(within(t, time.Minute)))(t)
			if task.Value().Int() != int64(i) || task.Deliveries() != 1 {
				t.Errorf("task %d is %v, delivered %d times", i, task.Value(), task.Deliveries())
			}
			if err := task.Ack(within(t, time.Minute)); err != nil {
				t.Error(err)
			}
			if err := task.Ack(within(t, time.Minute)); !errors.Is(err, recipe.ErrLost) {
				t.Errorf("a second ack: %v", err)
			}
		}
		began := time.Now()
		if _, err := q.Take(within(t, time.Minute)); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) < time.Minute {
			t.Errorf("an empty queue: %v", err)
		}
	})
}

// TestTaskIsDeliveredAgain checks redelivery after lease expiry, Nack and Extend, and that the previous
// worker can no longer finish the task.
func TestTaskIsDeliveredAgain(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		one, two := queueOn(t, c.Node("a"), recipe.QueueConfig{}), queueOn(t, c.Node("b"), recipe.QueueConfig{})
		key := must(one.Put(within(t, time.Minute), "x"))(t)
		taken := time.Now()
		first := must(one.Take(within(t, time.Minute)))(t)
		time.Sleep(ttl / 2)
		if err := first.Extend(within(t, time.Minute)); err != nil {
			t.Error(err)
		}
		second := must(two.Take(within(t, time.Minute)))(t)
		if took := time.Since(taken); took < ttl*3/2 || took > ttl*3/2+time.Second {
			t.Errorf("it was delivered again after %v", took)
		}
		if first.Context().Err() == nil || second.Token() <= first.Token() || second.Deliveries() != 2 || second.Key() != key {
			t.Errorf("the second delivery is %+v", second)
		}
		if err := first.Ack(within(t, time.Minute)); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("the late ack: %v", err)
		}
		if err := first.Extend(within(t, time.Minute)); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("the late extension: %v", err)
		}
		if err := second.Nack(within(t, time.Minute)); err != nil {
			t.Error(err)
		}
		third := must(one.Take(within(t, time.Second)))(t)
		rejected := third.Ack(within(t, time.Minute), cluster.Update(tree.Path{"none"}, 1))
		if !errors.Is(rejected, cluster.ErrNotFound) || errors.Is(rejected, recipe.ErrLost) {
			t.Errorf("an ack with an operation that is refused: %v", rejected)
		}
		if err := third.Ack(within(t, time.Minute), cluster.Set(tree.Path{"done"}, 1)); err != nil {
			t.Error(err)
		}
	})
}

// TestTaskBecomesADeadLetter also checks that the other tasks are still delivered.
func TestTaskBecomesADeadLetter(t *testing.T) {
	for _, dead := range []tree.Path{nil, {"dead", "mail"}} {
		onBoth(t, 3, func(t *testing.T, c *testCluster) {
			q := queueOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 3, DeadLetters: dead})
			key := must(q.Put(within(t, time.Minute), "poison"))(t)
			for range 3 {
				if task := must(q.Take(within(t, time.Minute)))(t); task.Deliveries() == 2 {
					_ = task.Nack(within(t, time.Minute))
				}
			}
			must(q.Put(within(t, time.Minute), "good"))(t)
			for range 2 {
				task := must(q.Take(within(t, time.Minute)))(t)
				if task.Value().Str() == "good" {
					time.Sleep(ttl + time.Second)
					continue
				}
				t.Errorf("taken: %v, delivery %d", task.Value(), task.Deliveries())
			}
			const rest = `"reason":"the last delivery ended without a result: its worker crashed, was cut off or exceeded the TTL","value":"poison"}`
			letters, want := dead, `{"deliveries":3,"queue":"queues.mail",`+rest
			if dead == nil {
				letters, want = queuePath.Child("dead"), `{"deliveries":3,`+rest
			}
			item, _ := c.Node("a").Tree().Get(letters.Child(key))
			if got := item.Value().String(); got != want {
				t.Errorf("the dead letter is %s", got)
			}
		})
	}
}

// TestNoTaskIsLostInFaults crashes, hangs and partitions workers. Every task must complete, and the
// operation in its Ack must be applied exactly once.
func TestNoTaskIsLostInFaults(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		tasks, period := tier.Pick(12, 60), tier.Pick(time.Minute, 5*time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{})
		for i := range tasks {
			must(q.Put(ctx, fmt.Sprint(i)))(t)
		}
		var wg sync.WaitGroup
		for i := range 6 {
			wg.Go(func() { work(ctx, t, c.Node(names[i%3]), uint64(i)) })
		}
		faults, stop := context.WithTimeout(ctx, period)
		disturb(faults, c, rand.New(rand.NewPCG(3, 3)))
		stop()
		c.Heal()
		time.Sleep(tier.Pick(2*time.Minute, 5*time.Minute))
		cancel()
		wg.Wait()
		now := must(c.Node("b").Read(within(t, time.Minute)))(t)
		done, _ := now.Get(tree.Path{"effects"})
		left, _ := now.Get(queuePath.Child("tasks"))
		if done.Len() != tasks || left.Len() != 0 {
			t.Errorf("%d of %d are done, %d left", done.Len(), tasks, left.Len())
		}
		for key, effect := range done.Children() {
			if effect.Value().Int() != 1 {
				t.Errorf("task %s had its effect %v times", key, effect.Value())
			}
		}
	})
}

// work takes tasks and completes most of them.
func work(ctx context.Context, t *testing.T, node *cluster.Node, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 5))
	q := queueOn(t, node, recipe.QueueConfig{Deliveries: 1000})
	for ctx.Err() == nil {
		task, err := q.Take(ctx)
		if err != nil {
			continue
		}
		pause(ctx, time.Duration(random.IntN(12_000))*time.Millisecond)
		switch random.IntN(4) {
		case 0: // hangs
		case 1:
			_ = task.Nack(ctx)
		default:
			_ = task.Ack(ctx, cluster.Add(tree.Path{"effects", "task-" + task.Value().Str()}, 1))
		}
	}
}

func TestCounterLosesNoIncrements(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		var wg sync.WaitGroup
		for i := range 30 {
			counter := must(recipe.NewCounter(c.Node(names[i%3]), tree.Path{"count"}))(t)
			wg.Go(func() { must(counter.Add(within(t, time.Minute), int64(i)))(t) })
		}
		wg.Wait()
		counter := must(recipe.NewCounter(c.Node("b"), tree.Path{"count"}))(t)
		if got := must(counter.Get(within(t, time.Minute)))(t); got != 435 {
			t.Errorf("it is %d", got)
		}
		must(c.Node("a").Set(t.Context(), tree.Path{"text"}, "x"))(t)
		wrong := must(recipe.NewCounter(c.Node("a"), tree.Path{"text"}))(t)
		if _, err := wrong.Get(t.Context()); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("a text as a counter: %v", err)
		}
	})
}

// TestIDsAreUniqueAcrossRestarts also checks that IDs increase on each instance and from block to block.
func TestIDsAreUniqueAcrossRestarts(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		seen := map[int64]bool{}
		for range 3 {
			for _, id := range names {
				ids := must(recipe.NewIDs(c.Node(id), tree.Path{"ids"}, 10))(t)
				var mine []int64
				for range 25 {
					mine = append(mine, must(ids.Next(within(t, time.Minute)))(t))
				}
				if !slices.IsSorted(mine) || mine[0] != int64(len(seen))/25*30+1 {
					t.Errorf("%v after %d others", mine, len(seen))
				}
				maps.Copy(seen, maps.Collect(func(yield func(int64, bool) bool) {
					for _, id := range mine {
						if seen[id] {
							t.Errorf("%d was handed out before", id)
						}
						if !yield(id, true) {
							return
						}
					}
				}))
				c.Node(id).Close()
				c.Restart(id)
			}
		}
		if len(seen) != 225 {
			t.Errorf("%d ids", len(seen))
		}
		if _, err := recipe.NewIDs(c.Node("a"), tree.Path{"ids"}, 0); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("blocks of none: %v", err)
		}
	})
}
