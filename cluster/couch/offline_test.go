package couch_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func applyOps(t *testing.T, node *cluster.Node, ops ...cluster.Op) {
	t.Helper()
	_, err := node.Apply(t.Context(), ops...)
	if err != nil {
		t.Fatal(err)
	}
}

// puller pulls the database db. Like PouchDB, it replaces a document only with a descendant of its revision.
type puller struct {
	*client
	since string
	// revs has the latest revisions, including deletions. values has the live documents.
	revs   map[string]string
	values map[string]any
}

func newPuller(c *client) *puller {
	return &puller{client: c, since: "0", revs: make(map[string]string), values: make(map[string]any)}
}

func (p *puller) read(request string, into any) {
	p.t.Helper()
	err := json.NewDecoder(p.send(request).Body).Decode(into)
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *puller) pull(node, want string) {
	p.t.Helper()
	var feed struct {
		Results []struct {
			ID      string
			Changes []struct{ Rev string }
		}
		Last string `json:"last_seq"`
	}
	p.read("GET "+node+"/db/_changes?style=all_docs&since="+url.QueryEscape(p.since), &feed)
	for _, row := range feed.Results {
		var doc struct {
			Rev       string `json:"_rev"`
			Deleted   bool   `json:"_deleted"`
			Revisions struct {
				IDs []string
			} `json:"_revisions"`
			V any
		}
		p.read("GET "+node+"/db/"+row.ID+"?revs=true&latest=true&rev="+row.Changes[0].Rev, &doc)
		_, own, held := strings.Cut(p.revs[row.ID], "-")
		switch {
		case held && (doc.Rev == p.revs[row.ID] || !slices.Contains(doc.Revisions.IDs, own)):
		case doc.Deleted:
			p.revs[row.ID] = doc.Rev
			delete(p.values, row.ID)
		default:
			p.revs[row.ID], p.values[row.ID] = doc.Rev, doc.V
		}
	}
	p.since = feed.Last
	got := fmt.Sprint(p.values)
	if got != want {
		p.t.Fatalf("the device has %s, want %s", got, want)
	}
}

func TestOfflineDeviceLearnsWhatAServiceHasDeleted(t *testing.T) {
	at := tree.Path{"db", "x", "y"}
	for name, test := range map[string]struct {
		ops  []cluster.Op
		want string
	}{
		"deleted":          {[]cluster.Op{cluster.Delete(at)}, "map[kept:1]"},
		"parent deleted":   {[]cluster.Op{cluster.Delete(at[:2])}, "map[kept:1]"},
		"expired":          {[]cluster.Op{cluster.Expire(at, time.Second)}, "map[kept:1]"},
		"other data":       {[]cluster.Op{cluster.Put(at, 7)}, "map[kept:1]"},
		"database emptied": {[]cluster.Op{cluster.Put(at[:1], map[string]any{})}, "map[]"},
		"overwritten":      {[]cluster.Op{cluster.Put(at, map[string]int{"v": 9})}, "map[kept:1 x.y:9]"},
		"created again":    {[]cluster.Op{cluster.Delete(at), cluster.Put(at.Child("v"), 9)}, "map[kept:1 x.y:9]"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: readOnly})
				applyOps(t, node, cluster.Put(tree.Path{"db", "kept", "v"}, 1), cluster.Put(at.Child("v"), 1))
				early, late := newPuller(client), newPuller(client)
				early.pull("a", "map[kept:1 x.y:1]")
				applyOps(t, node, cluster.Put(at.Child("v"), 2))
				late.pull("a", "map[kept:1 x.y:2]")
				applyOps(t, node, test.ops...)
				c.Advance(5 * time.Second)
				err := node.CompactHistory(t.Context(), node.Tree().Revision())
				if err != nil {
					t.Fatal(err)
				}
				early.pull("b", test.want)
				late.pull("a", test.want)
				late.pull("a", test.want)
				revision := node.Tree().Revision()
				late.pull("a", test.want)
				if node.Tree().Revision() != revision {
					t.Error("a pull without changes has written")
				}
			})
		})
	}
}

func TestDeviceThatHasOnlyPushedLearnsOfADeletion(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		device := newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
		device.play(`POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"x","_revisions":{"start":2,"ids":["b","a"]},"v":1}]}
			201 []`)
		device.revs["x"], device.values["x"] = "2-b", 1
		applyOps(t, c.Node("a"), cluster.Delete(tree.Path{"db", "x"}))
		// A device pushes and pulls at once, so its push may come first.
		device.play(`POST a/db/_revs_diff {"x":["2-b"]}
			200 {}
			POST a/db/_bulk_docs {"new_edits":false,"docs":[{"_id":"x","_revisions":{"start":2,"ids":["b","a"]},"v":1}]}
			201 []
			GET a/db/x
			404 {"error":"not_found","reason":"deleted"}`)
		device.pull("a", "map[]")
	})
}

