package controllers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// tagSet is stored as a list in a varying order.
type tagSet map[string]bool

func (s tagSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *tagSet) UnmarshalJSON(data []byte) error {
	var tags []string
	err := json.Unmarshal(data, &tags)
	*s = tagSet{}
	for _, tag := range tags {
		(*s)[tag] = true
	}
	return err
}

func TestResyncDoesNotRewriteAnEntryWithASet(t *testing.T) {
	type host struct{ Tags tagSet }
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, tags := c.Node("a"), tagSet{}
		for i := range 12 {
			tags[fmt.Sprint(i)] = true
		}
		hosts := cluster.NewMap[host](node, tree.Path{"hosts"})
		scenarios.Must(hosts.Put(t.Context(), "h", host{tags}))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		cfg, revisions := quickConfig(), map[uint64]bool{}
		cfg.Resync = 250 * time.Millisecond
		reconciler := scenarios.Must(recipe.NewReconciler(node, controllerPath, hosts, cfg))
		_ = reconciler.Run(ctx, "a", func(ctx context.Context, entry *recipe.Reconciliation[host]) error {
			revisions[scenarios.Must(hosts.Ref("h").Get()).Revision] = true
			_, err := entry.Update(ctx, func(h host) (host, error) {
				h.Tags["ready"] = true
				return h, nil
			})
			return err
		})
		if writes := len(revisions) - 1; writes != 1 {
			t.Errorf("the entry was written %d times, want once", writes)
		}
	})
}
