package client

import (
	"encoding/json"
	"errors"
	"math"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

func TestLargeIntegersAndRawLinksAreReadBack(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, nodes *clustertest.Cluster) {
		c, err := New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(web.Handler(nodes.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		if err != nil {
			t.Fatal(err)
		}
		ctx, path := t.Context(), tree.Path{"item"}
		roundTrip := func(value, dst any) error {
			_, err := c.Put(ctx, path, value)
			if err != nil {
				return err
			}
			item, err := c.Get(ctx, path)
			return errors.Join(err, item.Decode(dst))
		}
		var hashes [2]uint64
		err = roundTrip([]uint64{1 << 63, math.MaxUint64}, &hashes)
		if err != nil || hashes != [2]uint64{1 << 63, math.MaxUint64} {
			t.Errorf("read %v, %v", hashes, err)
		}
		var target tree.Path
		link := json.RawMessage(`{"_":"$ref","path":"a.b"}`)
		err = roundTrip(link, &target)
		if err != nil || !target.Equal(tree.Path{"a", "b"}) {
			t.Errorf("a raw link as the whole value gives %v, %v", target, err)
		}
		_, err = c.Put(ctx, path, map[string]any{"body": link})
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("a raw link inside a value gives %v", err)
		}
	})
}
