package couch_test

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestEndpoints(t *testing.T) {
	tests := []struct{ name, script string }{
		{"server and databases", `
			GET a/
			200 {"couchdb":"Welcome",...
			GET a/db
			200 {"compact_running":false,"db_name":"db","doc_count":0,"doc_del_count":0,"instance_start_time":"0","purge_seq":0,"update_seq":"0"}
			PUT a/db
			201 {"ok":true}
			PUT a/db
			412 {"error":"file_exists",...
			DELETE a/db
			405 {"error":"method_not_allowed",...
			GET a/_users
			400 {"error":"bad_request","reason":"Name: \"_users\" is not a valid database name."}
			GET a/db/_design/x
			404 {"error":"not_found",...
			POST a/db/_ensure_full_commit
			201 {"instance_start_time":"0","ok":true}`},
		{"a document's life", `
			POST a/db {"_id":"items.17","v":{"text":"aa"}}
			201 {"ok":true,"id":"items.17","rev":"1-#"}
			POST a/db {"_id":"items.17","v":{"text":"bb"}}
			409 {"error":"conflict","reason":"Document update conflict."}
			GET a/db/items.17
			200 {"_id":"items.17","_rev":"1-#","v":{"text":"aa"}}
			PUT a/db/items.17 {"_rev":"REV","list":[1,2.5,null,"<b>"]}
			201 {"ok":true,"id":"items.17","rev":"2-#"}
			PUT a/db/items.17?rev=OLD {}
			409 {"error":"conflict",...
			GET a/db/items.17?rev=OLD
			404 {"error":"not_found","reason":"missing"}
			GET a/db/items.17?rev=REV&revs=true
			200 {"_id":"items.17","_rev":"2-#","_revisions":{"start":2,"ids":[...
			DELETE a/db/items.17
			409 {"error":"conflict",...
			DELETE a/db/items.17?rev=REV
			200 {"ok":true,"id":"items.17","rev":"3-#"}
			GET a/db/items.17
			404 {"error":"not_found","reason":"deleted"}
			DELETE a/db/items.17?rev=REV
			404 {"error":"not_found","reason":"deleted"}
			GET a/db/items.17?rev=REV
			200 {"_id":"items.17","_rev":"3-#","_deleted":true}
			PUT a/db/items.17 {"again":true}
			201 {"ok":true,"id":"items.17","rev":"4-#"}
			GET a/db
			200 {"compact_running":false,"db_name":"db","doc_count":1,"doc_del_count":0,...`},
		{"what is rejected", `
			PUT a/db/x {"_rev":"1-abc"}
			409 {"error":"conflict",...
			DELETE a/db/x
			404 {"error":"not_found","reason":"missing"}
			PUT a/db/x {"_rev":"abc"}
			400 {"error":"bad_request","reason":"Invalid rev format: \"abc\""}
			PUT a/db/x [1]
			400 {"error":"bad_request",...
			PUT a/db/x {"a":
			400 {"error":"bad_request",...
			PUT a/db/x {"a":{"_":1}}
			400 {"error":"bad_request","reason":"field \"a\":...
			PUT a/db/_x {}
			400 {"error":"bad_request","reason":"Only reserved document ids may start with underscore."}
			PUT a/db/x {"_attachments":{"a.txt":{"data":""}}}
			403 {"error":"forbidden","reason":"Attachments are not supported."}
			PUT a/db/a.b {}
			201 {"ok":true,"id":"a.b","rev":"1-#"}
			PUT a/db/a.b.c {}
			403 {"error":"forbidden","reason":"Cannot write \"a.b.c\": it would be inside the document or value \"a.b\"."}
			PUT a/db/doc {"part":{"v":1}}
			201 {"ok":true,"id":"doc","rev":"1-#"}
			GET a/db/doc.part
			404 {"error":"not_found","reason":"missing"}
			POST a/db/_bulk_get?revs=true {"docs":[{"id":"doc.part"}]}
			200 {"results":[{"docs":[{"error":{"error":"not_found",...
			PUT a/db/a {}
			403 {"error":"forbidden","reason":"Cannot write \"a\": its path holds other documents or a value that is not a document."}`},
		{"lists", `
			POST a/db/_bulk_docs {"docs":[{"_id":"b.10","n":10},{"_id":"b.9"},{"_id":"a"},{"_id":"_x"},{"_id":"a","n":1}]}
			201 [{"ok":true,"id":"b.10","rev":"1-#"},{"ok":true,"id":"b.9","rev":"1-#"},{"ok":true,"id":"a","rev":"1-#"},{"id":"_x","error":"bad_request","reason":"Only reserved document ids may start with underscore."},{"id":"a","error":"conflict","reason":"Document update conflict."}]
			GET a/db/_all_docs
			200 {"total_rows":3,"offset":0,"rows":[{"id":"a","key":"a","value":{"rev":"1-#"}},{"id":"b.10","key":"b.10","value":{"rev":"1-#"}},{"id":"b.9","key":"b.9","value":{"rev":"1-#"}}]}
			GET a/db/_all_docs?descending=true&limit=1&skip=1&include_docs=true
			200 {"total_rows":3,"offset":1,"rows":[{"id":"b.10","key":"b.10","value":{"rev":"1-#"},"doc":{"_id":"b.10","_rev":"1-#","n":10}}]}
			GET a/db/_all_docs?startkey="b"&endkey="b.9"&inclusive_end=false
			200 {"total_rows":3,"offset":1,"rows":[{"id":"b.10","key":"b.10","value":{"rev":"1-#"}}]}
			GET a/db/_all_docs?key="a"
			200 {"total_rows":3,"offset":0,"rows":[{"id":"a","key":"a","value":{"rev":"1-#"}}]}
			DELETE a/db/a?rev=REV
			200 {"ok":true,"id":"a","rev":"2-#"}
			POST a/db/_all_docs {"keys":["b.9","none","a","_local.x"]}
			200 {"total_rows":2,"offset":0,"rows":[{"id":"b.9","key":"b.9","value":{"rev":"1-#"}},{"key":"none","error":"not_found"},{"id":"a","key":"a","value":{"rev":"2-#","deleted":true}},{"key":"_local.x","error":"not_found"}]}
			GET a/db/_all_docs?limit=x
			400 {"error":"bad_request",...`},
		{"changes", `
			POST a/db/_bulk_docs {"docs":[{"_id":"c"},{"_id":"b"},{"_id":"a"}]}
			201 [...
			DELETE a/db/a?rev=REV
			200 {"ok":true,"id":"a","rev":"2-#"}
			GET a/db/_changes
			200 {"results":[{"seq":"1-b","id":"b","changes":[{"rev":"1-#"}]},{"seq":"1-c","id":"c","changes":[{"rev":"1-#"}]},{"seq":"2-a","id":"a","changes":[{"rev":"2-#"}],"deleted":true}],"last_seq":"2","pending":0}
			GET a/db/_changes?limit=1
			200 {"results":[{"seq":"1-b","id":"b","changes":[{"rev":"1-#"}]}],"last_seq":"1-b","pending":2}
			GET a/db/_changes?since=1-b&feed=longpoll&include_docs=true&limit=1
			200 {"results":[{"seq":"1-c","id":"c","changes":[{"rev":"1-#"}],"doc":{"_id":"c","_rev":"1-#"}}],"last_seq":"1-c","pending":1}
			GET a/db/_changes?since=1&include_docs=true
			200 {"results":[{"seq":"2-a","id":"a","changes":[{"rev":"2-#"}],"deleted":true,"doc":{"_id":"a","_rev":"2-#","_deleted":true}}],"last_seq":"2","pending":0}
			POST a/db/_changes?filter=_doc_ids {"doc_ids":["c"]}
			200 {"results":[{"seq":"1-c","id":"c","changes":[{"rev":"1-#"}]}],"last_seq":"2","pending":0}
			GET a/db/_changes?filter=_doc_ids&doc_ids=["b"]&feed=continuous&timeout=0
			200 {"seq":"1-b","id":"b","changes":[{"rev":"1-#"}]}{"last_seq":"2","pending":0}
			GET a/db/_changes?descending=true&limit=1
			200 {"results":[{"seq":"2-a","id":"a","changes":[{"rev":"2-#"}],"deleted":true}],"last_seq":"2-a","pending":2}
			GET a/db/_changes?since=now&feed=longpoll&timeout=1000
			200 {"results":[],"last_seq":"2","pending":0}
			GET a/db/_changes?since=x
			400 {"error":"bad_request",...
			GET a/db/_changes?since=99&descending=true&limit=1
			200 {"results":[{"seq":"2-a","id":"a","changes":[{"rev":"2-#"}],"deleted":true}],"last_seq":"2-a","pending":2}
			GET a/db/_changes?feed=eventsource
			400 {"error":"bad_request",...
			GET a/db/_changes?feed=continuous&heartbeat=10
			400 {"error":"bad_request",...
			GET a/db/_changes?filter=app/mine
			403 {"error":"forbidden",...`},
		{"how far replicators are", `
			GET a/db/_local/x
			404 {"error":"not_found","reason":"missing"}
			PUT a/db/_local/x {"_id":"_local/x","last_seq":"5","history":[]}
			201 {"ok":true,"id":"_local/x","rev":"0-1"}
			PUT a/db/_local/x {"last_seq":"6"}
			409 {"error":"conflict",...
			PUT a/db/_local/x {"_rev":"0-1","last_seq":"7"}
			201 {"ok":true,"id":"_local/x","rev":"0-2"}
			GET a/db/_local/x
			200 {"_id":"_local/x","_rev":"0-2","last_seq":"7"}
			GET a/db/_changes
			200 {"results":[],"last_seq":"1","pending":0}
			DELETE a/db/_local/x?rev=0-2
			200 {"ok":true,"id":"_local/x","rev":"0-3"}
			GET a/db/_local/x
			404 {"error":"not_found","reason":"missing"}`},
		{"revisions of replicators", `
			POST a/db/_revs_diff {"a":["2-b","1-a"]}
			200 {"a":{"missing":["2-b","1-a"]}}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","n":2,"_rev":"2-b","_revisions":{"start":2,"ids":["b","a"]}}]}
			201 []
			POST a/db/_revs_diff {"a":["2-b","1-a","2-c"]}
			200 {"a":{"missing":["2-c"]}}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","n":4,"_rev":"4-d","_revisions":{"start":4,"ids":["d","c","b"]}}]}
			201 []
			POST a/db/_bulk_get?revs=true&latest=true {"docs":[{"id":"a","rev":"2-b"},{"id":"none","rev":"1-x"}]}
			200 {"results":[{"docs":[{"ok":{"_id":"a","_rev":"4-d","_revisions":{"start":4,"ids":["d","c","b","a"]},"n":4}}],"id":"a"},{"docs":[{"error":{"error":"not_found","id":"none","reason":"missing","rev":"1-x"}}],"id":"none"}]}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","_deleted":true,"_rev":"5-e","_revisions":{"start":5,"ids":["e","d"]}}]}
			201 []
			GET a/db/a
			404 {"error":"not_found","reason":"deleted"}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a"},{"_id":"b","_revisions":{"start":1,"ids":["a","b"]}}]}
			201 [{"id":"a","error":"forbidden","reason":"Document with new_edits=false has no _rev"},{"id":"b","error":"forbidden","reason":"Invalid revisions: generation 1 with 2 ids"}]`},
		{"a generation that nobody comes to", `
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","_rev":"1125899906842625-b"}]}
			201 [{"id":"a","error":"forbidden","reason":"Revision 1125899906842625-b exceeds the maximum generation, 1125899906842624"}]
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","_rev":"1125899906842624-b"}]}
			201 []
			PUT a/db/a {"_rev":"1125899906842624-b"}
			201 {"ok":true,"id":"a","rev":"1125899906842625-#"}
			PUT a/db/a {"_rev":"REV"}
			201 {"ok":true,"id":"a","rev":"1125899906842626-#"}`},
		{"a conflict", `
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","by":"one","_rev":"2-b","_revisions":{"start":2,"ids":["b","a"]}}]}
			201 []
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","by":"late","_rev":"2-a","_revisions":{"start":2,"ids":["a","a"]}}]}
			201 []
			GET a/db/a
			200 {"_id":"a","_rev":"2-b","by":"one"}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"a","by":"late","_rev":"3-c","_revisions":{"start":3,"ids":["c","a","a"]}}]}
			201 []
			GET a/db/a
			200 {"_id":"a","_rev":"4-#","by":"one"}`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				serve(t, c, couch.Config{Authorize: policy.Everyone}).play(test.script)
			})
		})
	}
}

