package couch

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// treeServer is a handler on a tree without a cluster. It is not safe for concurrent use.
type treeServer struct {
	fixture
	t       testing.TB
	handler http.Handler
}

func newTreeServer(t testing.TB) *treeServer {
	s := &treeServer{fixture: newFixture(tree.New()), t: t}
	s.handler = Handler(s, Config{Authorize: policy.Everyone})
	return s
}

func (s *treeServer) Decide(_ context.Context, write cluster.Transaction) (cluster.Result, error) {
	next, result, err := write.Try(s.tree)
	if err == nil {
		s.tree = next
	}
	return result, err
}

// direct writes as a service does, past the handler.
func (s *treeServer) direct(operations ...cluster.Op) {
	s.t.Helper()
	if _, err := s.Decide(s.t.Context(), cluster.Transaction{Then: operations}); err != nil {
		s.t.Fatal(err)
	}
}

// do sends a request such as "PUT /db/id {}". headers alternate between names and values.
func (s *treeServer) do(request string, headers ...string) *httptest.ResponseRecorder {
	parts := append(strings.SplitN(request, " ", 3), "")
	r, response := httptest.NewRequestWithContext(s.t.Context(), parts[0], parts[1], strings.NewReader(parts[2])), httptest.NewRecorder()
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	s.handler.ServeHTTP(response, r)
	return response
}

// expect checks that the status and body of a response begin with want.
func (s *treeServer) expect(request, want string, headers ...string) {
	s.t.Helper()
	response := s.do(request, headers...)
	if got := fmt.Sprint(response.Code, " ", response.Body); !strings.HasPrefix(got, want) {
		s.t.Errorf("%.200q %q\ngave %.400s\nwant %s", request, headers, got, want)
	}
}

// fetch decodes the response to a request that must succeed.
func fetch[T any](s *treeServer, request string) (result T) {
	s.t.Helper()
	response := s.do(request)
	if err := json.Unmarshal(response.Body.Bytes(), &result); err != nil || response.Code >= 300 {
		s.t.Fatalf("%.200s: %d %.400s, %v", request, response.Code, response.Body, err)
	}
	return result
}

// push sends documents as a replicator does, and returns the failures.
func (s *treeServer) push(db string, docs ...string) []writeResult {
	s.t.Helper()
	return fetch[[]writeResult](s, "POST /"+db+`/_bulk_docs {"new_edits":false,"docs":[`+strings.Join(docs, ",")+"]}")
}

// leaf returns document a with the given members and history, such as "2-b,a".
func leaf(revisions, members string) string {
	h, _ := parseHistory(revisions)
	ids, _ := json.Marshal(h.ids)
	return fmt.Sprintf(`{"_id":"a","_rev":%q,"_revisions":{"start":%d,"ids":%s},%s}`, h.revision(), h.generation, ids, members)
}

type changesPage struct {
	Results []change
	LastSeq string `json:"last_seq"`
	Pending int
}

// replicate copies the changes of db after since to database copy, in pages of 3, and returns the checkpoint.
func (s *treeServer) replicate(since string) string {
	s.t.Helper()
	for {
		page := fetch[changesPage](s, "GET /db/_changes?style=all_docs&limit=3&since="+url.QueryEscape(since))
		for _, row := range page.Results {
			if row.Seq == since {
				s.t.Fatalf("the feed repeats %q", since)
			}
			var leaves []string
			for _, got := range fetch[[]openRevision](s, "GET /db/"+url.PathEscape(row.ID)+"?open_revs=all&revs=true") {
				leaves = append(leaves, string(got.OK))
			}
			if failed := s.push("copy", leaves...); len(failed) > 0 {
				s.t.Fatalf("%s: %+v", leaves, failed)
			}
		}
		if since = page.LastSeq; page.Pending == 0 {
			return since
		}
	}
}

type allDocsPage struct {
	Total  int `json:"total_rows"`
	Offset int
	Rows   []row
}

func (p allDocsPage) ids() (ids []string) {
	for _, row := range p.Rows {
		ids = append(ids, row.Key)
	}
	return ids
}

