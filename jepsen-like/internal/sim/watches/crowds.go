package watches

import (
	"fmt"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// crowdSize is the number of filters on one field from which a node routes changes by that field.
const crowdSize = 16

// crowdFilters has a filter for each set of fields in watchedQueries. With a negative number, it selects nothing.
var crowdFilters = []string{`{"on": %d}`, `{"n": %d}`, `{"members.m%d": true}`, `{"$or": [{"n": %d}, {"on": -1}]}`}

// crowds makes nodes route the watchedQueries that filter by equality, by a member of a set, or by an "or" of equalities.
type crowds struct {
	mu sync.Mutex
	// current has the last node that was seen with each ID, and starts counts all that were seen.
	current map[string]*cluster.Node
	starts  int
}

// ensure adds idle views to a node that has just started. They last as long as the node.
// Every third node gets none, so that the streams also run without routing.
func (c *crowds) ensure(n world.Node) {
	node, ok := n.Recipes().(*cluster.Node)
	if !ok || !c.isDue(n.Status().ID, node) {
		return
	}
	for _, filter := range crowdFilters {
		for i := range crowdSize {
			idleView(node, watchedQuery(`{"_": 1, "where": `+fmt.Sprintf(filter, -1-i)+`}`))
		}
	}
}

// idleView watches query, and discards the events.
func idleView(node *cluster.Node, query tree.Query) *cluster.View[struct{}] {
	return cluster.NewView(node, query, func(struct{}, cluster.Event) struct{} { return struct{}{} })
}

// isDue records a node, and reports whether it is new and should get a crowd.
func (c *crowds) isDue(id string, node *cluster.Node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current[id] == node {
		return false
	}
	if c.current == nil {
		c.current = make(map[string]*cluster.Node)
	}
	c.current[id] = node
	c.starts++
	return c.starts%3 != 0
}
