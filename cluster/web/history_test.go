package web_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// TestPastReadsEqualTheResponsesOfTheirTime records each read route after every write.
func TestPastReadsEqualTheResponsesOfTheirTime(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler, random := web.Handler(node, web.Config{Authorize: policy.Everyone}), rand.New(rand.NewPCG(1, 2))
		requests := []string{
			"GET /v1/state/?%s", "GET /v1/state/users?children=true&%s", "GET /v1/state/users/anna/age?%s", "GET /v1/state/list/1?%s",
			"GET /v1/children?path=users&depth=2&%s", "GET /v1/children?path=list.0&%s", "GET /v1/search?path=users&text=1&%s",
			`POST /v1/query?%s {"path":"users","query":{"_":{"age":1},"order":"age"}}`, `POST /v1/query?%s {"path":"boss","query":{"age":1}}`,
			`POST /v1/query?%s {"path":"users","query":{"#":{"list":{"_":"$count"}}}}`,
		}
		respond := func(request string) string {
			response := exchange{request: request}.perform(t, handler)
			return fmt.Sprint(response.StatusCode, response.Header["Etag"], readAll(t, response.Body))
		}
		want := map[string]string{}
		for i := range 40 {
			user := tree.Path{"users", []string{"anna", "bert", "carl"}[random.IntN(3)]}
			apply(t, node, []cluster.Op{
				cluster.Set(user.Child("age"), i), cluster.Delete(user), cluster.Put(tree.Path{"boss"}, tree.LinkValue(user)), cluster.Append(tree.Path{"list"}, i),
			}[random.IntN(4)])
			for _, request := range requests {
				want[fmt.Sprintf(request, fmt.Sprint("rev=", node.Status().Revision))] = respond(fmt.Sprintf(request, ""))
			}
		}
		apply(t, node, cluster.Delete(tree.Path{"users"}))
		for request, then := range want {
			if got := respond(request); got != then || strings.HasPrefix(got, "400") {
				t.Errorf("%s\n got %s\nwant %s", request, got, then)
			}
		}
	})
}

func TestPastReadsHaveNoTTL(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		exchange{request: "PUT /v1/state/users/anna/age?ttl=1h 42", status: 200, want: `{"revision":4}`}.check(t, handler)
		for _, target := range []string{"/v1/state/users/anna/age?", "/v1/children?depth=3&", "/v1/children?path=users.anna.age&", "/v1/search?text=age&"} {
			for parameter, want := range map[string]bool{"revision=3": true, "rev=3": false, "rev=4": false} {
				body := readAll(t, exchange{request: "GET " + target + parameter}.perform(t, handler).Body)
				if strings.Contains(body, `"ttl"`) != want || !strings.Contains(body, `"value"`) {
					t.Errorf("%s%s: %s", target, parameter, body)
				}
			}
		}
	})
}

// withoutStamps removes the times, authors and sizes from the responses of a handler.
func withoutStamps(handler http.Handler) http.Handler {
	fields := regexp.MustCompile(`,"(time|author|item_bytes|max_change_bytes)":[^,}]+`)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, r)
		maps.Copy(w.Header(), response.Header())
		w.Header().Del("Content-Length")
		w.WriteHeader(response.Code)
		w.Write(fields.ReplaceAll(response.Body.Bytes(), nil))
	})
}

func TestHistoryOfARestoredClusterBeginsWithTheRestore(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, edit := c.Node("a"), tree.New().Edit()
		if err := edit.Set(tree.Path{"a"}, tree.IntValue(1)); err != nil {
			t.Fatal(err)
		}
		edit.Commit()
		first, err := node.Restore(t.Context(), cluster.Backup{Tree: edit.Tree()}, nil)
		if err != nil {
			t.Fatal(err)
		}
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, request := range []string{"GET /v1/history?path=a", "GET /v1/state/a?rev=0"} {
			if body := readAll(t, exchange{request: request}.perform(t, handler).Body); !strings.Contains(body, fmt.Sprintf(`"oldest":%d`, first)) {
				t.Errorf("%s after a restore at revision %d: %s", request, first, body)
			}
		}
	})
}