func randomID(random *rand.Rand, segments []string) string {
	id := []string{"john", "v", "x"}[random.IntN(3)]
	for range 1 + random.IntN(3) {
		id += "." + segments[random.IntN(len(segments))]
	}
	return id
}

func TestAcknowledgedDocumentStaysReadable(t *testing.T) {
	segments := []string{"v", "v", "v", "_rev", "_id", "_deleted", "smith", "0", "", `q"`, "a/b c+%", "ü"}
	for seed := range uint64(20) {
		s, random, want := newTreeServer(t), rand.New(rand.NewPCG(seed, 0)), make(map[string]string)
		for range 60 {
			id := randomID(random, segments)
			if len(want) > 0 && random.IntN(3) == 0 {
				id = slices.Sorted(maps.Keys(want))[random.IntN(len(want))]
				s.expect("DELETE /db/"+url.PathEscape(id)+"?rev="+want[id], "200")
				delete(want, id)
			} else if want[id] == "" {
				nested := slices.ContainsFunc(slices.Collect(maps.Keys(want)), func(other string) bool {
					return strings.HasPrefix(id, other+".") || strings.HasPrefix(other, id+".")
				})
				if request := "PUT /db/" + url.PathEscape(id) + ` {"v":{"v":1}}`; nested {
					s.expect(request, "403")
				} else {
					want[id] = fetch[writeResult](s, request).Rev
				}
			}
			if got := fetch[allDocsPage](s, "GET /db/_all_docs").ids(); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("seed %d: after %q the documents are %q, want %q", seed, id, got, want)
			}
		}
		s.replicate("0")
		for _, db := range []string{"db", "copy"} {
			for id, rev := range want {
				if got := fetch[reservedFields](s, "GET /"+db+"/"+url.PathEscape(id)); got.Rev != rev {
					t.Errorf("seed %d: %q in %s is %+v, want %s", seed, id, db, got, rev)
				}
			}
			if total := fetch[allDocsPage](s, "GET /"+db+"/_all_docs").Total; total != len(want) {
				t.Errorf("seed %d: %s has %d documents, want %d", seed, db, total, len(want))
			}
		}
	}
}

// TestDocumentsThatTheReleaseHidAreReadable starts from the items that release 98feba3 stored.
func TestDocumentsThatTheReleaseHidAreReadable(t *testing.T) {
	s := newTreeServer(t)
	s.direct(
		cluster.Set(tree.Path{"db", "john", "smith", "_rev"}, "1-a"), cluster.Set(tree.Path{"db", "john", "v", "doe", "_rev"}, "1-b"),
		cluster.Set(tree.Path{"db", "service", "v", "copy"}, map[string]any{"_id": "x", "_rev": "1-c"}),
	)
	if got, want := fetch[allDocsPage](s, "GET /db/_all_docs").ids(), []string{"john.smith", "john.v.doe", "service"}; !slices.Equal(got, want) {
		t.Errorf("the documents are %q, want %q", got, want)
	}
}

func TestDeletionIsReportedAfterItsParentBecomesADocument(t *testing.T) {
	s := newTreeServer(t)
	rev := fetch[writeResult](s, "PUT /db/a.b {}").Rev
	since := s.replicate("0")
	s.expect("DELETE /db/a.b?rev="+rev, "200")
	s.expect("PUT /db/a {}", "201")
	s.replicate(since)
	s.expect("GET /copy/a.b", `404 {"error":"not_found","reason":"deleted"}`)
	s.expect("GET /copy/a", "200")
}

func TestRowsEndWithTheComma(t *testing.T) {
	s := newTreeServer(t)
	s.expect(`POST /db/_bulk_docs {"docs":[{},{},{},{},{}]}`, "201")
	for path, rows := range map[string]int{
		"_changes": 5, "_changes?limit=2": 2, "_changes?feed=longpoll": 5, "_changes?descending=true&limit=5": 5, "_all_docs": 5,
	} {
		body := s.do("GET /db/" + path).Body.String()
		lines := strings.Split(body, "\n")
		for n, line := range lines[1 : 1+rows] {
			if line, comma := strings.CutSuffix(line, ","); !json.Valid([]byte(line)) || comma != (n < rows-1) || !json.Valid([]byte(body)) {
				t.Errorf("%s: row %d of\n%s", path, n, body)
			}
		}
	}
}

