package client

import (
	"errors"
	"slices"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

func TestHistoryIsListedReadAndCompacted(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, nodes *clustertest.Cluster) {
		c, err := New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(web.Handler(nodes.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		if err != nil {
			t.Fatal(err)
		}
		ctx, path := t.Context(), tree.Path{"a.b"}
		for n := 1; n <= 5; n++ {
			if _, err := c.Set(ctx, path, n); err != nil {
				t.Fatal(err)
			}
		}
		if oldest, err := c.CompactHistory(ctx, 2); oldest != 2 || err != nil {
			t.Fatalf("CompactHistory = %d, %v", oldest, err)
		}
		var changes []string
		for page := (api.History{Next: 6}); page.Next > 0; {
			if page, err = c.History(ctx, path, page.Next, 2, Linearizable()); err != nil {
				t.Fatal(err)
			}
			for _, change := range page.Changes {
				changes = append(changes, string(change.Old)+">"+string(change.New))
			}
		}
		if want := []string{"4>5", "3>4", "2>3"}; !slices.Equal(changes, want) {
			t.Errorf("changes %q, want %q", changes, want)
		}
		if item, err := c.Get(ctx, path, ExactRevision(2)); string(item.Value) != "2" || item.Revision != 2 || err != nil {
			t.Errorf("Get = %+v, %v", item, err)
		}
		_, err = c.Get(ctx, path, ExactRevision(1))
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Oldest != 2 || !errors.Is(err, ErrCompacted) || !IsDefinitive(err) {
			t.Errorf("Get of a compacted revision: %#v", err)
		}
		if _, err := c.Get(ctx, path, ExactRevision(2), AtRevision(2)); !errors.Is(err, ErrInvalid) {
			t.Errorf("Get with both revision options: %v", err)
		}
	})
}