// TestStaleRevisionIsRejectedByTheCluster updates a document through a node that has not yet applied its
// latest revision.
func TestStaleRevisionIsRejectedByTheCluster(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		leader, late := c.Leader(), c.Followers()[0]
		client.play("PUT " + leader + `/db/items.1 {"by":"first"}` + "\n" + `201 {"ok":true,"id":"items.1","rev":"1-#"}`)
		c.Converged()
		c.Lag(late, 300*time.Millisecond)
		client.play("PUT " + leader + `/db/items.1?rev=REV {"by":"second"}` + "\n" + `201 {"ok":true,"id":"items.1","rev":"2-#"}`)
		if got := client.call("GET " + late + "/db/items.1"); !strings.Contains(got, "first") {
			t.Fatalf("the late node has %s", got)
		}
		client.play("PUT " + late + `/db/items.1?rev=REV {"by":"stale"}` + "\n" + `409 {"error":"conflict","reason":"Document update conflict."}`)
		if item, _ := c.Converged().Get(tree.Path{"db", "items", "1", "by"}); item.Value().Str() != "second" {
			t.Errorf("the document is by %v", item.Value())
		}
	})
}

// TestOneOfManyUpdatesWins updates one revision through all nodes at once.
func TestOneOfManyUpdatesWins(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		client.play("PUT a/db/x {}\n" + `201 {"ok":true,"id":"x","rev":"1-#"}`)
		c.Converged()
		var won atomic.Int32
		var writers sync.WaitGroup
		for n := range 12 {
			writers.Go(func() {
				switch status := client.send(fmt.Sprintf(`PUT %c/db/x {"_rev":"REV","n":%d}`, "abc"[n%3], n)).StatusCode; status {
				case http.StatusCreated:
					won.Add(1)
				case http.StatusConflict:
				default:
					t.Errorf("status %d", status)
				}
			})
		}
		writers.Wait()
		if won.Load() != 1 {
			t.Errorf("%d updates of one revision were made", won.Load())
		}
	})
}

