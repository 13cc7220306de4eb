package watches

import (
	"fmt"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// crowdSize is the number of filters on one field from which a node routes changes by that field.
const crowdSize = 16

// crowds makes nodes route the watchedQueries that have an equality filter.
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
	for _, field := range []string{"on", "n"} {
		for i := range crowdSize {
			query := watchedQuery(fmt.Sprintf(`{"_": 1, "where": {%q: %d}}`, field, -1-i))
			cluster.NewView(node, query, func(struct{}, cluster.Event) struct{} { return struct{}{} })
		}
	}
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
