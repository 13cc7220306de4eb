package watches

import (
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// movedItem changes its value, but is never deleted. Each watched item is deleted many times during an absence, and
// that alone makes a node replay its changes, so those items rarely reveal a node that overlooks a move.
var movedItem = tree.Path{"moved", "item"}

// batchWrites is the number of concurrent writes of followBatch.
const batchWrites = 8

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
		move(ctx, c, n, movedItem, value)
	}
	for i := range crowdSize {
		defer idleView(node, movedQuery(-1-i)).Close()
	}
	time.Sleep(time.Millisecond) // lets the views start
	p.moves.follow(ctx, c, n, untilSynced)
	p.followBatch(ctx, c, n)
}

// followBatch moves movedItem into the result of a running stream, in one batch with writes to its siblings. A node
// routes such a batch without redoing it. The watched items never get one, because they have several routers.
func (p *History) followBatch(ctx context.Context, c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	written := false
	p.moves.follow(ctx, c, n, func(e received) bool {
		if written || !e.Synced {
			return !written || e.Progress
		}
		var writing sync.WaitGroup
		for i := range batchWrites {
			item, value := movedItem[:1].Child(fmt.Sprint(i)), 1+int(e.Revision)
			if i == batchWrites/2 {
				item, value = movedItem, 0
			}
			writing.Go(func() { move(ctx, c, n, item, value) })
		}
		writing.Wait()
		written = true
		return true
	})
}

// move sets the field n of an item.
func move(ctx context.Context, c *world.Client, n world.Node, item tree.Path, value int) {
	if _, err := n.Apply(ctx, cluster.Set(item, map[string]any{"n": value})); err != nil && !world.Expected(err) {
		c.Find("a write failed unexpectedly: %v", err)
	}
}
