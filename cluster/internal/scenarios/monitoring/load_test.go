package monitoring

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

func TestLoadCoversMembersAndMirrorsThroughAnyNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, hot := c.Node(c.AddMirror()), tree.Path{"users", "anna"}
		billing, stop := context.WithCancel(cluster.WithAuthor(t.Context(), "billing"))
		defer stop()
		for _, node := range []*cluster.Node{c.Node("a"), mirror} {
			if _, err := node.Set(billing, hot, 1); err != nil {
				t.Fatal(err)
			}
		}
		go func() {
			for range mirror.Watch(billing, tree.Subtree(hot)) {
			}
		}()
		_, _ = cluster.NewMap[int](c.Node("b"), hot[:1]).Get("anna")
		_, _ = cluster.NewRef[int](c.Node("c"), hot).Read(billing)
		c.Advance(2 * time.Second)
		paths := []cluster.LoadRow{{Name: "users.anna", Writes: 0.2, Reads: 0.2, Events: 0.1, Watches: 1}}
		callers := []cluster.LoadRow{{Name: "billing", Writes: 0.2, Reads: 0.1, Events: 0.1, Watches: 1}, {Name: "b", Reads: 0.1}}
		for _, node := range []*cluster.Node{c.Node("b"), mirror} {
			l, err := node.Load(t.Context())
			if err != nil || l.Nodes != 4 || len(l.Missing)+l.MissingMirrors > 0 || !slices.Equal(l.Paths, paths) || !slices.Equal(l.Callers, callers) {
				t.Errorf("%+v, %v", l, err)
			}
		}
		stop()
		if _, err := mirror.Load(billing); !errors.Is(err, context.Canceled) {
			t.Errorf("with a cancelled context: %v", err)
		}
		c.Advance(12 * time.Second)
		c.Partition(c.Mirrors()[0])
		if l, err := c.Node("a").Load(t.Context()); err != nil || l.Nodes != 3 || l.MissingMirrors != 1 || len(l.Paths) > 0 {
			t.Errorf("without the mirror: %+v, %v", l, err)
		}
		if l, err := mirror.Load(t.Context()); err != nil || l.Nodes != 1 || len(l.Missing) != 3 || len(l.Paths) > 0 {
			t.Errorf("without the members: %+v, %v", l, err)
		}
	})
}