func TestReplicatorSkipsWhatCannotBeStored(t *testing.T) {
	megabyte := `"` + strings.Repeat("x", 1<<20) + `"`
	for name, members := range map[string]string{
		"reserved key":   `"_id":"bad","a":{"_":1}`,
		"long string":    `"_id":"bad","a":"x` + megabyte[1:],
		"long key":       `"_id":"bad","` + strings.Repeat("k", 2000) + `":1`,
		"depth":          `"_id":"bad","a":` + strings.Repeat("[", 70) + strings.Repeat("]", 70),
		"number":         `"_id":"bad","a":1e400`,
		"special member": `"_id":"bad","_x":1`,
		"attachment":     `"_id":"bad","_attachments":{"a":{}}`,
		"reserved ID":    `"_id":"a.#"`,
		"deep ID":        `"_id":"a` + strings.Repeat(".a", tree.MaxDepth-2) + `"`,
		"design":         `"_id":"_design/x"`,
	} {
		t.Run(name, func(t *testing.T) {
			s, doc := newTreeServer(t), `{"_rev":"1-a",`+members+"}"
			var own reservedFields
			if err := json.Unmarshal([]byte(doc), &own); err != nil {
				t.Fatal(err)
			}
			failed := s.push("db", `{"_id":"before","_rev":"1-a"}`, doc, `{"_id":"after","_rev":"1-a"}`)
			if len(failed) != 1 || failed[0].Error != "forbidden" || failed[0].ID != own.ID {
				t.Errorf("the failures are %+v", failed)
			}
			s.expect("GET /db/_all_docs", `200 {"total_rows":2,`)
			s.expect("POST /db?new_edits=false "+doc, `403 {"error":"forbidden"`)
		})
	}
}

func TestResolutionHoldsInAnyOrder(t *testing.T) {
	for _, test := range []struct {
		name    string
		earlier []string
		batch   [2]string
		want    string
	}{
		{"own branch with a higher ID", nil, [2]string{leaf("3-z,d,a", `"by":"device"`), leaf("3-x,c,a", deletedMember)}, "3-z"},
		{"own branch with a lower generation", nil, [2]string{leaf("2-b,a", `"by":"device"`), leaf("3-x,c,a", deletedMember)}, "2-b"},
		{"edit pushed first", []string{leaf("3-z,d,a", `"by":"device"`), leaf("5-z,y,z,d,a", `"by":"device"`)},
			[2]string{leaf("5-z,y,z,d,a", `"by":"device"`), leaf("3-x,c,a", deletedMember)}, "5-z"},
		{"cluster's branch", nil, [2]string{leaf("3-e,c,a", `"by":"device"`), leaf("3-x,d,a", deletedMember)}, "3-e"},
		{"cluster's branch beside an open conflict", nil, [2]string{leaf("3-e,c,a", `"by":"device"`), leaf("2-z,a", `"by":"other"`)}, "3-e"},
	} {
		for first := range 2 {
			t.Run(fmt.Sprint(test.name, " ", first), func(t *testing.T) {
				s := newTreeServer(t)
				for _, doc := range append([]string{leaf("2-c,a", `"by":"cluster"`)}, test.earlier...) {
					s.push("db", doc)
				}
				since := s.replicate("0")
				s.push("db", test.batch[first], test.batch[1-first])
				s.replicate(since)
				for _, db := range []string{"db", "copy"} {
					s.expect("GET /"+db+"/a", `200 {"_id":"a","_rev":"`+test.want+`","by":"device"}`)
				}
			})
		}
	}
}

func TestDeletingTheLosingBranchKeepsTheDocument(t *testing.T) {
	s := newTreeServer(t)
	for _, doc := range []string{
		leaf("2-c,a", `"by":"cluster"`), leaf("2-z,a", `"by":"one"`), leaf("3-d,c,a", `"by":"two"`),
		leaf("3-x,z,a", `"_deleted":true`), leaf("4-x,d,c,a", `"_deleted":true`),
	} {
		s.push("db", doc)
		if got := fetch[struct{ By string }](s, "GET /db/a"); got.By != "cluster" {
			t.Errorf("after %s the document is by %s", doc, got.By)
		}
	}
}

