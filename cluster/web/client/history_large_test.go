package client

import (
	"slices"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

func TestChangeBeyondTheHistoryLimitLeavesOtherPathsReadable(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, nodes *clustertest.Cluster) {
		c, err := New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(web.Handler(nodes.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		if err != nil {
			t.Fatal(err)
		}
		ctx, orders := t.Context(), tree.Path{"orders"}
		large := cluster.Put(tree.Path{"users"}, make([]byte, 2*cluster.MinHistoryBytes))
		for _, op := range []cluster.Op{cluster.Put(orders, 1), cluster.Put(orders, 2), large, cluster.Put(orders, 3)} {
			if _, err := nodes.Node("a").Apply(ctx, op); err != nil {
				t.Fatal(err)
			}
		}
		if page, err := c.History(ctx, orders, 0, 10); len(page.Changes) != 3 || err != nil {
			t.Errorf("History = %+v, %v", page, err)
		}
		if item, err := c.Get(ctx, orders, ExactRevision(1)); string(item.Value) != "1" || err != nil {
			t.Errorf("Get = %+v, %v", item, err)
		}
		var revisions []uint64
		for event, err := range c.Watch(ctx, orders, Since(1), EveryChange()) {
			if err != nil || event.Reset {
				t.Fatalf("%+v, %v", event, err)
			}
			if revisions = append(revisions, event.Revision); event.Revision == 4 {
				break
			}
		}
		if !slices.Equal(revisions, []uint64{2, 4}) {
			t.Errorf("the watch got the revisions %v", revisions)
		}
	}, func(cfg *cluster.Config) { cfg.HistoryBytes = cluster.MinHistoryBytes })
}
