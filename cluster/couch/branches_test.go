package couch

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const deletedMember = `"_deleted":true`

func TestOldContentOfARevivedDocumentDoesNotComeBack(t *testing.T) {
	db, a := tree.Path{"db"}, tree.Path{"db", "a"}
	// Each deletion gets the history of the current revision.
	deletions := map[string]func(s *treeServer, current history){
		"device": func(s *treeServer, current history) {
			s.push("db", leaf(current.extend(current.generation+1, "device").String(), deletedMember))
		},
		"client":      func(s *treeServer, current history) { s.expect("DELETE /db/a?rev="+current.revision(), "200") },
		"service":     func(s *treeServer, _ history) { s.direct(cluster.Delete(a)) },
		"overwriting": func(s *treeServer, _ history) { s.direct(cluster.Put(db, map[string]any{})) },
	}
	for firstName, first := range deletions {
		for secondName, second := range deletions {
			t.Run(firstName+"/"+secondName, func(t *testing.T) {
				s, old := newTreeServer(t), leaf("2-c,a", `"v":"old"`)
				s.push("db", old)
				since := s.replicate("0")
				first(s, history{2, []string{"c", "a"}})
				s.push("db", leaf("2-b,a", `"v":"offline"`))
				s.expect("GET /db/a", `200 {"_id":"a","_rev":"2-b","v":"offline"}`)
				second(s, history{2, []string{"b", "a"}})

				s.expect(`POST /db/_revs_diff {"a":["2-c","2-b"]}`, "200 {}")
				s.push("db", old)
				s.replicate(since)
				for _, name := range []string{"db", "copy"} {
					s.expect("GET /"+name+"/a", `404 {"error":"not_found","reason":"deleted"}`)
				}
			})
		}
	}
}

// v0.11.0 keeps a closed branch only in the tombstone.
func TestFeedCopiesAClosedBranchOfTheLastRelease(t *testing.T) {
	s := newTreeServer(t)
	s.push("db", leaf("2-b,a", `"v":1`))
	s.direct(cluster.Put(tree.Path{"db", tombstones, "a"}, "3-d,c,a"))
	s.expect("GET /db/_changes", "200")
	s.direct(cluster.Put(tree.Path{"db"}, map[string]any{}))
	s.expect(`POST /db/_revs_diff {"a":["2-c","2-b"]}`, "200 {}")
}

func TestOnlyTheLatestClosedBranchesAreKept(t *testing.T) {
	s := newTreeServer(t)
	for n := range maxBranches + 3 {
		s.push("db", leaf(fmt.Sprintf("2-b%d,a", n), `"v":1`))
		s.push("db", leaf(fmt.Sprintf("3-d%d,b%[1]d,a", n), deletedMember))
	}
	s.expect(`POST /db/_revs_diff {"a":["2-b0","2-b1","2-b2","2-b3"]}`, `200 {"a":{"missing":["2-b0","2-b1"]}}`)
}

func TestClosedBranchesAreNoDocument(t *testing.T) {
	s := newTreeServer(t)
	for _, doc := range []string{leaf("2-d,a", deletedMember), leaf("2-b,a", `"v":1`)} {
		s.push("db", doc)
	}
	before := s.tree.Revision()
	rows := fetch[changesPage](s, "GET /db/_changes").Results
	if len(rows) != 1 || s.tree.Revision() != before {
		t.Errorf("the feed has the rows %+v, and has made %d writes", rows, s.tree.Revision()-before)
	}
	s.expect(`POST /db/_bulk_get {"docs":[{"id":"`+closedKey+`"}]}`, "200 {\"results\":[\n"+`{"docs":[{"error":`)
}

// version is one revision of document a, as replicators exchange it.
type version struct {
	reservedFields
	V int `json:"v,omitempty"`
}

func (v version) history() history { return history{v.Revisions.Start, v.Revisions.IDs} }

// modelDevice keeps the revision tree of document a as PouchDB does.
type modelDevice struct {
	s      *treeServer
	since  string
	leaves []version
}

func (d *modelDevice) add(v version) {
	if !slices.ContainsFunc(d.leaves, func(l version) bool { return l.history().has(v.history()) }) {
		d.leaves = append(slices.DeleteFunc(d.leaves, func(l version) bool { return v.history().has(l.history()) }), v)
	}
}

// write extends one of the device's leaves. A value of 0 deletes.
func (d *modelDevice) write(random *rand.Rand, value int) {
	var base history
	if len(d.leaves) > 0 {
		base = d.leaves[random.IntN(len(d.leaves))].history()
	}
	h := base.extend(base.generation+1, fmt.Sprint(random.Uint64()))
	d.add(version{reservedFields{ID: "a", Rev: h.revision(), Deleted: value == 0, Revisions: &revisionList{h.generation, h.ids}}, value})
}

