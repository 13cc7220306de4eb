package couch_test

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// A replication filter sees a deletion only through the fields that the deletion keeps.
func TestDeletionKeepsItsFieldsForReplicationFilters(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		client.play(`PUT a/db/x.y {"owner":"anna","text":"t"}
			201 ...
			PUT a/db/x.y {"_rev":"REV","_deleted":true,"owner":"anna"}
			201 ...
			GET a/db/x.y
			404 ...
			GET a/db/x.y?rev=REV
			200 {"_id":"x.y","_rev":"2-#","_deleted":true,"owner":"anna"}
			GET a/db/_changes?include_docs=true
			200 {"results":[{"seq":"2-x.y","id":"x.y","changes":[{"rev":"2-#"}],"deleted":true,"doc":{"_id":"x.y","_rev":"2-#","_deleted":true,"owner":"anna"}}],"last_seq":"2","pending":0}
			POST a/db/_bulk_get {"docs":[{"id":"x.y"}]}
			200 {"results":[{"docs":[{"ok":{"_id":"x.y","_rev":"2-#","_deleted":true,"owner":"anna"}}]...
			PUT a/db/x.y {"owner":"ben"}
			201 ...
			DELETE a/db/x.y?rev=REV
			200 ...
			GET a/db/x.y?rev=REV
			200 {"_id":"x.y","_rev":"4-#","_deleted":true}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"z","_rev":"2-b","_deleted":true,"owner":"carl"}]}
			201 []
			PUT a/db/z?new_edits=false {"_rev":"1-c","owner":"dora"}
			201 ...
			GET a/db/z?open_revs=all
			200 [{"ok":{"_id":"z","_rev":"1-c","owner":"dora"}},{"ok":{"_id":"z","_rev":"2-b","_deleted":true,"owner":"carl"}}]`)
		node := c.Node("a")
		if _, ok := node.Tree().Get(tree.Path{"db", "_deleted", "_fields", "x.y"}); ok {
			t.Error("the fields of an earlier deletion are still stored")
		}

		// A node of an earlier release replaces only the tombstone.
		if _, err := node.Set(t.Context(), tree.Path{"db", "_deleted", "z"}, "3-d"); err != nil {
			t.Fatal(err)
		}
		client.play(`GET a/db/z?rev=3-d
			200 {"_id":"z","_rev":"3-d","_deleted":true}`)
	})
}

func TestFullDatabaseAcceptsADeletionWithoutItsFields(t *testing.T) {
	withQuota(t, tree.Path{"mine"}, cluster.Quota{Bytes: 500}, func(client *client) {
		client.play(strings.ReplaceAll(`PUT a/mine/doc {"v":"LONG"}
			201 ...
			PUT a/mine/doc {"_rev":"REV","_deleted":true,"v":"LONG"}
			201 ...
			GET a/mine/doc?rev=REV
			200 {"_id":"doc","_rev":"2-#","_deleted":true}`, "LONG", strings.Repeat("x", 440)))
	})
}

func TestFeedReportsADocumentThatAServiceReplacesWithOtherData(t *testing.T) {
	for name, other := range map[string]any{"leaf": 7, "null": nil, "array": []int{1}, "object without v": map[string]int{"w": 1}} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, at := c.Node("a"), tree.Path{"db", "x", "y"}
				next := serve(t, c, couch.Config{Authorize: policy.Everyone}).follow("GET a/db/_changes?feed=continuous&timeout=5000")
				for _, step := range []struct {
					value any
					want  string
				}{
					{map[string]int{"v": 1}, `{"seq":"1-x.y","id":"x.y","changes":[{"rev":"1-#"}]}`},
					{other, `{"seq":"4-x.y","id":"x.y","changes":[{"rev":"2-#"}],"deleted":true}`},
					{map[string]int{"v": 2}, `{"seq":"5-x.y","id":"x.y","changes":[{"rev":"3-#"}]}`},
				} {
					if _, err := node.Apply(t.Context(), cluster.Put(at, step.value)); err != nil {
						t.Fatal(err)
					}
					if got := next(); got != step.want {
						t.Fatalf("the feed says %s\nwant %s", got, step.want)
					}
					item, exists := node.Tree().Get(at)
					if want, _ := tree.ValueOf(step.value); !exists || !item.Value().Equal(want) {
						t.Fatalf("the item is %v, want %v", item.Value(), want)
					}
				}
			})
		})
	}
}