func TestWriteWaitsForTheNextLeader(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		client, node := serve(t, c, couch.Config{Authorize: policy.Everyone}), c.Followers()[0]
		c.Kill(c.Leader())
		client.play("PUT " + node + "/db/x {}\n" + `201 {"ok":true,"id":"x","rev":"1-#"}`)
	})
}

func TestBulkOfAnySize(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		bulk := func(docs ...string) string {
			return client.call(`POST a/db/_bulk_docs {"docs":[` + strings.Join(docs, ",") + "]}")
		}
		var docs []string
		for n := range 900 {
			docs = append(docs, fmt.Sprintf(`{"_id":"a.b.%d"}`, n))
		}
		docs[300] = `{"_id":"long","v":"` + strings.Repeat("x", tree.MaxValueBytes+1) + `"}`
		docs[600] = `{"_id":"deep","v":` + strings.Repeat("[", tree.MaxDepth) + strings.Repeat("]", tree.MaxDepth) + `}`
		if got := bulk(docs...); strings.Count(got, `"ok":true`) != 898 || strings.Count(got, `"error":"too_large"`) != 2 {
			t.Errorf("%.1000s", got)
		}
		large := `{"v":["` + strings.Repeat("x", 1<<20) + `","` + strings.Repeat("y", 1<<19) + `"]}`
		if got := bulk(large, large, large); strings.Count(got, `"ok":true`) != 3 {
			t.Errorf("%.1000s", got)
		}
		huge := `{"_id":"huge","_rev":"1-a","v":[` + strings.Repeat(large+",", 3) + `1]}`
		got := client.call(`POST a/db/_bulk_docs {"new_edits":false,"docs":[` + huge + `,{"_id":"small","_rev":"1-a"}]}`)
		if !strings.HasPrefix(got, `201 [{"id":"huge","error":"forbidden"`) || strings.Count(got, `"error"`) != 1 {
			t.Errorf("%.1000s", got)
		}
		many := strings.Split(strings.Repeat("{},", couch.MaxDocuments), ",")
		many[couch.MaxDocuments] = "{}"
		if got := bulk(many...); !strings.HasPrefix(got, `413 {"error":"too_large"`) {
			t.Errorf("%.1000s", got)
		}
		request, answer := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/db/x", strings.NewReader("{}")), httptest.NewRecorder()
		request.ContentLength = couch.MaxBodyBytes + 1
		couch.Handler(c.Node("a"), couch.Config{Authorize: policy.Everyone}).ServeHTTP(answer, request)
		if answer.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("%d %s", answer.Code, answer.Body)
		}
	})
}