func (d *modelDevice) push() {
	var docs []string
	for _, v := range d.leaves {
		text, _ := json.Marshal(v)
		docs = append(docs, string(text))
	}
	d.s.push("db", docs...)
}

// pull returns the revisions that the device has received.
func (d *modelDevice) pull() (received []version) {
	page := fetch[changesPage](d.s, "GET /db/_changes?style=all_docs&since="+url.QueryEscape(d.since))
	d.since = page.LastSeq
	for _, row := range page.Results {
		for _, listed := range row.Changes {
			v := fetch[version](d.s, "GET /db/a?revs=true&rev="+listed.Rev)
			received = append(received, v)
			d.add(v)
		}
	}
	return received
}

// A revision that the cluster has passed on never returns as news, and stays alive on no device once it is not the current one.
func TestDevicesAgreeWithTheClusterAfterAnyWrites(t *testing.T) {
	db, a := tree.Path{"db"}, tree.Path{"db", "a"}
	for seed := range uint64(tier.Pick(30, 3000)) {
		s, random := newTreeServer(t), rand.New(rand.NewPCG(seed, 0))
		s.expect("PUT /db", "201")
		devices := []*modelDevice{{s: s, since: "0"}, {s: s, since: "0"}, {s: s, since: "0"}}
		served, past := make(map[string]int), []*tree.Tree{s.tree}
		var steps []string
		fail := func(format string, args ...any) {
			t.Fatalf("seed %d: %s\nafter %q\nin %v", seed, fmt.Sprintf(format, args...), steps, s.tree.Root().Value())
		}
		pull := func(device *modelDevice) {
			for _, v := range device.pull() {
				if value, ok := served[v.Rev]; ok && value != v.V {
					fail("%s had the value %d, and now has %d", v.Rev, value, v.V)
				}
				served[v.Rev] = v.V
			}
			var current version
			_ = json.Unmarshal(s.do("GET /db/a?revs=true").Body.Bytes(), &current) // stays empty after a 404
			for _, v := range device.leaves {
				if _, ok := served[v.Rev]; !ok || v.Rev == current.Rev {
					continue
				}
				if !v.Deleted || current.Rev != "" && v.history().has(current.history()) {
					fail("the device has %+v, and the cluster %q", v, current.Rev)
				}
			}
		}
		for value := 1; value <= 40; value++ {
			n := random.IntN(len(devices))
			device, current := devices[n], func() string {
				return database{name: "db", path: db, reserve: func(int64) {}}.get(s.tree, "a").history.revision()
			}
			revert := func(path tree.Path) {
				item, exists := past[random.IntN(len(past))].Get(path)
				if exists {
					s.direct(cluster.Put(path, item.Value()))
				}
			}
			actions := map[string]func(){
				"edit":             func() { device.write(random, value) },
				"edit and push":    func() { device.write(random, value); device.push() },
				"delete and push":  func() { device.write(random, 0); device.push() },
				"push":             device.push,
				"pull":             func() { pull(device) },
				"sync":             func() { device.push(); pull(device) },
				"client's edit":    func() { s.expect(fmt.Sprintf(`PUT /db/a?rev=%s {"v":%d}`, current(), value), "201") },
				"client's delete":  func() { s.do("DELETE /db/a?rev=" + current()) },
				"service's edit":   func() { s.direct(cluster.Put(a.Child("v"), value)) },
				"service's delete": func() { s.direct(cluster.Delete(a)) },
				"overwrite":        func() { s.direct(cluster.Put(db, map[string]any{})) },
				"revert database":  func() { revert(db) },
				"revert document":  func() { revert(a) },
			}
			name := slices.Sorted(maps.Keys(actions))[random.IntN(len(actions))]
			steps = append(steps, fmt.Sprint(name, " ", n))
			actions[name]()
			past = append(past, s.tree)
			all, _ := json.Marshal(map[string][]string{"a": slices.Sorted(maps.Keys(served))})
			diff := strings.TrimSpace(s.do("POST /db/_revs_diff " + string(all)).Body.String())
			if diff != "{}" {
				fail("the cluster has forgotten %s", diff)
			}
		}
		for _, device := range devices {
			pull(device)
		}
		settled := s.tree.Revision()
		pull(devices[0])
		if s.tree.Revision() != settled {
			fail("a pull without changes has written")
		}
	}
}