func TestOpenRevisions(t *testing.T) {
	s := newTreeServer(t)
	s.push("db", leaf("2-c,a", `"n":1`))
	s.push("db", leaf("3-x,c,a", `"_deleted":true`), leaf("2-d,a", `"n":2`))
	const current, closed = `{"_id":"a","_rev":"2-d","n":2}`, `{"_id":"a","_rev":"3-x","_deleted":true}`
	for query, want := range map[string]string{
		`a?open_revs=all`:                             `200 [{"ok":` + current + `},{"ok":` + closed + `}]`,
		`a?open_revs=["2-d","1-a"]`:                   `200 [{"ok":` + current + `},{"missing":"1-a"}]`,
		`a?open_revs=["2-c","3-x","9-q"]&latest=true`: `200 [{"ok":` + closed + `},{"missing":"9-q"}]`,
		`a?open_revs=["2-d"]&revs=true`:               `200 [{"ok":{"_id":"a","_rev":"2-d","_revisions":{"start":2,"ids":["d","a"]},"n":2}}]`,
		`a?open_revs=[]`:                              `200 []`,
		`a?open_revs=x`:                               `400`,
		`a?open_revs=["x"]`:                           `400`,
		`a?rev=3-x`:                                   `200 ` + closed,
		`none?open_revs=all`:                          `404`,
		`none?open_revs=["1-a"]`:                      `200 [{"missing":"1-a"}]`,
		`_changes?style=all_docs`:                     "200 {\"results\":[\n" + `{"seq":"3-a","id":"a","changes":[{"rev":"2-d"},{"rev":"3-x"}]}`,
	} {
		s.expect("GET /db/"+query, want)
	}
	s.expect(`POST /db/_revs_diff {"a":["2-c","3-x","2-d"]}`, "200 {}")

	response := s.do(`GET /db/a?open_revs=["2-d","1-a"]`, "Accept", "multipart/mixed, application/json")
	kind, parameters, err := mime.ParseMediaType(response.Header().Get("Content-Type"))
	if err != nil || kind != "multipart/mixed" {
		t.Fatal(kind, err)
	}
	parts := multipart.NewReader(response.Body, parameters["boundary"])
	for _, want := range []string{"application/json " + current, `application/json; error="true" {"missing":"1-a"}`} {
		part, err := parts.NextPart()
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(part)
		if got := part.Header.Get("Content-Type") + " " + string(bytes.TrimSpace(body)); got != want {
			t.Errorf("got part %s, want %s", got, want)
		}
	}
	if _, err := parts.NextPart(); err != io.EOF {
		t.Errorf("after the last part: %v", err)
	}
}