// TestServicesAndClientsShareTheTree changes documents through the Go API while CouchDB clients follow
// them.
func TestServicesAndClientsShareTheTree(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client, node, at := serve(t, c, couch.Config{Authorize: policy.Everyone, Root: tree.Path{"couch"}}), c.Node("a"), tree.Path{"couch", "db", "items", "1"}
		next := client.follow("GET a/db/_changes?feed=continuous&heartbeat=5000&include_docs=true")
		expect := func(want string) {
			t.Helper()
			if got := next(); got != want {
				t.Errorf("the feed says %s\nwant %s", got, want)
			}
		}
		must := func(_ uint64, err error) {
			t.Helper()
			if err != nil {
				t.Error(err)
			}
		}
		must(node.Insert(t.Context(), at, map[string]any{"v": map[string]any{"text": "go"}}))
		expect(`{"seq":"1-items.1","id":"items.1","changes":[{"rev":"1-#"}],"doc":{"_id":"items.1","_rev":"1-#","v":{"text":"go"}}}`)
		client.play(`PUT a/db/items.1?rev=REV {"v":{"text":"js"}}
			201 {"ok":true,"id":"items.1","rev":"2-#"}`)
		expect(`{"seq":"3-items.1","id":"items.1","changes":[{"rev":"2-#"}],"doc":{"_id":"items.1","_rev":"2-#","v":{"text":"js"}}}`)
		must(node.Update(t.Context(), at.Child("v", "text"), "go again"))
		expect(`{"seq":"4-items.1","id":"items.1","changes":[{"rev":"3-#"}],"doc":{"_id":"items.1","_rev":"3-#","v":{"text":"go again"}}}`)
		client.play(`PUT a/db/items.1?rev=OLD {"v":{"text":"js"}}
			409 {"error":"conflict","reason":"Document update conflict."}`)
		must(node.Insert(t.Context(), tree.Path{"couch", "db", "items", "2"}, map[string]any{"v": 2}))
		expect(`{"seq":"5-items.2","id":"items.2","changes":[{"rev":"1-#"}],"doc":{"_id":"items.2","_rev":"1-#","v":2}}`)
		must(node.Remove(t.Context(), at))
		expect(`{"seq":"8-items.1","id":"items.1","changes":[{"rev":"4-#"}],"deleted":true,"doc":{"_id":"items.1","_rev":"4-#","_deleted":true}}`)
		must(node.Set(t.Context(), tree.Path{"couch", "db", "items", "v"}, "all of this is one document now"))
		expect(`{"seq":"9-items","id":"items","changes":[{"rev":"1-#"}],"doc":{"_id":"items","_rev":"1-#","2":{"v":2},"v":"all of this is one document now"}}`)
		if _, there := node.Tree().Get(tree.Path{"couch", "db", "items", "2", "v"}); !there {
			t.Error("what a service has written is gone")
		}
	})
}

