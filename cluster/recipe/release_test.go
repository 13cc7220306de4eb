package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// holding is something that a recipe has granted.
type holding struct {
	ctx       context.Context
	condition cluster.Condition
	release   release
}

// holdings takes everything that can be released, each at its own path.
func holdings(t *testing.T, node *cluster.Node) map[string]holding {
	ctx, all := t.Context(), make(map[string]holding)
	add := func(name string, held *recipe.Held) {
		all[name] = holding{held.Context(), held.Condition(), held.Unlock}
	}
	add("mutex", must(must(recipe.NewMutex(node, tree.Path{"mutex"}, ttl))(t).Lock(ctx))(t))
	add("reader", must(must(recipe.NewRWMutex(node, tree.Path{"reader"}, ttl))(t).RLock(ctx))(t))
	add("writer", must(must(recipe.NewRWMutex(node, tree.Path{"writer"}, ttl))(t).Lock(ctx))(t))
	add("permit", must(must(recipe.NewSemaphore(node, tree.Path{"permit"}, 2, ttl))(t).Acquire(ctx))(t))
	election := must(recipe.NewElection(node, tree.Path{"leader"}, ttl))(t)
	leads := must(election.Campaign(ctx, 1))(t)
	all["leader"] = holding{leads.Context(), election.Condition(leads.Token()), leads.Resign}
	queue := queueOn(t, node, recipe.QueueConfig{})
	must(queue.Put(ctx, 1))(t)
	task := must(queue.Take(ctx))(t)
	all["ack"] = holding{task.Context(), task.Condition(), func(ctx context.Context) error { return task.Ack(ctx) }}
	must(queue.Put(ctx, 2))(t)
	second := must(queue.Take(ctx))(t)
	all["nack"] = holding{second.Context(), second.Condition(), func(ctx context.Context) error {
		err := second.Nack(ctx)
		must(node.Remove(t.Context(), queuePath.Child("tasks").Child(second.Key())))(t)
		return err
	}}
	return all
}

func TestReleaseWorksWithACancelledContext(t *testing.T) {
	cancelled := func(t *testing.T) context.Context {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		return ctx
	}
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		id := c.Followers()[0]
		node := c.Node(id)
		for kind, contextFor := range map[string]func(own context.Context) context.Context{
			"cancelled": func(context.Context) context.Context { return cancelled(t) },
			"expired":   func(context.Context) context.Context { return within(t, -time.Second) },
			"own":       func(own context.Context) context.Context { return own },
			"derived from its own": func(own context.Context) context.Context {
				ctx, cancel := context.WithTimeout(own, time.Minute)
				t.Cleanup(cancel)
				return ctx
			},
		} {
			all := holdings(t, node)
			member := must(must(recipe.NewMembers(node, tree.Path{"members"}, ttl))(t).Join(t.Context(), "a", 1))(t)
			all["member"] = holding{ctx: member.Context(), release: member.Leave}
			for name, held := range all {
				if err := held.release(contextFor(held.ctx)); err != nil {
					t.Errorf("%s with a context that is %s: %v", name, kind, err)
				}
			}
			checkState(t, c, kind, "{}")
		}

		held := must(mutexOn(t, node).Lock(t.Context()))(t)
		c.Partition(id)
		began := time.Now()
		if err := held.Unlock(cancelled(t)); err == nil || time.Since(began) > 5*time.Second {
			t.Errorf("without a quorum, Unlock returned %v after %v", err, time.Since(began))
		}
	})
}

