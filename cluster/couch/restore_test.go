package couch_test

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func takeBackup(t *testing.T, node *cluster.Node) cluster.Backup {
	t.Helper()
	var file bytes.Buffer
	_, err := node.Backup(t.Context(), &file)
	if err != nil {
		t.Fatal(err)
	}
	backup, err := cluster.ReadBackup(&file)
	if err != nil {
		t.Fatal(err)
	}
	return backup
}

func restore(t *testing.T, node *cluster.Node, backup cluster.Backup) {
	t.Helper()
	_, err := node.Restore(t.Context(), backup, nil)
	if err != nil {
		t.Fatal(err)
	}
}

func revert(t *testing.T, node *cluster.Node, path tree.Path, revision uint64) {
	t.Helper()
	_, err := node.Revert(t.Context(), path, revision)
	if err != nil {
		t.Fatal(err)
	}
}

func valueAt(node *cluster.Node, path tree.Path) tree.Value {
	item, _ := node.Tree().Get(path)
	return item.Value()
}

// rewrites returns the operations that write the _rev of document x of db together with its content.
func rewrites(db, x tree.Path) map[string]func(*testing.T, *cluster.Node) {
	return map[string]func(*testing.T, *cluster.Node){
		"restore": func(t *testing.T, node *cluster.Node) {
			backup := takeBackup(t, node)
			applyOps(t, node, cluster.Delete(db))
			restore(t, node, backup)
		},
		"revert": func(t *testing.T, node *cluster.Node) {
			before := node.Tree().Revision()
			applyOps(t, node, cluster.Put(db, map[string]any{}))
			revert(t, node, db, before)
		},
		"import": func(t *testing.T, node *cluster.Node) {
			exported, err := tree.ParseJSON([]byte(valueAt(node, db).String()))
			if err != nil {
				t.Fatal(err)
			}
			applyOps(t, node, cluster.Put(db, map[string]any{}))
			applyOps(t, node, cluster.Put(db, exported))
		},
		"move and back": func(t *testing.T, node *cluster.Node) {
			value, away := valueAt(node, x), tree.Path{"away"}
			applyOps(t, node, cluster.Insert(away, value), cluster.Delete(x))
			applyOps(t, node, cluster.Insert(x, value), cluster.Delete(away))
		},
	}
}

func TestStaleRevisionGetsAConflictAfterARestoreWithoutAFeed(t *testing.T) {
	db, x := tree.Path{"db"}, tree.Path{"db", "x"}
	for name, rewrite := range rewrites(db, x) {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, client := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
				// The client's write keeps a link that it sees as null.
				applyOps(t, node, cluster.Put(db.Child("kept", "v"), tree.Path{"outside"}))
				client.play(`GET a/db/kept
					200 ...
					PUT a/db/kept?rev=REV {"v":null,"n":1}
					201 ...
					PUT a/db/x {"v":1}
					201 ...
					GET a/db/x
					200 {"_id":"x","_rev":"1-#","v":1}`)
				applyOps(t, node, cluster.Put(x.Child("v"), 2))
				var before, after struct{ Rows any }
				client.read("GET a/db/_all_docs", &before)
				rewrite(t, node)
				client.read("GET a/db/_all_docs", &after)
				if fmt.Sprint(after) != fmt.Sprint(before) {
					t.Errorf("the revisions went from\n%v to\n%v", before, after)
				}
				client.play(`PUT a/db/x?rev=REV {"v":3}
					409 ...
					DELETE a/db/x?rev=REV
					409 ...
					GET a/db/x
					200 {"_id":"x","_rev":"2-#","v":2}
					PUT a/db/x?rev=REV {"v":3}
					201 ...`)
				_, exists := node.Tree().Get(tree.Path{"_local"})
				if exists {
					t.Error("a database without a feed has got copies")
				}
			})
		})
	}
}

func TestDeletionBeforeTheFirstFeedDoesNotDeleteARevertedDocument(t *testing.T) {
	for name, deletion := range map[string]string{
		"client": "DELETE a/db/x?rev=1-a",
		"device": `PUT a/db/x?new_edits=false {"_rev":"2-d,a","_deleted":true}`,
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
				applyOps(t, node, cluster.Put(tree.Path{"db", "x"}, map[string]any{"_rev": "1-a", "v": 1}))
				before := node.Tree().Revision()
				device.call(deletion)
				device.revs["x"] = "2-d"
				if name == "client" {
					clear(device.revs)
					device.pull("a", "map[]")
				}
				revert(t, node, tree.Path{"db"}, before)
				device.play(`PUT a/db/x?new_edits=false {"_rev":"` + device.revs["x"] + `,a","_deleted":true}
					201 ...
					GET a/db/x
					200 ...`)
				device.pull("a", "map[x:1]")
			})
		})
	}
}