// TestHistoryOfDirectWritesIsStable replicates a document between two writes through the Go API. The
// replicator must see the second write as a descendant of the first.
func TestHistoryOfDirectWritesIsStable(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client, at := serve(t, c, couch.Config{Authorize: policy.Everyone}), tree.Path{"db", "a", "v"}
		for n := range 3 {
			if _, err := c.Node("a").Set(t.Context(), at, n); err != nil {
				t.Fatal(err)
			}
			ids := strings.Repeat(`"#",`, n+1)
			got := client.call(`POST a/db/_bulk_get?revs=true {"docs":[{"id":"a"}]}`)
			for _, id := range client.revisions {
				_, id, _ = strings.Cut(id, "-")
				got = strings.ReplaceAll(got, id, "#")
			}
			if want := fmt.Sprintf(`"_rev":"%d-#","_revisions":{"start":%d,"ids":[%s]},"v":%d`, n+1, n+1, ids[:len(ids)-1], n); !strings.Contains(got, want) {
				t.Errorf("got %s\nwant %s", got, want)
			}
		}
	})
}

// TestLinksOfTheOriginalAreLinks writes a value as GState's adapter does when the value refers to one
// object twice.
func TestLinksOfTheOriginalAreLinks(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		serve(t, c, couch.Config{Authorize: policy.Everyone}).play(`PUT a/db/x {"v":{"a":{"n":1},"b":{"_":"$ref","path":["x","v","a"]}}}
			201 {"ok":true,"id":"x","rev":"1-#"}
			GET a/db/x
			200 {"_id":"x","_rev":"1-#","v":{"a":{"n":1},"b":{"_":"$ref","path":["x","v","a"]}}}`)
		query, err := tree.ParseQuery([]byte(`{"db":{"x":{"v":{"b":{"n":1}}}}}`))
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := c.Node("a").Eval(query); got.String() != `{"db":{"x":{"v":{"b":{"n":1}}}}}` {
			t.Errorf("a service reads %s", got)
		}
	})
}