func TestHistoryRequests(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(age, nil))
		apply(t, node, cluster.Delete(tree.Path{"users", "anna"}))
		const (
			created = `{"revision":1,"reasons":["write"],"new":{"age":41},"changes":[{"path":"users.anna","new":{"age":41}}]}`
			changed = `{"revision":4,"reasons":["write"],"old":{"age":41},"new":{"age":null},"changes":[{"path":"users.anna.age","old":41,"new":null}]}`
			deleted = `{"revision":5,"reasons":["write"],"old":{"age":null},"changes":[{"path":"users.anna","old":{"age":null}}]}`
			list    = "GET /v1/history?path=users.anna"
			compact = "POST /v1/history/compact "
		)
		handler := withoutStamps(web.Handler(node, web.Config{Authorize: policy.Everyone}))
		for _, e := range []exchange{
			{request: list, status: 200, want: `{"changes":[` + deleted + "," + changed + "," + created + `],"oldest":0}`},
			{request: list + "&limit=2", status: 200, want: `{"changes":[` + deleted + "," + changed + `],"next":4,"oldest":0}`},
			{request: list + "&before=4", status: 200, want: `{"changes":[` + created + `],"oldest":0}`},
			{request: list + "&before=1", status: 200, want: `{"changes":[],"oldest":0}`},
			{request: list + "&before=7", status: 504, code: "timeout"},
			{request: list + "&before=x", status: 400, code: "invalid", says: "parameter before"},
			{request: list + "&limit=0", status: 400, code: "invalid", says: "limit"},
			{request: "GET /v1/history?path=never", status: 200, want: `{"changes":[],"oldest":0}`},
			{request: "GET /v1/state/users?rev=0", status: 404, code: "not_found", path: "users"},
			{request: "GET /v1/state/users?rev=6", status: 504, code: "timeout"},
			{request: "GET /v1/state/users?rev=-1", status: 400, code: "invalid", says: "parameter rev "},
			{request: "GET /v1/state/users?rev=1&revision=1", status: 400, code: "invalid", says: "conflicts with revision"},
			{request: "GET /v1/backup?rev=1", status: 400, code: "invalid", says: "unknown parameter"},
			{request: compact + `{}`, status: 400, code: "invalid", says: "missing"},
			{request: compact + `{"revision":-1}`, status: 400, code: "invalid", says: "not a revision"},
			{request: compact + `{"revision":6}`, status: 400, code: "invalid"},
			{request: compact + `{"revision":4}`, status: 200, want: `{"oldest":4}`},
			{request: compact + `{"revision":2}`, status: 200, want: `{"oldest":4}`},
			{request: list, status: 200, want: `{"changes":[` + deleted + `],"oldest":4}`},
			{request: "GET /v1/state/users/anna?rev=4", status: 200, want: `{"revision":4,"value":{"age":null},"modified":4,"version":1}`},
		} {
			e.name = e.request
			e.check(t, handler)
		}
		for _, request := range []string{"GET /v1/state/users?rev=3", "GET /v1/children?rev=3", "GET /v1/search?text=a&rev=3", `POST /v1/query?rev=3 {"path":"users"}`} {
			got := decode[problem](t, readAll(t, exchange{request: request}.perform(t, handler).Body))
			if got.Status != http.StatusGone || got.Code != "compacted" || got.Oldest != 4 {
				t.Errorf("%s: %+v", request, got)
			}
		}
	})
}

func TestHistoryOfALargeItemHasBoundedPagesOfDifferences(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		const last = 30
		apply(t, node, cluster.Set(tree.Path{"big", "blob"}, strings.Repeat("x", 70<<10)))
		for i := 5; i <= last; i++ {
			apply(t, node, cluster.Set(tree.Path{"big", "text"}, strings.Repeat(fmt.Sprintf("%02d", i), 15<<10)))
		}
		handler, revision, pages := web.Handler(node, web.Config{Authorize: policy.Everyone}), uint64(last), 0
		for before := uint64(0); pages == 0 || before > 0; pages++ {
			body := readAll(t, exchange{request: fmt.Sprint("GET /v1/history?path=big&before=", before)}.perform(t, handler).Body)
			page := decode[api.History](t, body)
			for _, change := range page.Changes {
				wantOmitted := map[uint64]int{4: 1}[revision]
				if change.Revision != revision || !change.Large || change.Old != nil || change.New != nil || change.Omitted != wantOmitted || len(change.Changes) != 1-wantOmitted {
					t.Errorf("revision %d: %.200v", revision, fmt.Sprint(change))
				}
				revision--
			}
			before = page.Next
			if len(body) > 1<<20+100<<10 {
				t.Errorf("a page has %d bytes", len(body))
			}
		}
		if revision != 3 || pages != 2 {
			t.Errorf("%d pages ended above revision %d", pages, revision)
		}
	})
}

// stalledHistory is a node whose reads of the past block until their context ends. History first
// yields the changes that exist.
type stalledHistory struct{ *cluster.Node }

func (stalledHistory) TreeAt(ctx context.Context, _ uint64, _ ...tree.Query) (*tree.Tree, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

func (s stalledHistory) History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error] {
	return func(yield func(cluster.ItemChange, error) bool) {
		for change, err := range s.Node.History(ctx, path, before) {
			if !yield(change, err) {
				return
			}
		}
		<-ctx.Done()
		yield(cluster.ItemChange{}, context.Cause(ctx))
	}
}

