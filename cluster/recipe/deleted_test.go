package recipe_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// TestWaiterWithoutAnEntryRejoins deletes the entries of waiters, and checks that each is granted in
// turn, with an entry that exists.
func TestWaiterWithoutAnEntryRejoins(t *testing.T) {
	type acquire func(context.Context) (*recipe.Held, error)
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		rw := func(n recipe.Node) *recipe.RWMutex { return must(recipe.NewRWMutex(n, lockPath, ttl))(t) }
		semaphore := func(n recipe.Node) acquire { return must(recipe.NewSemaphore(n, lockPath, 1, ttl))(t).Acquire }
		mutex := func(n recipe.Node) acquire { return mutexOn(t, n).Lock }
		writer := func(n recipe.Node) acquire { return rw(n).Lock }
		reader := func(n recipe.Node) acquire { return rw(n).RLock }
		candidate := func(n recipe.Node) acquire {
			return func(ctx context.Context) (*recipe.Held, error) {
				return must(must(recipe.NewElection(n, lockPath, ttl))(t).Campaign(ctx, true))(t).Held, nil
			}
		}
		for kind, on := range map[string][3]func(recipe.Node) acquire{
			"mutex": {mutex, mutex, mutex}, "semaphore": {semaphore, semaphore, semaphore},
			"rwmutex": {writer, reader, writer}, "election": {candidate, candidate, candidate},
		} {
			for _, all := range []bool{true, false} {
				node, granted := c.Node("a"), make(chan *recipe.Held, 2)
				holder := must(on[0](node)(t.Context()))(t)
				for i := 1; i < 3; i++ {
					go func() { granted <- must(on[i](c.Node(names[i]))(t.Context()))(t) }()
					time.Sleep(300 * time.Millisecond)
				}
				doomed := lockPath
				if !all {
					line := holder.Path()[:len(holder.Path())-1]
					entries, _ := node.Tree().Get(line)
					for key, entry := range entries.Children() {
						if entry.Created() == entries.Newest() {
							doomed = line.Child(key)
						}
					}
				}
				must(node.Apply(t.Context(), cluster.Remove(doomed)))(t)
				_ = holder.Unlock(t.Context())
				for range 2 {
					held := <-granted
					time.Sleep(time.Second)
					others := len(granted)
					if err := held.Unlock(t.Context()); err != nil || others > 0 {
						t.Errorf("%s without %v: %d more holders, unlock: %v", kind, doomed, others, err)
					}
				}
			}
		}
	})
}

// TestFencedWriteRevealsTheLoss has a function return the error of a fenced write before a refresh
// can notice the loss. That is no failure: the function must run again under a new token.
func TestFencedWriteRevealsTheLoss(t *testing.T) {
	type work func(ctx context.Context, token uint64, held func() cluster.Condition) error
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		node := c.Node(c.Followers()[0])
		for kind, run := range map[string]func(context.Context, tree.Path, work, func(error)) error{
			"election": func(ctx context.Context, path tree.Path, do work, _ func(error)) error {
				e := must(recipe.NewElection(node, path, ttl))(t)
				return e.RunWhileLeader(ctx, true, func(ctx context.Context, token uint64) error {
					return do(ctx, token, func() cluster.Condition { return e.Condition(token) })
				})
			},
			"partitions": func(ctx context.Context, path tree.Path, do work, failed func(error)) error {
				cfg := recipe.PartitionsConfig{Count: 1, Failed: func(_ int, err error) { failed(err) }}
				return must(recipe.NewPartitions(node, path, cfg))(t).Run(ctx, "x", func(ctx context.Context, p recipe.Partition) error {
					return do(ctx, p.Token(), p.Condition)
				})
			},
			"schedule": func(ctx context.Context, path tree.Path, do work, failed func(error)) error {
				cfg := recipe.ScheduleConfig{When: recipe.Every(time.Second), Failed: func(_ time.Time, err error) { failed(err) }}
				return must(recipe.NewSchedule(node, path, cfg))(t).Run(ctx, func(ctx context.Context, f recipe.Firing) error {
					return do(ctx, f.Token(), f.Condition)
				})
			},
			"reaction": func(ctx context.Context, path tree.Path, do work, failed func(error)) error {
				cfg := recipe.ReactionConfig{Failed: func(_ recipe.Change, err error) { failed(err) }}
				r := must(recipe.NewReaction(node, path, tree.Subtree(tree.Path{"in"}), cfg))(t)
				return r.OnLeader(ctx, func(ctx context.Context, change recipe.Change) error {
					return do(ctx, change.Token(), change.Condition)
				})
			},
		} {
			path := tree.Path{kind}
			var first, second atomic.Uint64
			do := func(ctx context.Context, token uint64, held func() cluster.Condition) error {
				if !first.CompareAndSwap(0, token) {
					second.CompareAndSwap(0, token)
					<-ctx.Done()
					return nil
				}
				must(node.Apply(t.Context(), cluster.Remove(path)))(t)
				_, err := node.Set(t.Context(), tree.Path{"out"}, 1, held())
				if !errors.Is(err, recipe.ErrLost) || strings.Contains(err.Error(), "no-leader") {
					t.Errorf("%s: the fenced write: %v", kind, err)
				}
				return err
			}
			stop := background(t, func(ctx context.Context) error {
				return run(ctx, path, do, func(err error) { t.Errorf("%s failed: %v", kind, err) })
			})
			time.Sleep(4 * time.Second)
			if err := stop(); !errors.Is(err, context.Canceled) || second.Load() <= first.Load() {
				t.Errorf("%s ran with the tokens %d and %d, and returned %v", kind, first.Load(), second.Load(), err)
			}
		}
	})
}