// TestDocumentOverQuotaDoesNotFailTheOthers checks that the documents of a bulk write fail independently,
// and that exceeding a quota is not reported as an internal error.
func TestDocumentOverQuotaDoesNotFailTheOthers(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		if err := c.Node("a").SetQuota(t.Context(), tree.Path{"db"}, cluster.Quota{Children: 2}); err != nil {
			t.Fatal(err)
		}
		serve(t, c, couch.Config{Authorize: policy.Everyone}).play(`POST a/db/_bulk_docs {"docs":[{"_id":"x"},{"_id":"y"},{"_id":"z"}]}
			201 [{"ok":true,"id":"x","rev":"1-#"},{"ok":true,"id":"y","rev":"1-#"},{"id":"z","error":"insufficient_storage",...
			PUT a/db/z {}
			507 {"error":"insufficient_storage",...`)
	})
}

func TestCallerHasTheRightsThatItWasGiven(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		mine := tree.Path{"db", "mine"}
		client := serve(t, c, couch.Config{Authorize: func(r *http.Request) (web.Rights, error) {
			if r.URL.Query().Has("unknown") {
				return nil, fmt.Errorf("%w: who are you?", web.ErrUnauthenticated)
			}
			return func(_ web.Right, path tree.Path) bool { return path.HasPrefix(mine) }, nil
		}})
		client.play(`GET a/db?unknown
			401 {"error":"unauthorized","reason":"authentication failed: who are you?"}
			PUT a/db/mine.1 {}
			201 {"ok":true,"id":"mine.1","rev":"1-#"}
			GET a/db/mine.1
			200 {"_id":"mine.1","_rev":"1-#"}
			GET a/db/theirs.1
			403 {"error":"forbidden",...
			PUT a/db/theirs.1 {}
			403 {"error":"forbidden",...
			POST a/db/_bulk_docs {"docs":[{"_id":"theirs.1"}]}
			201 [{"id":"theirs.1","error":"forbidden",...
			GET a/db
			403 {"error":"forbidden",...
			PUT a/db
			403 {"error":"forbidden",...
			GET a/db/_all_docs
			403 {"error":"forbidden",...
			GET a/db/_changes
			403 {"error":"forbidden",...
			POST a/db/_revs_diff {}
			403 {"error":"forbidden",...
			POST a/db/_bulk_get {}
			403 {"error":"forbidden",...
			GET a/db/_local/x
			403 {"error":"forbidden",...
			PUT a/db/_local/x {}
			403 {"error":"forbidden",...`)
	})
}