func TestDeviceReceivesAServicesChangeThatIsWrittenAgain(t *testing.T) {
	db, x := tree.Path{"db"}, tree.Path{"db", "x"}
	writers := map[string]func(c *client, node *cluster.Node, id string){
		"client": func(c *client, _ *cluster.Node, id string) { c.call("PUT a/db/" + id + ` {"v":1}`) },
		"device": func(c *client, _ *cluster.Node, id string) {
			c.call("PUT a/db/" + id + `?new_edits=false {"_rev":"1-a","v":1}`)
		},
		"service": func(c *client, node *cluster.Node, id string) { applyOps(c.t, node, cluster.Put(db.Child(id, "v"), 1)) },
		"earlier release": func(c *client, node *cluster.Node, id string) {
			applyOps(c.t, node, cluster.Put(db.Child(id), map[string]any{"_rev": "1-a", "v": 1}))
		},
	}
	for name, rewrite := range rewrites(db, x) {
		for writer, write := range writers {
			t.Run(name+"/"+writer, func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
					write(device.client, node, "x")
					write(device.client, node, "kept")
					device.pull("a", "map[kept:1 x:1]")
					held := maps.Clone(device.revs)
					applyOps(t, node, cluster.Put(x.Child("v"), 2))
					rewrite(t, node)
					device.play(fmt.Sprintf(`PUT a/db/x {"_rev":%q,"v":3}
						409 ...`, held["x"]))
					device.pull("a", "map[kept:1 x:2]")
					if device.revs["kept"] != held["kept"] {
						t.Errorf("the unchanged document went from %s to %s", held["kept"], device.revs["kept"])
					}
				})
			})
		}
	}
}

func TestRestoreIntoANewClusterKeepsEveryRevision(t *testing.T) {
	var backup cluster.Backup
	var before struct{ Rows any }
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
		for _, id := range []string{"early", "late", "kept"} {
			device.call("PUT a/db/" + id + ` {"v":1}`)
		}
		applyOps(t, node, cluster.Put(tree.Path{"db", "early", "v"}, 2))
		device.call("GET a/db/_changes") // copies the histories, and stores no revision
		applyOps(t, node, cluster.Put(tree.Path{"db", "late", "v"}, 2))
		device.read("GET a/db/_all_docs", &before)
		backup = takeBackup(t, node)
	})
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		restore(t, c.Node("a"), backup)
		var after struct{ Rows any }
		newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone})).read("GET a/db/_all_docs", &after)
		if fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("the restore has turned\n%v into\n%v", before, after)
		}
	})
}

func TestDeviceFollowsARevert(t *testing.T) {
	db, x := tree.Path{"db"}, tree.Path{"db", "x"}
	// A step is a client's request or a service's operation, and what the device has after it.
	type step struct {
		request string
		op      cluster.Op
		want    string
	}
	create, remove := step{request: `PUT a/db/x {"v":1}`, want: "map[x:1]"}, step{request: "DELETE a/db/x?rev=HELD", want: "map[]"}
	for name, test := range map[string]struct{ kept, undone []step }{
		"edit":             {[]step{create}, []step{{request: `PUT a/db/x?rev=HELD {"v":2}`, want: "map[x:2]"}}},
		"service's edit":   {[]step{create}, []step{{op: cluster.Put(x.Child("v"), 2), want: "map[x:2]"}}},
		"deletion":         {[]step{create}, []step{remove}},
		"service's delete": {[]step{create}, []step{{op: cluster.Delete(x), want: "map[]"}}},
		"second creation":  {[]step{create, remove}, []step{create}},
	} {
		for _, path := range []tree.Path{db, x} {
			t.Run(name+"/"+path.String(), func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
					run := func(steps []step) {
						for _, s := range steps {
							if s.request == "" {
								applyOps(t, node, s.op)
							} else {
								device.call(strings.ReplaceAll(s.request, "HELD", device.revs["x"]))
							}
							device.pull("a", s.want)
						}
					}
					run(test.kept)
					before, want := node.Tree().Revision(), fmt.Sprint(device.values)
					run(test.undone)
					revert(t, node, path, before)
					device.pull("a", want)
					device.pull("a", want)
					settled := node.Tree().Revision()
					device.pull("a", want)
					if node.Tree().Revision() != settled {
						t.Error("a pull without changes has written")
					}
				})
			})
		}
	}
}

