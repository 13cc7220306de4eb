package couch

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// FuzzDocument writes an arbitrary document to an empty database and reads it back.
func FuzzDocument(f *testing.F) {
	for _, seed := range []string{
		`{"_id":"items.17","v":{"text":"aa"}}`, `{"_id":"a","_rev":"3-c,b,a","_deleted":true}`, `null`, `[]`, `{"_id":5}`,
		`{"_id":"a","_rev":"2-b","_revisions":{"start":2,"ids":["b","a"]},"n":1e400}`, `{"_id":"a..b","v":{"_":"$ref","path":["x",0]}}`,
		`{"_id":"a","_revisions":{"start":1125899906842624,"ids":["b"]}}`, `{"_id":"v","v":{"v":{"_rev":"1-a"}}}`, `{"_id":"_deleted.x"}`,
	} {
		f.Add([]byte(seed))
	}
	db := database{name: "db", path: tree.Path{"db"}, reserve: func(int64) {}}
	f.Fuzz(func(t *testing.T, text []byte) {
		doc, err := db.parseDocument(text)
		if err != nil || db.checkID(doc.id) != nil {
			return
		}
		for _, change := range []func(clientDocument) update{edit, replicated} {
			write, outcomes := db.plan(tree.New(), []update{change(doc)})
			if outcomes[0].err != nil {
				continue
			}
			after, _, err := write.Try(tree.New())
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			found := db.get(after, doc.id)
			if found.history.revision() != outcomes[0].revision || !found.recorded || found.deleted() != doc.deleted {
				t.Errorf("%s was written as %+v, and is %+v", text, outcomes[0], found)
			}
			if !doc.deleted && !found.content().Equal(doc.content) {
				t.Errorf("%s became %v", text, found.content())
			}
			if body, err := found.body(db, true); err != nil || !json.Valid(body) {
				t.Errorf("%s is served as %s, %v", text, body, err)
			}
			if all := db.buildIndex(after).byChange; all.len() != 1 || all.at(0).id != doc.id {
				t.Errorf("%s is listed as %+v", text, all)
			}
		}
	})
}

// fixture is a node that always has the same tree.
type fixture struct {
	tree    *tree.Tree
	account *account.Account
}

func newFixture(t *tree.Tree) fixture { return fixture{t, account.New(256<<20, nil)} }

func (f fixture) BeginRequest(ctx context.Context) (context.Context, func()) {
	ctx, _, end := f.account.Join(ctx)
	return ctx, end
}

func (fixture) Origin(context.Context, uint64) (time.Time, string, error) {
	return time.Time{}, "", errors.ErrUnsupported
}

func (fixture) Status() cluster.Status                               { return cluster.Status{} }
func (fixture) QuotaAt(tree.Path) cluster.QuotaUse                   { return cluster.QuotaUse{} }
func (fixture) Memory() cluster.Memory                               { return cluster.Memory{Budget: 4 << 30} }
func (fixture) RecordRead(context.Context, tree.Path)                {}
func (fixture) RecordRefusal(context.Context, cluster.Refusal)       {}
func (f fixture) Tree() *tree.Tree                                   { return f.tree }
func (f fixture) Read(context.Context) (*tree.Tree, error)           { return f.tree, nil }
func (f fixture) ReadAt(context.Context, uint64) (*tree.Tree, error) { return f.tree, nil }
func (f fixture) Decide(_ context.Context, write cluster.Transaction) (cluster.Result, error) {
	_, result, err := write.Try(f.tree)
	return result, err
}
func (f fixture) Watch(context.Context, tree.Query, ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) { yield(cluster.Event{}, cluster.ErrClosed) }
}

// FuzzRequest checks that an arbitrary request gets a JSON response and never a server error.
func FuzzRequest(f *testing.F) {
	for _, seed := range []string{
		"GET /", "GET /db", "PUT /db", "PUT /db/a {\"v\":1}", "GET /db/a?rev=1-x&revs=true&open_revs=all", "DELETE /db/a?rev=1-x",
		"GET /db/_all_docs?include_docs=true&startkey=%22a%22&limit=1", "POST /db/_all_docs {\"keys\":[\"a\"]}", "GET /db/_local/x",
		"GET /db/_changes?since=0&feed=normal&filter=_doc_ids&doc_ids=[%22a%22]", "POST /db/_bulk_docs {\"docs\":[{\"_id\":\"a\"}],\"new_edits\":false}",
		"POST /db/_bulk_get {\"docs\":[{\"id\":\"a\"}]}", "POST /db/_revs_diff {\"a\":[\"1-x\"]}", "GET /db/_changes?feed=longpoll&since=now&heartbeat=1",
	} {
		method, rest, _ := strings.Cut(seed, " ")
		target, body, _ := strings.Cut(rest, " ")
		f.Add(method, target, body)
	}
	edit := tree.New().Edit()
	if err := edit.Set(tree.Path{"db", "a"}, tree.ObjectValue(map[string]tree.Value{"n": tree.IntValue(1)})); err != nil {
		f.Fatal(err)
	}
	handler := Handler(newFixture(edit.Tree()), Config{Authorize: policy.Everyone})
	f.Fuzz(func(t *testing.T, method, target, body string) {
		parsed, err := url.ParseRequestURI(target)
		if err != nil {
			return // a server would not call the handler
		}
		request := httptest.NewRequestWithContext(t.Context(), "GET", "/", strings.NewReader(body))
		request.Method, request.URL = method, parsed
		request.Header.Set("Content-Type", "application/json")
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, request)
		if answer.Code == 500 || answer.Code >= 400 && !json.Valid(answer.Body.Bytes()) {
			t.Errorf("status %d: %s", answer.Code, answer.Body)
		}
	})
}

// FuzzHistory parses arbitrary revisions and stored histories.
func FuzzHistory(f *testing.F) {
	for _, seed := range []string{"1-a", "3-c,b,a", "", "0-a", "9-", "-1-x", "99999999999999999999-a", strings.Repeat("9", 12) + "-a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := parseHistory(text)
		if err != nil {
			return
		}
		if again, err := parseHistory(parsed.String()); err != nil || again.String() != parsed.String() {
			t.Errorf("%q became %q and then %q, %v", text, parsed, again, err)
		}
		next := parsed.next(tree.Value{}, true)
		if !next.has(parsed) || parsed.has(next) || !next.beats(parsed) {
			t.Errorf("%q does not follow %q", next, parsed)
		}
	})
}

// FuzzPosition parses arbitrary sequence IDs.
func FuzzPosition(f *testing.F) {
	for _, seed := range []string{"0", "17", "17-items.5", "17-", "17-_5e1f03ab", "17-_5e1f03ab-a-b", "x", "-1", "18446744073709551616"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := parseSequence(text)
		if err != nil {
			return
		}
		if again, err := parseSequence(parsed.String()); err != nil || again != parsed {
			t.Errorf("%q became %+v and then %+v, %v", text, parsed, again, err)
		}
	})
}
