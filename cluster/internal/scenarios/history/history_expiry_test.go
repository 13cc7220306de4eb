package history

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	shortAge = time.Minute
	// servedFor is how long after shortAge a node may serve a change from memory.
	servedFor = time.Hour + 3*time.Minute
)

var secretPath = tree.Path{"users", "7"}

// onStorelessNodes runs a test with a mirror, whose own HistoryAge is the default, and with a member that has NoHistory.
func onStorelessNodes(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node)) {
	for name, noHistory := range map[string]bool{"history": false, "no history": true} {
		t.Run(name, func(t *testing.T) {
			if noHistory {
				tier.Slow(t) // each case needs an hour of virtual time
			}
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				test(t, c, []*cluster.Node{c.Node("a"), c.Node(c.AddMirror())})
			}, func(cfg *cluster.Config) {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = 5*time.Second, 5*time.Second // which saves real time
				if !cfg.Mirror {
					cfg.HistoryAge, cfg.NoHistory = shortAge, noHistory
				}
			})
		})
	}
}

// storeAndRemove returns the revision at which a value existed that is removed again.
func storeAndRemove(t *testing.T, node *cluster.Node) uint64 {
	revision := scenarios.Must(node.Put(t.Context(), secretPath, "secret"))
	scenarios.Must(node.Remove(t.Context(), secretPath))
	return revision
}

// expectServed checks whether past reads, listings and watches on the nodes give the value of storeAndRemove.
func expectServed(t *testing.T, nodes []*cluster.Node, revision uint64, want bool) {
	t.Helper()
	for _, node := range nodes {
		_, err := node.TreeAt(t.Context(), revision)
		if want && err != nil || !want && !errors.Is(err, cluster.ErrCompacted) {
			t.Errorf("%s: reading revision %d: %v", node.Status().ID, revision, err)
		}
		listed := false
		for change, err := range node.History(t.Context(), secretPath, revision+2) {
			listed = listed || err == nil && change.Revision == revision+1
		}
		replayed := false
		for event, err := range node.Watch(t.Context(), tree.Subtree(secretPath), cluster.Since(revision-1), cluster.EveryChange()) {
			replayed = err == nil && !event.Reset && event.Revision == revision
			break
		}
		if listed != want || replayed != want {
			t.Errorf("%s: listed %v and replayed %v, want %v", node.Status().ID, listed, replayed, want)
		}
	}
}

func TestNodeWithoutFilesForgetsARemovedValue(t *testing.T) {
	tier.Long(t)
	onStorelessNodes(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		old := storeAndRemove(t, nodes[0])
		c.Advance(10 * time.Minute)
		young := storeAndRemove(t, nodes[0])
		expectServed(t, nodes, old, true)
		c.Advance(shortAge + servedFor - 10*time.Minute)
		expectServed(t, nodes, old, false)
		expectServed(t, nodes, young, true)
	})
}

func TestNodeWithoutFilesServesWhatACursorHolds(t *testing.T) {
	tier.Long(t)
	onStorelessNodes(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		cursor := tree.Path{"cursor"}
		scenarios.Must(nodes[0].Apply(t.Context(), cluster.Put(cursor, 0), cluster.HoldHistory(cursor)))
		revision := storeAndRemove(t, nodes[0])
		c.Advance(shortAge + servedFor)
		expectServed(t, nodes, revision, true)
		scenarios.Must(nodes[0].Remove(t.Context(), cursor))
		c.Advance(2 * time.Minute)
		expectServed(t, nodes, revision, false)
	})
}

func TestNoNodeServesWhatAnAbandonedReactionHeld(t *testing.T) {
	tier.Long(t)
	onStorelessNodes(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		reaction := scenarios.Must(recipe.NewReaction(nodes[1], tree.Path{"mailer"}, tree.Subtree(secretPath), recipe.ReactionConfig{}))
		run := func() (reset bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_ = reaction.OnLeader(ctx, func(_ context.Context, change recipe.Change) error {
				reset = reset || change.Reset
				return nil
			})
			return reset
		}
		run()
		revision := storeAndRemove(t, nodes[0])
		c.Advance(shortAge + servedFor)
		expectServed(t, nodes, revision, false)
		if !run() {
			t.Error("the reaction has returned without a reset")
		}
	})
}
