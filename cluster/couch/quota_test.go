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

// leaveRoom sets a quota on the root that admits the given number of further items.
func leaveRoom(t *testing.T, node *cluster.Node, items int) {
	t.Helper()
	err := node.SetQuota(t.Context(), nil, cluster.Quota{Items: uint64(node.Tree().Root().Count() + items)})
	if err != nil {
		t.Fatal(err)
	}
}

// An earlier release has left tombstones whose copies do not fit.
func TestTombstonesAtAQuotaDoNotKeepADocumentFromBeingCopied(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: policy.Everyone})
		for i := range 20 {
			applyOps(t, node, cluster.Put(tree.Path{"db", "_deleted", fmt.Sprint("old", i)}, "2-d,a"))
		}
		applyOps(t, node, cluster.Put(tree.Path{"db", "x", "v"}, 1))
		leaveRoom(t, node, 10)
		client.call("GET a/db/_changes")
		applyOps(t, node, cluster.Delete(tree.Path{"db", "x"}))
		got := client.call("GET a/db/_changes")
		if !strings.Contains(got, `"id":"x"`) {
			t.Errorf("the deletion of x is missing from %s", got)
		}
	})
}

// withUncopiedDocuments runs test at a quota, in a database that has copies, but none for the documents x and y.
func withUncopiedDocuments(t *testing.T, test func(*testing.T, *cluster.Node, *client)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: policy.Everyone})
		client.call(`PUT a/db/old?new_edits=false {"_rev":"2-d,a","_deleted":true}`)
		applyOps(t, node, cluster.Put(tree.Path{"db", "x", "v"}, 1), cluster.Put(tree.Path{"db", "y", "v"}, 1))
		leaveRoom(t, node, 0)
		test(t, node, client)
	})
}

func TestOpenFeedAtAQuotaReportsTheDeletionOfAnUncopiedDocument(t *testing.T) {
	withUncopiedDocuments(t, func(t *testing.T, node *cluster.Node, client *client) {
		next := client.follow("GET a/db/_changes?feed=continuous&since=now")
		applyOps(t, node, cluster.Delete(tree.Path{"db", "x"}))
		got := next()
		if !strings.Contains(got, `"id":"x"`) {
			t.Errorf("the feed has sent %s", got)
		}
	})
}

func TestUncopiedDocumentsAtAQuotaAreDeletedInOneWrite(t *testing.T) {
	withUncopiedDocuments(t, func(t *testing.T, node *cluster.Node, client *client) {
		client.call("GET a/db/x") // y has the same revision
		before := node.Tree().Revision()
		client.call(`POST a/db/_bulk_docs {"docs":[{"_id":"x","_rev":"REV","_deleted":true},{"_id":"y","_rev":"REV","_deleted":true}]}`)
		writes := node.Tree().Revision() - before
		if writes != 1 {
			t.Errorf("the deletions took %d writes", writes)
		}
	})
}

func TestClosedBranchesCountTowardTheQuotaOfTheirDatabase(t *testing.T) {
	withQuota(t, tree.Path{"mine"}, cluster.Quota{Bytes: 500}, func(client *client) {
		for branch := range 10 {
			rev := fmt.Sprintf("2-%032d,a", branch)
			got := client.call(`PUT a/mine/x?new_edits=false {"_rev":"` + rev + `"}`)
			if strings.HasPrefix(got, "507") && branch > 2 {
				client.play(`PUT a/mine/x {}
					201 ...
					DELETE a/mine/x?rev=REV
					200 ...`)
				return
			}
			client.play(`DELETE a/mine/x?rev=` + strings.TrimSuffix(rev, ",a") + `
				200 ...`)
		}
		client.t.Error("no branch was refused")
	})
}

func TestLocalDocumentsCountTowardAPatternThatMatchesTheirDatabase(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		err := c.Node("a").SetQuotaPattern(t.Context(), "*", cluster.Quota{Bytes: 1000})
		if err != nil {
			t.Fatal(err)
		}
		serve(t, c, couch.Config{Authorize: policy.Everyone}).play(fmt.Sprintf(`PUT a/mine/doc {"v":%[1]q}
			201 ...
			PUT a/mine/_local/x {"v":%[1]q}
			507 {"error":"insufficient_storage","reason":"over quota: mine would have...`, strings.Repeat("x", 600)))
	})
}
