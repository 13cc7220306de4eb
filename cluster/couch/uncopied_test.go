package couch_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/tree"
)

// fetches has the requests with which a replicator gets document x and its history.
var fetches = map[string]string{
	"revs":      "GET a/db/x?revs=true",
	"open_revs": "GET a/db/x?revs=true&open_revs=all",
	"_bulk_get": `POST a/db/_bulk_get?revs=true {"docs":[{"id":"x"}]}`,
}

func TestReplicatorGetsADocumentOnlyWithACopyOfItsHistory(t *testing.T) {
	for obstacle, block := range map[string]func(*testing.T, *clustertest.Cluster) (unblock func()){
		"no quorum": func(_ *testing.T, c *clustertest.Cluster) func() {
			c.Partition("a")
			c.Advance(10 * time.Second)
			return func() {
				c.Heal()
				c.Advance(15 * time.Second)
			}
		},
		"a quota": func(t *testing.T, c *clustertest.Cluster) func() {
			leaveRoom(t, c.Node("a"), 0)
			return func() { leaveRoom(t, c.Node("a"), 100) }
		},
	} {
		for name, fetch := range fetches {
			t.Run(obstacle+"/"+name, func(t *testing.T) {
				clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
					applyOps(t, c.Node("a"), cluster.Put(tree.Path{"db", "x"}, map[string]any{"_rev": "1-a", "v": 1}))
					device := serve(t, c, couch.Config{Authorize: readOnly})
					expect := func(request, status string) {
						t.Helper()
						got := device.call(request)
						if !strings.HasPrefix(got, status) {
							t.Errorf("%s gave %s, want status %s", request, got, status)
						}
					}
					unblock := block(t, c)
					expect("GET a/db/_changes", "200")
					expect("GET a/db/x", "200")
					expect(fetch, "50")
					unblock()
					expect(fetch, "200")

					unblock = block(t, c)
					expect(fetch, "200") // the copy exists now
					unblock()

					applyOps(t, c.Node("a"), cluster.Delete(tree.Path{"db", "x"}))
					got := device.call("GET a/db/_changes")
					if !strings.Contains(got, `"id":"x","changes":[{"rev":"2-#"}],"deleted":true`) {
						t.Errorf("the deletion of x is missing from %s", got)
					}
				})
			})
		}
	}
}

func TestBulkGetWithoutRevisionsWritesNothing(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		applyOps(t, c.Node("a"), cluster.Put(tree.Path{"db", "x"}, map[string]any{"_rev": "1-a", "v": 1}))
		leaveRoom(t, c.Node("a"), 0)
		serve(t, c, couch.Config{Authorize: readOnly}).play(`POST a/db/_bulk_get {"docs":[{"id":"x"}]}
			200 ...`)
	})
}

func TestBulkGetAtAQuotaTriesOneWrite(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		var wanted []string
		for i := range 100 {
			id := fmt.Sprint("d", i)
			applyOps(t, node, cluster.Put(tree.Path{"db", id}, map[string]any{"_rev": "1-a", "v": i}))
			wanted = append(wanted, `{"id":"`+id+`"}`)
		}
		leaveRoom(t, node, 0)
		before := node.Status().AppliedIndex
		got := serve(t, c, couch.Config{Authorize: readOnly}).call(`POST a/db/_bulk_get?revs=true {"docs":[` + strings.Join(wanted, ",") + `]}`)
		entries := node.Status().AppliedIndex - before
		if !strings.HasPrefix(got, "507") || entries > 3 {
			t.Errorf("got %.60s after %d log entries", got, entries)
		}
	})
}
