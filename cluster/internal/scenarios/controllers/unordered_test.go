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

// labelled shares one Go map among all decoded values, so an edit does not show in a comparison of those.
type labelled struct{ Labels map[string]bool }

var defaultLabels = map[string]bool{}

func (l *labelled) UnmarshalJSON(data []byte) error {
	type plain labelled
	l.Labels = defaultLabels
	return json.Unmarshal(data, (*plain)(l))
}

func TestUpdateStoresAnEditOfSharedDefaults(t *testing.T) {
	clear(defaultLabels)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		hosts := cluster.NewMap[labelled](node, tree.Path{"hosts"})
		scenarios.Must(hosts.Put(t.Context(), "h", labelled{map[string]bool{"new": true}}))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		reconciler := scenarios.Must(recipe.NewReconciler(node, controllerPath, hosts, quickConfig()))
		_ = reconciler.Run(ctx, "a", func(ctx context.Context, entry *recipe.Reconciliation[labelled]) error {
			_, err := entry.Update(ctx, func(l labelled) (labelled, error) {
				l.Labels["ready"] = true
				return l, nil
			})
			return err
		})
		if !scenarios.Must(cluster.NewRef[bool](node, tree.Path{"hosts", "h", "Labels", "ready"}).Get()).Exists {
			t.Error("the new label was not stored")
		}
	})
}
