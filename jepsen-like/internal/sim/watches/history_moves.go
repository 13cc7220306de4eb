package watches

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// movedItem changes its value, but is never deleted. Each watched item is deleted many times during an absence, and
// that alone makes a node replay its changes, so those items rarely reveal a node that overlooks a move.
var movedItem = tree.Path{"moved", "item"}

// movedQuery selects movedItem while its field n has the given value.
func movedQuery(n int) tree.Query {
	return watchedQuery(fmt.Sprintf(`{"_": 1, "where": {"n": %d}, "keyed": true}`, n)).At(movedItem[:1])
}

// resumeAfterMoves moves an item into and out of a stream's result while the stream is away. The node begins to route
// the collection only then, so it must find the moves in its history.
func (p *History) resumeAfterMoves(ctx context.Context, c *world.Client, n world.Node) {
	node, ok := n.Recipes().(*cluster.Node)
	if !ok {
		return
	}
	untilSynced := func(e received) bool { return !e.Synced }
	p.moves.follow(ctx, c, n, untilSynced)
	for _, value := range []int{0, 1} {
		if _, err := n.Apply(ctx, cluster.Set(movedItem, map[string]any{"n": value})); err != nil && !world.Expected(err) {
			c.Find("a write failed unexpectedly: %v", err)
		}
	}
	for i := range crowdSize {
		defer idleView(node, movedQuery(-1-i)).Close()
	}
	time.Sleep(time.Millisecond) // lets the views start
	p.moves.follow(ctx, c, n, untilSynced)
}