// TestDeposedLeaderIsFencedWhileOthersWait covers the first token, which also created the election's path.
func TestDeposedLeaderIsFencedWhileOthersWait(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		e := electionOn(t, node)
		first := must(e.Campaign(t.Context(), 1))(t)
		time.AfterFunc(time.Second, func() { _ = first.Resign(t.Context()) })
		must(e.Campaign(t.Context(), 2))(t)
		if _, err := node.Set(t.Context(), tree.Path{"out"}, 1, e.Condition(first.Token())); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("the fenced write: %v", err)
		}
		other := func(context.Context, uint64) error { return recipe.ErrLost }
		if err := must(recipe.NewElection(node, lockPath, ttl))(t).RunWhileLeader(within(t, time.Minute), 1, other); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("after the loss of some other lease: %v", err)
		}
	})
}

func TestPartitionsStayAfterAnOutage(t *testing.T) {
	onBoth(t, 2, func(t *testing.T, c *testCluster) {
		f := newFleet(t, 10)
		for i, name := range []string{"v", "w", "x", "y", "z"} {
			f.start(c.Node(names[i%2]), name)
		}
		owners := func() (owners []string) {
			for a := range f.on(c.Node("a")).Watch(t.Context()) {
				return a.Owners
			}
			return nil
		}
		time.Sleep(2 * settle)
		f.check("before", 5)
		before := owners()
		c.Partition("a")
		time.Sleep(27 * time.Second)
		c.Heal()
		time.Sleep(3 * settle)
		if starts := f.check("after", 5); starts != 10 || !slices.Equal(owners(), before) {
			t.Errorf("%d starts, and the owners %v are now %v", starts, before, owners())
		}

		other := must(recipe.NewPartitions(c.Node("a"), shardsPath, recipe.PartitionsConfig{Count: 12}))(t)
		for key := range strings.SplitSeq("abcdefghij", "") {
			if got, want := other.Index(key), f.on(c.Node("a")).Index(key); got != want {
				t.Errorf("with another Count, %q is in partition %d, want %d", key, got, want)
			}
		}
	})
}

func TestDeadLetterNamesTheExceededTTL(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{TTL: ttl, Deliveries: 1})
		must(q.Put(t.Context(), 1))(t)
		task := must(q.Take(t.Context()))(t)
		<-task.Context().Done()
		err := task.Fail(t.Context(), task.Context().Err())
		if dead := must(q.DeadLetters(t.Context()))(t); len(dead) != 1 || !strings.Contains(dead[0].Reason, "TTL of 10s") {
			t.Errorf("dead letters %v, error %v", dead, err)
		}
	})
}
