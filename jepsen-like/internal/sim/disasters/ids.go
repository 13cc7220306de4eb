package disasters

import (
	"fmt"
	"net/http"
	"slices"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// idsUnique is the guarantee of recipe.IDs.
const idsUnique = "no revert, restore or recovery makes an ID repeat"

// ordersPath has only the sequence at orderIDsPath. A restore may raise that number, so comparisons
// with a backup leave it out.
var (
	ordersPath   = tree.Path{"orders"}
	orderIDsPath = ordersPath.Child("ids")
)

func withoutOrders(t *tree.Tree) *tree.Tree {
	edit := t.Edit()
	_ = edit.Delete(ordersPath) // the path is valid
	return edit.Tree()
}

func sameData(a, b *tree.Tree) bool { return sameItems(withoutOrders(a), withoutOrders(b)) }

// issuedID is an ID that a client got from the cluster of an era. era is an index of disasters.mu.eras.
type issuedID struct {
	id  int64
	era int
	on  string
}

// takeID reserves a block of one ID, so that every reserved number is checked.
func (d *disasters) takeID(c *world.Client, n world.Node) {
	issued := issuedID{on: n.Status().ID}
	d.update(func() { issued.era = len(d.mu.eras) - 1 })
	ctx, cancel := c.Timeout()
	defer cancel()
	generator, err := recipe.NewIDs(n.Recipes(), orderIDsPath, 1)
	if err == nil {
		issued.id, err = generator.Next(ctx)
	}
	if err == nil {
		d.record("client %d: ID %d on %s", c.Process, issued.id, issued.on)
		d.update(func() { d.mu.ids = append(d.mu.ids, issued) })
	} else if !world.Expected(err) {
		c.Find("Next failed unexpectedly: %v", err)
	}
}

// revertIDs reverts the sequence or its parent. Only the later IDs show whether the result is right.
func (d *disasters) revertIDs(c *world.Client, id string) {
	path := []tree.Path{ordersPath, orderIDsPath}[c.Random.IntN(2)]
	if _, target := d.drawPast(c); target > 0 {
		d.send(c, id, message(http.MethodPost, "/v1/history/revert", "", "path", path.String(), "rev", fmt.Sprint(target)))
	}
}

// checkIDs describes the first ID that was issued twice, or returns "". A cluster that began with a state
// from before the first ID cannot know of the sequence, and starts it again.
func (d *disasters) checkIDs() string {
	lacksSequence := func(e *era) bool {
		if len(e.past) < 2 {
			return true
		}
		_, exists := e.past[1].Get(orderIDsPath)
		return !exists
	}
	latest := map[int64]issuedID{}
	for _, now := range d.mu.ids {
		before, repeated := latest[now.id]
		if repeated && !slices.ContainsFunc(d.mu.eras[min(before.era, now.era)+1:max(before.era, now.era)+1], lacksSequence) {
			return world.Violation(idsUnique, "%s in %s issued the ID %d, which %s in %s had issued", now.on, d.mu.eras[now.era].origin, now.id, before.on, d.mu.eras[before.era].origin)
		}
		latest[now.id] = now
	}
	return ""
}