func TestIdleFeedSendsHeartbeats(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		lines := bufio.NewReader(serve(t, c, couch.Config{Authorize: policy.Everyone}).send("GET a/db/_changes?feed=longpoll&heartbeat=5000").Body)
		started := time.Now()
		for n, want := range []string{"{\"results\":[\n", "\n", "\n", "\n"} {
			got, err := lines.ReadString('\n')
			if err != nil || got != want {
				t.Errorf("%q, %v, want %q", got, err, want)
			}
			if after, due := time.Since(started), time.Duration(n-1)*5*time.Second; after < due || after > due+6*time.Second {
				t.Errorf("line %d after %v", n, after)
			}
		}
	})
}

func TestIdleFeedStaysWithinTheReadTimeoutOfNginx(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		for _, parameter := range []string{"timeout=60000", "heartbeat=true", "heartbeat=600000"} {
			lines := bufio.NewReader(client.send("GET a/db/_changes?feed=continuous&" + parameter).Body)
			for range 3 {
				started := time.Now()
				if _, err := lines.ReadString('\n'); err != nil || time.Since(started) >= time.Minute {
					t.Errorf("%s: idle for %v, error %v", parameter, time.Since(started), err)
				}
			}
		}
	})
}

// TestFilteredFeedOutlivesTheBodyDeadline checks that the deadline for reading the IDs in the body does not end
// the feed.
func TestFilteredFeedOutlivesTheBodyDeadline(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		next := client.follow(`POST a/db/_changes?feed=continuous&heartbeat=5000&filter=_doc_ids {"doc_ids":["x"]}`)
		c.Advance(5 * couch.Timeout)
		client.play(`PUT a/db/y {}
			201 {"ok":true,"id":"y","rev":"1-#"}
			PUT a/db/x {}
			201 {"ok":true,"id":"x","rev":"1-#"}`)
		if got, want := next(), `{"seq":"2-x","id":"x","changes":[{"rev":"1-#"}]}`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestFeedsAreBounded(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone, MaxFeeds: 1})
		client.send("GET a/db/_changes?feed=continuous&heartbeat=5000")
		client.play(`GET a/db/_changes?feed=longpoll
			429 {"error":"too_many_requests","reason":"Too many feeds are open."}`)
	})
}

// TestFeedResumesAtAnotherNode resumes a feed at another node, which must neither repeat nor lose a
// change.
func TestFeedResumesAtAnotherNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		since := "0"
		for n := range 9 {
			node := string("abc"[n%3])
			client.play(fmt.Sprintf("PUT %s/db/x%d {}\n201 ...", node, n))
			written := c.Node(node).Tree().Revision()
			got := client.call("GET " + string("abc"[(n+1)%3]) + "/db/_changes?feed=longpoll&since=" + since)
			if want := fmt.Sprintf(`{"seq":"%d-x%d","id":"x%d",`, written, n, n); strings.Count(got, `"seq"`) != 1 || !strings.Contains(got, want) {
				t.Errorf("since %s: %s, want %s", since, got, want)
			}
			since = fmt.Sprint(written)
		}
	})
}
