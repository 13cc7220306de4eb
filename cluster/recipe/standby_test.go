package recipe_test

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// The standby is cancelled before its write is sent, while that is in flight, and while it waits.
func TestStoppedStandbyLeavesNoEntry(t *testing.T) {
	for _, name := range []string{"mutex", "election", "reaction", "barrier"} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			active, id, at := c.Node(c.Leader()), c.Followers()[0], tree.Path{name}
			go starters[name].run(t.Context(), active, at)
			c.Advance(time.Second)
			before, _ := active.Tree().Get(at)
			for _, after := range []time.Duration{0, 5 * time.Millisecond, 35 * time.Millisecond, 1005 * time.Millisecond} {
				standby := c.Node(id)
				must(standby.Set(t.Context(), tree.Path{"session"}, "open"))(t)
				c.Lag(id, 20*time.Millisecond)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(after, cancel)
				if err := starters[name].run(ctx, standby, at); err == nil {
					t.Fatalf("%s: the standby has become active", name)
				}
				standby.Shutdown(t.Context())
				c.Advance(time.Second)
				if now, _ := active.Tree().Get(at); now.Count() != before.Count() {
					t.Errorf("%s, cancelled after %v: %v is left", name, after, now.Value())
				}
				before, _ = active.Tree().Get(at)
				c.Lag(id, 0)
				c.Restart(id)
			}
		})
	}
}