func TestStalledPastReadsTimeOutAndDelayNoOthers(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(stalledHistory{node.(*cluster.Node)}, web.Config{Authorize: policy.Everyone})
		var running sync.WaitGroup
		for _, request := range slices.Repeat([]string{"GET /v1/state/?rev=99", "GET /v1/state/?rev=1"}, 8) {
			running.Go(func() { exchange{name: request, request: request, status: 504, code: "timeout"}.check(t, handler) })
		}
		synctest.Wait()
		// A page that times out still has the changes that were found.
		exchange{
			request: "GET /v1/history?path=none&timeout=1s", status: 200,
			want: `{"changes":[{"revision":3,"reasons":["write"],"new":null,"changes":[{"path":"none","new":null}]}],"next":3,"oldest":0}`,
		}.check(t, withoutStamps(handler))
		running.Wait()
	})
}

func TestPolicyAppliesToThePast(t *testing.T) {
	var entries []string
	for name, grant := range map[string]string{"guest": `"mine":["read","history"]`, "writer": `"":"write"`, "admin": `"":"admin"`} {
		entries = append(entries, fmt.Sprintf(`%q:{"token":%q,"may":{%s}}`, name, policy.SumOf(name), grant))
	}
	rules, err := policy.Parse([]byte("{" + strings.Join(entries, ",") + "}"))
	if err != nil {
		t.Fatal(err)
	}
	withSecret(t, func(t *testing.T, node web.Backend) {
		// Revision 6 swaps the targets of the readable link and the forbidden link.
		apply(t, node, cluster.Set(tree.Path{"mine"}, map[string]any{"own": tree.LinkValue(tree.Path{"secret"}), "link": tree.LinkValue(tree.Path{"mine", "box"})}))
		apply(t, node, cluster.Set(tree.Path{"secret", "code"}, 8))
		handler := web.Handler(node, web.Config{Authorize: rules.Authorize})
		const compact = `POST /v1/history/compact {"revision":1}`
		for _, test := range []struct {
			caller, request string
			status          int
		}{
			{"guest", "GET /v1/state/mine?rev=5", 200},
			{"guest", "GET /v1/state/secret?rev=5", 403},
			{"guest", "GET /v1/state/mine/link/code?rev=5", 404},
			{"guest", "GET /v1/children?path=secret&rev=5", 403},
			{"guest", "GET /v1/search?text=7&rev=5", 403},
			{"guest", `POST /v1/query?rev=5 {"path":"mine","query":{"link":{"code":1}}}`, 403},
			{"guest", `POST /v1/query?rev=6 {"path":"mine","query":{"link":{"x":1}}}`, 200},
			{"guest", `POST /v1/query?rev=5 {"path":"mine","query":{"own":{"x":1}}}`, 200},
			{"guest", `POST /v1/query?rev=6 {"path":"mine","query":{"own":{"code":1}}}`, 403},
			{"guest", `POST /v1/query?rev=5 {"path":"mine","query":{"#":{"secret":1}}}`, 403},
			{"guest", "GET /v1/history?path=mine", 200},
			{"guest", "GET /v1/history?path=mine.own", 200},
			{"guest", "GET /v1/history?path=mine.own.code", 200},
			{"guest", "GET /v1/history?path=secret", 403},
			{"guest", "GET /v1/history", 403},
			{"unknown", "GET /v1/history?path=mine", 401},
			{"guest", compact, 403},
			{"writer", compact, 403},
			{"admin", compact, 200},
		} {
			response := exchange{request: test.request, header: http.Header{"Authorization": {"Bearer " + test.caller}}}.perform(t, handler)
			body := readAll(t, response.Body)
			leaks := slices.ContainsFunc([]string{`"code":7`, `"code":8`, `"old":7`, `"new":8`}, func(secret string) bool { return strings.Contains(body, secret) })
			if response.StatusCode != test.status || leaks {
				t.Errorf("%s, %s: status %d, want %d: %s", test.caller, test.request, response.StatusCode, test.status, body)
			}
		}
	})
}

func TestWatchResumesFromBeyondTheChangesInMemory(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(age, 42))
		const writers, each = 250, 36 // more than the 8,192 changes that a node keeps in memory
		var writing sync.WaitGroup
		for range writers {
			writing.Go(func() {
				for range each {
					apply(t, node, cluster.Add(tree.Path{"beside"}, 1))
				}
			})
		}
		writing.Wait()
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})})
		watch(t, client, "/v1/watch?path=users.anna.age&every=true", from(3)).
			expect(sent(4, `"result":42,"exists":true,"reasons":["write"]`), marked("synced", 4+writers*each))
	})
}