func TestEveryFencedWriteReportsTheLoss(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node, job := t.Context(), c.Node("a"), tree.Path{"job"}
		second := func(_ any, err error) error { return err }
		ops := func(fence cluster.Condition) []cluster.Op {
			return []cluster.Op{cluster.Remove(job), cluster.Put(tree.Path{"x"}, map[string]int{"n": 1}).If(fence)}
		}
		writes := map[string]func(cluster.Condition) error{
			"Remove":            func(f cluster.Condition) error { return second(node.Remove(ctx, job, f)) },
			"another condition": func(f cluster.Condition) error { return second(node.Set(ctx, job, 1, cluster.Exists(job), f)) },
			"another operation": func(f cluster.Condition) error { return second(node.Apply(ctx, ops(f)...)) },
			"Decide": func(f cluster.Condition) error {
				return second(node.Decide(ctx, cluster.Transaction{If: []cluster.Condition{cluster.Exists(job)}, Then: ops(f)}))
			},
			"Try": func(f cluster.Condition) error {
				_, _, err := cluster.Transaction{Then: ops(f)}.Try(node.Tree())
				return err
			},
			"Transact": func(f cluster.Condition) error {
				return second(node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops(f)...) }))
			},
			"Ref.Update": func(f cluster.Condition) error {
				return second(cluster.NewRef[int](node, job).Update(ctx, func(n int) (int, error) { return n, nil }, f))
			},
			"Ref.Put": func(f cluster.Condition) error {
				return second(cluster.NewRef[int](node, job).Put(ctx, 1, cluster.Exists(job), f))
			},
		}
		for name, held := range holdings(t, node) {
			for _, lost := range []bool{false, true} {
				if lost {
					if err := held.release(ctx); err != nil {
						t.Fatal(err)
					}
				}
				for kind, write := range writes {
					if err := write(held.condition); !errors.Is(err, cluster.ErrNotFound) || errors.Is(err, recipe.ErrLost) != lost {
						t.Errorf("%s, %s, lost %t: %v", name, kind, lost, err)
					}
				}
			}
		}
	})
}

func TestRunWhileLeaderFencesItsWrites(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node, report := c.Node("a"), tree.Path{"report"}
		election := must(recipe.NewElection(node, tree.Path{"election"}, ttl))(t)
		var tokens []uint64
		for range 2 {
			err := election.RunWhileLeader(t.Context(), "a", func(ctx context.Context, token uint64) error {
				for _, earlier := range tokens {
					if _, err := node.Set(ctx, report, 0, election.Condition(earlier)); !errors.Is(err, recipe.ErrLost) {
						t.Errorf("a write of the former leader: %v", err)
					}
				}
				tokens = append(tokens, token)
				_, err := node.Set(ctx, report, token, election.Condition(token))
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	})
}

func TestReactionReportsChangesByChild(t *testing.T) {
	shaped := must(tree.NewQuery(map[string]any{"0": "$value", "1": "$value", "2": "$value", "10": "$value"}))(t).At(ordersPath)
	for name, query := range map[string]tree.Query{"subtree": tree.Subtree(ordersPath), "shape": shaped} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				node := c.Node("a")
				var r recorder
				expect := func(op cluster.Op, want ...string) {
					t.Helper()
					must(node.Apply(t.Context(), op))(t)
					c.Advance(time.Second)
					r.want(t, want...)
				}
				n := func(n int) any { return map[string]int{"n": n} }
				expect(cluster.Set(ordersPath.Child("0"), n(0)))
				reaction := must(recipe.NewReaction(node, reactionPath, query, recipe.ReactionConfig{}))(t)
				go reaction.OnLeader(t.Context(), func(_ context.Context, change recipe.Change) error {
					for key, d := range change.Children() {
						r.note("%s", fmt.Sprint(key, " ", d.Path, " ", d.Was, d.Old, d.Is, d.New))
					}
					return nil
				})
				expect(cluster.Set(tree.Path{"other"}, 1), `0 orders.0 false null true {"n":0}`)
				expect(cluster.Remove(ordersPath), `0 orders.0 true {"n":0} false null`)
				expect(cluster.Set(ordersPath.Child("1"), n(1)), `1 orders.1 false null true {"n":1}`)
				expect(cluster.Set(ordersPath.Child("2"), n(2)), `2 orders.2 false null true {"n":2}`)
				expect(cluster.Add(ordersPath.Child("1").Child("n"), 2), `1 orders.1 true {"n":1} true {"n":3}`)
				expect(cluster.Put(ordersPath, map[string]any{"2": n(2), "10": n(4)}),
					`1 orders.1 true {"n":3} false null`, `10 orders.10 false null true {"n":4}`)
			})
		})
	}
}
