package recipe_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// privateNode hides the wrapped node, as a wrapper does that forwards each method to a private field.
type privateNode interface{ recipe.Node }

type applyCounter struct {
	recipe.Node
	calls atomic.Int64
}

func (n *applyCounter) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	n.calls.Add(1)
	return n.Node.Apply(ctx, ops...)
}

func TestDeadLettersDoNotDependOnAWrapper(t *testing.T) {
	for name, wrap := range map[string]func(recipe.Node) recipe.Node{
		"embedded": func(n recipe.Node) recipe.Node { return struct{ recipe.Node }{n} },
		"private":  func(n recipe.Node) recipe.Node { return struct{ privateNode }{n} },
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				ctx, node, billing := within(t, time.Hour), c.Node("a"), tree.Path{"billing"}
				wrapper := &applyCounter{Node: wrap(node)}
				cfg := recipe.QueueConfig{DeadLetters: queuePath.Child("dead"), Deliveries: 1, TTL: ttl}
				guest := must(recipe.NewQueue(wrapper, billing, cfg))(t)
				for _, q := range []*recipe.Queue{queueOn(t, node, recipe.QueueConfig{}), guest} {
					must(q.Put(ctx, 1))(t)
					noError(t, must(q.Take(ctx))(t).GiveUp(ctx, errors.New("no")))
				}
				expectOwnLetter := func() {
					t.Helper()
					dead, _, err := recipe.NewInspector(node, nil).Tasks(billing, recipe.TaskDead, "", 10)
					if purged := must(guest.PurgeDeadLetters(ctx))(t); err != nil || len(dead) != 1 || purged != 1 {
						t.Errorf("an operator sees %d letters (%v), and the queue purges %d, want 1", len(dead), err, purged)
					}
				}
				expectOwnLetter()
				must(guest.Put(ctx, 2))(t)
				must(guest.Take(ctx))(t) // its claim expires, and the next Take moves it
				_, _ = guest.Take(within(t, 2*ttl))
				expectOwnLetter()
				if wrapper.calls.Load() == 0 {
					t.Error("the queue bypassed the wrapper's Apply")
				}
			})
		})
	}
}
