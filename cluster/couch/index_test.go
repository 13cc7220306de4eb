package couch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func (s *sorted) elements() (all []position) {
	for n := range s.len() {
		all = append(all, s.at(n))
	}
	return all
}

// filledServer returns a server whose database has n documents, 100 per revision.
func filledServer(t testing.TB, n int) *treeServer {
	s := newTreeServer(t)
	for first := 0; first < n; first += 100 {
		var operations []cluster.Op
		for i := first; i < first+100; i++ {
			operations = append(operations, cluster.Set(tree.Path{"db", fmt.Sprintf("doc%06d", i), "_rev"}, "1-a"))
		}
		s.direct(operations...)
	}
	return s
}

// TestUpdatedIndexEqualsAScan makes writes that also turn containers into documents and back.
func TestUpdatedIndexEqualsAScan(t *testing.T) {
	db := database{name: "db", path: tree.Path{"db"}, reserve: func(int64) {}}
	for seed := range uint64(5) {
		s, random := filledServer(t, 100), rand.New(rand.NewPCG(seed, 0))
		x := db.buildIndex(s.tree)
		for step := range 200 {
			id := randomID(random, []string{"v", "a", "b"})
			id = strings.Join(strings.Split(id, ".")[:1+random.IntN(strings.Count(id, ".")+1)], ".")
			rev := db.get(s.tree, id).history.revision()
			// Any of these writes may be rejected.
			switch random.IntN(4) {
			case 0:
				s.do("PUT /db/" + id + "?rev=" + rev + " {}")
			case 1:
				s.do("DELETE /db/" + id + "?rev=" + rev)
			case 2:
				_, _ = s.Decide(t.Context(), cluster.Transaction{Then: []cluster.Op{cluster.Set(db.at(id).Child("v"), step)}})
			case 3:
				_, _ = s.Decide(t.Context(), cluster.Transaction{Then: []cluster.Op{cluster.Delete(db.at(id))}})
			}
			if random.IntN(3) > 0 {
				continue
			}
			x = db.advanceIndex(x, s.tree)
			want := db.buildIndex(s.tree)
			if !slices.Equal(x.byID.elements(), want.byID.elements()) || !slices.Equal(x.byChange.elements(), want.byChange.elements()) {
				t.Fatalf("seed %d, step %d: the index has\n%v\nwant\n%v", seed, step, x.byChange.elements(), want.byChange.elements())
			}
		}
	}
}

// pages holds requests that return at most 10 rows.
var pages = map[string]string{
	"changes":            "GET /db/_changes?since=1&limit=10",
	"changes descending": "GET /db/_changes?descending=true&limit=10",
	"changes of one ID":  `GET /db/_changes?filter=_doc_ids&doc_ids=["doc000007"]`,
	"all_docs":           "GET /db/_all_docs?limit=10&skip=150",
	"all_docs keys":      `POST /db/_all_docs {"keys":["doc000007"]}`,
	"info":               "GET /db",
}

// pager returns a function that changes one document and then sends request. The index is already built.
func pager(s *treeServer, request string) func() {
	s.expect(request, "200")
	n := 0
	return func() {
		n++
		s.direct(cluster.Set(tree.Path{"db", "doc000001", "n"}, n))
		s.expect(request, "200")
	}
}

// TestPageCostDoesNotFollowDatabaseSize counts allocations as the work: looking up a document allocates.
func TestPageCostDoesNotFollowDatabaseSize(t *testing.T) {
	small, large := filledServer(t, 200), filledServer(t, 10_000)
	for name, request := range pages {
		if few, many := testing.AllocsPerRun(20, pager(small, request)), testing.AllocsPerRun(20, pager(large, request)); many > 2*few {
			t.Errorf("%s: %v allocations with 200 documents, %v with 10,000", name, few, many)
		}
	}
}

func BenchmarkPage(b *testing.B) {
	for _, documents := range []int{5_000, 50_000} {
		s := filledServer(b, documents)
		for _, name := range []string{"changes", "all_docs"} {
			b.Run(fmt.Sprint(name, "/", documents), func(b *testing.B) {
				b.ReportAllocs()
				page := pager(s, pages[name])
				for b.Loop() {
					page()
				}
			})
		}
	}
}

func TestUnusedIndexIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := filledServer(t, 100)
		cache := &s.handler.(*handler).indexes
		s.expect("GET /db", "200")
		s.expect("GET /unknown", "200")
		for _, want := range []int{1, 0} {
			time.Sleep(indexIdleTime - time.Second)
			cache.mu.Lock()
			if len(cache.slots) != want {
				t.Errorf("%d indexes, want %d", len(cache.slots), want)
			}
			cache.mu.Unlock()
		}
	})
}

// Only building a document's content reserves memory.
func TestListingDoesNotHashUnchangedDocuments(t *testing.T) {
	s, hashed := filledServer(t, 100), false
	db := database{name: "db", path: tree.Path{"db"}, reserve: func(int64) { hashed = true }}
	check := func(after string) {
		t.Helper()
		hashed = false
		found := db.get(s.tree, "x")
		if hashed || !found.recorded {
			t.Errorf("after %s: hashed: %v, recorded: %v", after, hashed, found.recorded)
		}
	}
	s.expect(`PUT /db/x?new_edits=false {"_rev":"1-a","v":1}`, "201")
	check("a push")
	item, _ := s.tree.Get(db.at("x"))
	s.direct(cluster.Delete(db.at("x")), cluster.Put(db.at("x"), item.Value()))
	s.expect("GET /db/_changes", "200")
	check("an import and a feed")
}

func TestListingWithoutCopiesHashesEachDocumentOnce(t *testing.T) {
	s, hashes := newTreeServer(t), 0
	db := database{name: "db", path: tree.Path{"db"}, reserve: func(int64) { hashes++ }, verified: newVerifiedSet()}
	const documents = 1000
	written := fetch[[]writeResult](s, `POST /db/_bulk_docs {"docs":[`+strings.Repeat("{},", documents-1)+"{}]}")
	for range 3 {
		for _, doc := range written {
			got := db.get(s.tree, doc.ID).history.revision()
			if got != doc.Rev {
				t.Fatalf("%s was read as %s", doc.Rev, got)
			}
		}
	}
	if hashes != documents {
		t.Errorf("%d documents were hashed %d times", documents, hashes)
	}
}
