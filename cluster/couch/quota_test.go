package couch_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func withQuota(t *testing.T, at tree.Path, quota cluster.Quota, test func(*client)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		if err := c.Node("a").SetQuota(t.Context(), at, quota); err != nil {
			t.Fatal(err)
		}
		test(serve(t, c, couch.Config{Authorize: func(*http.Request) (web.Rights, error) {
			return func(_ web.Right, path tree.Path) bool { return path.HasPrefix(tree.Path{"mine"}) }, nil
		}}))
	})
}

func TestLocalDocumentsCountTowardTheQuotaOfTheirDatabase(t *testing.T) {
	withQuota(t, tree.Path{"mine"}, cluster.Quota{Bytes: 1000, Items: 8}, func(client *client) {
		client.play(fmt.Sprintf(`PUT a/mine/doc {"v":%[1]q}
			201 ...
			PUT a/mine/_local/x {"v":%[1]q}
			201 ...
			PUT a/mine/_local/y {"v":%[1]q}
			507 {"error":"insufficient_storage","reason":"over quota: mine would have...
			PUT a/mine/_local/y {"a":1,"b":2}
			507 {"error":"insufficient_storage","reason":"over quota: mine would have 10 items...
			PUT a/mine/_local/x {"_rev":"0-1","v":%[1]q}
			201 ...
			DELETE a/mine/_local/x?rev=0-2
			200 ...
			PUT a/mine/_local/y {"v":%[1]q}
			201 ...`, strings.Repeat("x", 400)))
	})
}

func TestQuotaErrorHidesTheUsageOfTheRoot(t *testing.T) {
	withQuota(t, nil, cluster.Quota{Items: 1}, func(client *client) {
		for _, request := range []string{`PUT a/mine/doc {}`, `PUT a/mine/_local/x {}`, `POST a/mine/_bulk_docs {"docs":[{"_id":"doc"}]}`} {
			if got := client.call(request); !strings.Contains(got, "insufficient_storage") || strings.Contains(got, "would have") {
				t.Errorf("%s gave %s", request, got)
			}
		}
	})
}

// An earlier release has left the copy of the history behind, so updating it takes more room than the deletion frees.
func TestDeletionAtAQuotaDoesNotNeedRoomForTheCopy(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
		device.call(`PUT a/db/x?new_edits=false {"_rev":"1-a","v":1}`)
		device.pull("a", "map[x:1]")
		later := "21-z," + strings.Repeat("0123456789abcdef0123456789abcdef,", 19) + "a"
		applyOps(t, node, cluster.Put(tree.Path{"db", "x"}, map[string]string{"_rev": later, "v": strings.Repeat("x", 200)}))
		err := node.SetQuota(t.Context(), nil, cluster.Quota{Bytes: 1})
		if err != nil {
			t.Fatal(err)
		}
		device.play(`DELETE a/db/x?rev=21-z
			200 ...`)
		device.pull("a", "map[]")
	})
}