func TestRevertToTheSameContentKeepsTheRevision(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, device := c.Node("a"), newPuller(serve(t, c, couch.Config{Authorize: policy.Everyone}))
		device.call(`PUT a/db/x {"v":1}`)
		applyOps(t, node, cluster.Put(tree.Path{"db", "x", "v"}, 2))
		before := node.Tree().Revision()
		device.pull("a", "map[x:2]")
		held := device.revs["x"]
		revert(t, node, tree.Path{"db"}, before)
		device.pull("a", "map[x:2]")
		if device.revs["x"] != held {
			t.Errorf("the revision went from %s to %s", held, device.revs["x"])
		}
	})
}

// The checksum of a write is computed before the tree stores the content.
func TestWrittenRevisionIsTheCurrentOne(t *testing.T) {
	for name, first := range map[string]string{
		"with a copy":    `PUT a/db/x?new_edits=false {"_rev":"1-0123456789abcdef0123456789abcdef"}`,
		"without a copy": `PUT a/db/x {}`,
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				client := serve(t, c, couch.Config{Authorize: policy.Everyone})
				client.call(first)
				for _, v := range []string{
					`[]`, `{}`, `[]`, `[1,2]`, `{"0":1,"1":2}`, `[1,2]`, `{"0":1,"1":3}`, `{"0":1,"2":3}`, `[[],{}]`, `[{},[]]`,
					`1`, `1.0`, `0.0`, `-0.0`, `null`, `{"a":null,"10":1,"9":{}}`, `{"_":"$ref","path":["y"]}`, `{"_":"$ref","path":["z"]}`,
				} {
					client.play(`PUT a/db/x?rev=REV {"v":` + v + `}
				201 ...`)
					written := client.revisions[len(client.revisions)-1]
					got := client.call("GET a/db/x")
					if client.revisions[len(client.revisions)-1] != written {
						t.Errorf("%s was written as %s, and read as %s", v, written, got)
					}
				}
			})
		})
	}
}

// The import has the revision at which the other cluster wrote the document.
func TestImportIntoANewClusterKeepsTheRevision(t *testing.T) {
	root := tree.Path{"couch"}
	cfg := couch.Config{Authorize: policy.Everyone, Root: root}
	var exported tree.Value
	const read = `GET a/db/x
		200 {"_id":"x","_rev":"2-#","v":2}`
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, cfg)
		client.call(`PUT a/db/x?new_edits=false {"_rev":"1-a","v":1}`)
		applyOps(t, c.Node("a"), cluster.Put(root.Child("db", "x", "v"), 2))
		client.play(read)
		exported = valueAt(c.Node("a"), root)
	})
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		applyOps(t, c.Node("a"), cluster.Put(root, exported))
		serve(t, c, cfg).play(read)
	})
}

// With their copies and kept fields, these documents need more operations than one command may have.
func TestManyDocumentsWithCopiesAreDeletedAndCreatedAgain(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		for _, fields := range []string{`"_rev":"1-a"`, `"_rev":"2-b,a","_deleted":true`, `"_rev":"3-c,b,a"`} {
			docs := make([]string, 1024)
			for i := range docs {
				docs[i] = fmt.Sprintf(`{"_id":"d%d",%s,"v":1}`, i, fields)
			}
			client.play(`POST a/db/_bulk_docs {"new_edits":false,"docs":[` + strings.Join(docs, ",") + `]}
				201 []`)
		}
		client.play(`GET a/db
			200 {"compact_running":false,"db_name":"db","doc_count":1024,"doc_del_count":0,...`)
	})
}

// A stored revision is checked against its content, so the way to compute its ID must never change.
func TestRevisionOfAnEditIsFixed(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		client := serve(t, c, couch.Config{Authorize: policy.Everyone})
		client.call(`PUT a/db/x {"v":{"text":"aa"}}`)
		got, want := fmt.Sprint(client.revisions), "[1-282596dfbeae19e978c13cca5ea1ed01]"
		if got != want {
			t.Errorf("the revision is %s, want %s", got, want)
		}
	})
}