func compress(text string) string {
	var out strings.Builder
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func TestRequestsAsCouchDBDocumentsThem(t *testing.T) {
	s := newTreeServer(t)
	s.push("db", leaf("1-a", `"n":1`))
	packed := compress(`{"n":1}`)
	for _, test := range [][]string{
		{"PUT /db/b " + packed, "201", "Content-Encoding", "gzip"},
		{"POST /db/_bulk_docs " + compress(`{"docs":[{"_id":"c"}]}`), `201 [{"ok":true`, "Content-Encoding", "GZIP"},
		{"PUT /db/x " + packed[:len(packed)-2], "400", "Content-Encoding", "gzip"},
		{"PUT /db/x {}", "400", "Content-Encoding", "gzip"},
		{"PUT /db/x " + strings.Repeat(compress(strings.Repeat(" ", 1<<20)), 17), "413", "Content-Encoding", "gzip"},
		{"PUT /db/x {}", `415 {"error":"bad_content_type"`, "Content-Encoding", "br"},
		{`PUT /db/x {"_x":1}`, `400 {"error":"doc_validation","reason":"Bad special document member: _x"}`},
		{`PUT /db/_local/x {"_ID":"y"}`, `400 {"error":"doc_validation"`},
		{`POST /db/_bulk_docs {"docs":[{"_id":"x","_x":1}]}`, `201 [{"id":"x","error":"doc_validation"`},
		{`PUT /db/d {"_conflicts":[],"_revs_info":[],"nested":{"_x":1}}`, "201"},
		{"POST /db/_bulk_docs {}", "400 {\"error\":\"bad_request\",\"reason\":\"POST body must include `docs` parameter.\"}"},
		{`POST /db/_bulk_docs {"docs":{}}`, "400"},
		{`POST /db/_bulk_docs {"docs":[]}`, "201 []"},
		{"POST /db/_bulk_get {}", "400"},
		{"GET /db/a", "304", "If-None-Match", `"1-a"`},
		{"HEAD /db/a", "304", "If-None-Match", `"1-x", W/"1-a"`},
		{"GET /db/a", "304", "If-None-Match", "*"},
		{"GET /db/a", "200", "If-None-Match", `"1-x"`},
		{"GET /db/x", "404", "If-None-Match", "*"},
		{`POST /db/_all_docs {"limit":-1}`, "400"},
	} {
		s.expect(test[0], test[1], test[2:]...)
	}
	for path, want := range map[string]string{"/": "GET,HEAD", "/db/a": "DELETE,GET,HEAD,PUT", "/db/_bulk_docs": "POST"} {
		if response := s.do("PATCH " + path); response.Code != http.StatusMethodNotAllowed || response.Header().Get("Allow") != want {
			t.Errorf("%s: %d, Allow %q, want %q", path, response.Code, response.Header().Get("Allow"), want)
		}
	}
	for request, want := range map[string]string{
		` {"limit":2}`:                                            "0 [a b]",
		`?limit=1 {"limit":2,"skip":"1"}`:                         "1 [b]",
		` {"start_key":"b","skip":1}`:                             "2 [c d]",
		` {"startkey":"bb","endkey":"d"}`:                         "2 [c d]",
		` {"key":"c"}`:                                            "2 [c]",
		` {"skip":9}`:                                             "4 []",
		` {"startkey":"c","descending":true}`:                     "1 [c b a]",
		` {"endkey":"b","descending":true,"inclusive_end":false}`: "0 [d c]",
		` {"keys":["a","x","c"],"descending":true,"limit":2}`:     "0 [c x]",
	} {
		if page := fetch[allDocsPage](s, "POST /db/_all_docs"+request); fmt.Sprint(page.Offset, page.ids()) != want {
			t.Errorf("%s: offset %d, rows %v, want %s", request, page.Offset, page.ids(), want)
		}
	}
}

func TestUnsupportedEndpointSaysSo(t *testing.T) {
	s := newTreeServer(t)
	const badRequest, notFound = `400 {"error":"bad_request","reason":"`, `404 {"error":"not_found","reason":"`
	for request, want := range map[string]string{
		"POST /_session {}":                 badRequest + "The endpoint _session is not supported.",
		"GET /_all_dbs":                     badRequest + "The endpoint _all_dbs is not supported.",
		"GET /_node/_local/_config":         badRequest + "The endpoint _node is not supported.",
		"POST /db/_find {}":                 badRequest + "The endpoint _find is not supported.",
		"GET /db/_index":                    badRequest + "The endpoint _index is not supported.",
		"DELETE /db/_index/ddoc/json/name":  badRequest + "The endpoint _index is not supported.",
		"PUT /db/_security {}":              badRequest + "The endpoint _security is not supported.",
		"POST /db/_all_docs/queries {}":     notFound + "The endpoint _all_docs/queries is not supported.",
		"GET /db/_design/app":               notFound + "Design documents and views are not supported.",
		"GET /db/_design/app/_view/by-name": notFound + "Design documents and views are not supported.",
		"PUT /db/a/photo.jpg x":             notFound + "Attachments are not supported.",
		"GET /db/_local/a/b":                notFound + "No such resource.",
		"PUT /_mine":                        badRequest + "Name: ",
		"PUT /db/_mine {}":                  badRequest + "Only reserved document ids",
		"PUT /db/_local/_find {}":           "201",
	} {
		s.expect(request, want)
	}
}