// A node of an earlier release stores histories and tombstones, and ignores their copies.
func TestFeedFollowsTheWritesOfAnEarlierRelease(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, db := c.Node("a"), tree.Path{"db"}
		device := newPuller(serve(t, c, couch.Config{Authorize: readOnly}))
		put := func(id, rev string, v int) {
			applyOps(t, node, cluster.Put(db.Child(id), map[string]any{"_rev": rev, "v": v}))
		}
		put("x", "1-a", 1)
		put("y", "1-a", 1)
		device.pull("a", "map[x:1 y:1]")
		put("x", "2-b,a", 2)
		applyOps(t, node, cluster.Delete(db.Child("y")), cluster.Put(db.Child("_deleted", "y"), "3-c,b,a"))
		device.pull("a", "map[x:2]")
		device.play(`GET a/db/y?rev=3-c
			200 {"_id":"y","_rev":"3-c","_deleted":true}`)
		applyOps(t, node, cluster.Delete(db.Child("x")), cluster.Delete(db.Child("_deleted")))
		device.pull("a", "map[]")
		device.play(`GET a/db/y
			404 {"error":"not_found","reason":"deleted"}`)
	})
}

func TestFeedIsServedWithoutAQuorumAndReportsTheDeletionLater(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		applyOps(t, node, cluster.Put(tree.Path{"db", "x", "v"}, 1))
		device := newPuller(serve(t, c, couch.Config{Authorize: readOnly}))
		device.pull("a", "map[x:1]")
		device.pull("a", "map[x:1]")
		applyOps(t, node, cluster.Delete(tree.Path{"db", "x"}))
		c.Kill("b")
		c.Kill("c")
		device.pull("a", "map[x:1]")
		c.Restart("b")
		c.Advance(15 * time.Second)
		device.pull("a", "map[]")
	})
}

func TestManyFeedsShareTheirWrites(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, docs := c.Node("a"), make(map[string]any)
		for i := range 1500 {
			docs[fmt.Sprint("d", i)] = map[string]int{"v": i}
		}
		client := serve(t, c, couch.Config{Authorize: readOnly})
		for _, value := range []map[string]any{docs, {}} {
			applyOps(t, node, cluster.Put(tree.Path{"db"}, value))
			before := node.Status().AppliedIndex
			var feeds sync.WaitGroup
			for range 20 {
				feeds.Go(func() { _, _ = io.Copy(io.Discard, client.send("GET a/db/_changes?limit=1").Body) })
			}
			feeds.Wait()
			entries := node.Status().AppliedIndex - before
			if entries > 8 {
				t.Errorf("the feeds have caused %d log entries", entries)
			}
		}
		client.play(`GET a/db
			200 {"compact_running":false,"db_name":"db","doc_count":0,"doc_del_count":1500,...`)
	})
}

func TestRemovedDatabaseLeavesNothing(t *testing.T) {
	db := tree.Path{"db"}
	for name, ops := range map[string][]cluster.Op{
		"removed":       {cluster.Delete(db)},
		"created again": {cluster.Delete(db), cluster.Put(db.Child("new", "v"), 1)},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: policy.Everyone})
				// A device stores a checkpoint even for a database that was never written to.
				client.play(`PUT a/db/_local/secret-device {"last_seq":7}
					201 ...
					PUT a/db/secret {"v":1}
					201 ...
					GET a/db/_local/secret-device
					200 ...`)
				next := client.follow("GET a/db/_changes?feed=continuous&timeout=5000")
				next()
				applyOps(t, node, ops...)
				rows := next() + next()
				if !strings.Contains(rows, `"id":"secret","changes":[{"rev":"2-#"}],"deleted":true`) {
					t.Errorf("the open feed says %s", rows)
				}
				c.Advance(time.Minute)
				client.call("GET a/db/_changes")
				state := node.Tree().Root().Value().String()
				if strings.Contains(state, "secret") {
					t.Errorf("the tree is %s", state)
				}
			})
		})
	}
}

func TestCheckpointOfAnEarlierReleaseEndsWithItsDatabase(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: policy.Everyone})
		create := cluster.Put(tree.Path{"db", "x", "v"}, 1)
		applyOps(t, node, create)
		applyOps(t, node, cluster.Put(tree.Path{"_local", "db", "device"}, map[string]int{"_rev": 3, "last_seq": 7}))
		client.play(`GET a/db/_local/device
			200 {"_id":"_local/device","_rev":"0-3","last_seq":7}`)
		for _, op := range []cluster.Op{cluster.Delete(tree.Path{"db"}), create} {
			applyOps(t, node, op)
			client.play(`GET a/db/_local/device
				404 ...`)
		}
		client.play(`PUT a/db/_local/device {"last_seq":1}
			201 ...
			GET a/db/_local/device
			200 {"_id":"_local/device","_rev":"0-1","last_seq":1}`)
	})
}

// slowWriter is a node whose writes take long enough for all feeds to arrive.
type slowWriter struct{ *cluster.Node }

func (n slowWriter) Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error) {
	time.Sleep(10 * time.Millisecond)
	return n.Node.Decide(ctx, transaction)
}

// feedWork returns the allocations of concurrent first feeds of a database that has no copies. They measure
// the work, because looking up a document allocates.
func feedWork(t *testing.T, feeds int) (allocations uint64) {
	const documents = 2000
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, docs := c.Node("a"), make(map[string]any)
		for i := range documents {
			docs[fmt.Sprint("d", i)] = map[string]int{"v": i}
		}
		applyOps(t, node, cluster.Put(tree.Path{"db"}, docs))
		handler := couch.Handler(slowWriter{node}, couch.Config{Authorize: readOnly})
		get := func(target string) {
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), "GET", target, nil))
			if response.Code != 200 {
				t.Errorf("%s gave %d %s", target, response.Code, response.Body)
			}
		}
		get("/db") // builds the index
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		var callers sync.WaitGroup
		for range feeds {
			callers.Go(func() { get("/db/_changes?limit=1") })
		}
		callers.Wait()
		runtime.ReadMemStats(&after)
		allocations = after.Mallocs - before.Mallocs
		copies, _ := node.Tree().Get(tree.Path{"_local", "_known", "db"})
		if copies.Len() != documents {
			t.Errorf("%d of %d documents have a copy", copies.Len(), documents)
		}
	})
	return allocations
}

func TestConcurrentFirstFeedsDoNotEachVisitAllDocuments(t *testing.T) {
	one, many := feedWork(t, 1), feedWork(t, 30)
	if many > 3*one {
		t.Errorf("%d allocations for one feed, %d for 30", one, many)
	}
}

func TestOverwritingADatabaseHidesNoEarlierDeletion(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: policy.Everyone})
		applyOps(t, node, cluster.Put(tree.Path{"db", "x", "v"}, 1), cluster.Put(tree.Path{"db", "y", "v"}, 1))
		online, offline := newPuller(client), newPuller(client)
		online.pull("a", "map[x:1 y:1]")
		offline.pull("a", "map[x:1 y:1]")
		applyOps(t, node, cluster.Delete(tree.Path{"db", "x"}))
		online.pull("a", "map[y:1]")
		applyOps(t, node, cluster.Put(tree.Path{"db"}, map[string]any{}))
		offline.pull("a", "map[]")

		applyOps(t, node, cluster.Delete(tree.Path{"_local", "_known", "db"}))
		applyOps(t, node, cluster.Delete(tree.Path{"db", "_deleted"}))
		offline.pull("a", "map[]")
		_, revived := node.Tree().Get(tree.Path{"db", "_deleted"})
		if revived {
			t.Error("the tombstones have come back after the manual's steps")
		}
	})
}

// A service that refreshes a database from another source removes the tombstones each time.
func TestOverwritingADatabaseAgainKeepsTheRevisionOfADeletion(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, client := c.Node("a"), serve(t, c, couch.Config{Authorize: readOnly})
		db, doc := tree.Path{"db"}, map[string]int{"v": 1}
		applyOps(t, node, cluster.Put(db, map[string]any{"x": doc, "y": doc}))
		online, offline := newPuller(client), newPuller(client)
		online.pull("a", "map[x:1 y:1]")
		offline.pull("a", "map[x:1 y:1]")
		applyOps(t, node, cluster.Delete(db.Child("x")))
		online.pull("a", "map[y:1]")
		deletion := online.revs["x"]
		for range 101 { // more than a history holds
			applyOps(t, node, cluster.Put(db, map[string]any{"y": doc}))
			online.pull("a", "map[y:1]")
		}
		if online.revs["x"] != deletion {
			t.Errorf("the deletion went from %s to %s", deletion, online.revs["x"])
		}
		offline.pull("a", "map[y:1]")
	})
}
