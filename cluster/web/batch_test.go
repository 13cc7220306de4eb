package web_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// batchCall parses "METHOD URL BODY".
func batchCall(text string) api.BatchCall {
	method, rest, _ := strings.Cut(text, " ")
	url, body, _ := strings.Cut(rest, " ")
	return api.BatchCall{Method: method, URL: url, Body: body}
}

func batchRequest(calls ...api.BatchCall) *http.Request {
	body, _ := json.Marshal(api.Batch{Calls: calls})
	return httptest.NewRequest("POST", api.BatchRoute, strings.NewReader(string(body)))
}

func recordResponse(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// batchResults returns the results of a batch in the order of its calls.
func batchResults(t *testing.T, h http.Handler, r *http.Request) []api.BatchResult {
	t.Helper()
	w := recordResponse(h, r)
	var response api.BatchResults
	err := json.Unmarshal(w.Body.Bytes(), &response)
	if err != nil || w.Code != http.StatusOK {
		t.Fatalf("status %d, body %s, error %v", w.Code, w.Body, err)
	}
	slices.SortFunc(response.Results, func(a, b api.BatchResult) int { return a.Call - b.Call })
	return response.Results
}

func expectBatchStatuses(t *testing.T, h http.Handler, r *http.Request, want ...int) {
	t.Helper()
	results := batchResults(t, h, r)
	if !slices.EqualFunc(results, want, func(r api.BatchResult, status int) bool { return r.Status == status }) {
		text, _ := json.Marshal(results)
		t.Errorf("results %s, want the statuses %v", text, want)
	}
}

// The repetition of a write returns its stored result, so a request of its own is an oracle for each call.
func TestCallInABatchGetsTheResponseOfASingleRequest(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone, Batches: true})
		for i, test := range []struct {
			text, ifMatch, ifNoneMatch string
			status                     int
		}{
			{text: `POST /v1/state/a {"n": 1}`, status: 201},
			{text: `POST /v1/state/a 1`, status: 409},
			{text: "PUT /v1/state/a%2Fb?merge=false&ttl=1h \n\"<é>\"\n", status: 200},
			{text: `PATCH /v1/item?path=a {"m":2}`, ifMatch: `"1"`, status: 200},
			{text: `PATCH /v1/state/a {"m":3}`, ifMatch: "1", status: 412},
			{text: `PUT /v1/state/a 1`, ifNoneMatch: "*", status: 409},
			{text: `PUT /v1/state/a {`, status: 400},
			{text: `PUT /v1/state/a?merg=true 1`, status: 400},
			{text: `POST /v1/transaction {"if":[{"exists":"a"}],"then":[{"add":"a.n","value":1}]}`, status: 200},
			{text: `GET /v1/state/a?read=linearizable&children=true`, status: 200},
			{text: `GET /v1/state/a`, ifNoneMatch: "*", status: 304},
			{text: `DELETE /v1/state/a`, status: 200},
			{text: `GET /v1/state/a`, status: 404},
			{text: `GET /v1/nothing`, status: 404},
		} {
			call := batchCall(test.text)
			call.IdempotencyKey, call.IfMatch, call.IfNoneMatch = fmt.Sprint("key", i), test.ifMatch, test.ifNoneMatch
			got := batchResults(t, h, batchRequest(call))[0]
			single := httptest.NewRequest(call.Method, call.URL, strings.NewReader(call.Body))
			for name, value := range map[string]string{api.KeyHeader: call.IdempotencyKey, "If-Match": call.IfMatch, "If-None-Match": call.IfNoneMatch} {
				if value != "" {
					single.Header.Set(name, value)
				}
			}
			want := recordResponse(h, single)
			if want.Body.Len() == 0 {
				want.Body.WriteString("null\n")
			}
			if got.Status != test.status || got.Status != want.Code || string(got.Body)+"\n" != want.Body.String() {
				t.Errorf("%s: %d %s in a batch, %d %s alone, want %d", test.text, got.Status, got.Body, want.Code, want.Body, test.status)
			}
		}
	})
}

func TestKeyOfABatchCoversEachWrite(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		h := web.Handler(node, web.Config{Batches: true, Authorize: func(r *http.Request) (web.Rights, error) {
			web.SetAuthor(r, r.Header.Get("User"))
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		add, large := batchCall(`POST /v1/transaction {"then":[{"add":"n","value":1}]}`), batchCall(`PUT /v1/state/large ["`+strings.Repeat("x", 20<<10)+`"]`)
		small, other := batchCall("PUT /v1/state/small \uFEFF[1]"), batchCall("PUT /v1/state/small [2]")
		for _, step := range []struct {
			name, user string
			batch      api.Batch
			statuses   []int
			// sum is the value of n afterwards.
			sum int64
		}{
			{"a skipped write", "anna", api.Batch{Calls: []api.BatchCall{add, add, small, large}, Skip: []int{1}}, []int{200, 200, 200}, 1},
			{"the whole batch", "anna", api.Batch{Calls: []api.BatchCall{add, add, small, large}}, []int{200, 200, 200, 200}, 2},
			{"a repetition", "anna", api.Batch{Calls: []api.BatchCall{add, add, small, large}, RetrySince: new(uint64)}, []int{200, 200, 200, 200}, 2},
			{"another write", "anna", api.Batch{Calls: []api.BatchCall{add, add, other}, RetrySince: new(uint64)}, []int{200, 200, 422}, 2},
			{"all are skipped", "bert", api.Batch{Calls: []api.BatchCall{add}, Skip: []int{0}}, nil, 2},
			{"another caller", "bert", api.Batch{Calls: []api.BatchCall{add}}, []int{200}, 3},
			{"a revision of another cluster", "carl", api.Batch{Calls: []api.BatchCall{add, batchCall("PUT /v1/state/a {")}, RetrySince: new(uint64(99))}, []int{504, 400}, 3},
		} {
			step.batch.IdempotencyKey = "key"
			body, _ := json.Marshal(step.batch)
			r := httptest.NewRequest("POST", api.BatchRoute, strings.NewReader(string(body)))
			r.Header.Set("User", step.user)
			results := batchResults(t, h, r)
			n, _ := node.Tree().Get(tree.Path{"n"})
			if !slices.EqualFunc(results, step.statuses, func(r api.BatchResult, status int) bool { return r.Status == status && !r.Final }) || n.Value().Int() != step.sum {
				text, _ := json.Marshal(results)
				t.Errorf("%s: the sum is %v after %s; want %d, the statuses %v and no final result", step.name, n.Value(), text, step.sum, step.statuses)
			}
		}
	})
}

func TestWritesOfABatchReachTheLeaderTogether(t *testing.T) {
	sent := make(chan time.Time, 3)
	type batchKey struct{}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		h := web.Handler(c.Node(c.Followers()[0]), web.Config{Batches: true, Authorize: func(r *http.Request) (web.Rights, error) {
			return func(_ web.Right, path tree.Path) bool {
				time.Sleep(time.Duration(len(r.URL.Path)) * 10 * time.Microsecond)
				return !slices.Equal(path, tree.Path{"forbidden"})
			}, nil
		}})
		calls := []api.BatchCall{batchCall("PUT /v1/state/a 1"), batchCall("PUT /v1/state/forbidden 1"), batchCall("DELETE /v1/state/missing"), batchCall("PUT /v1/state/abc 1")}
		body, _ := json.Marshal(api.Batch{Calls: calls, IdempotencyKey: "key"})
		ctx := context.WithValue(t.Context(), batchKey{}, true)
		expectBatchStatuses(t, h, httptest.NewRequestWithContext(ctx, "POST", api.BatchRoute, strings.NewReader(string(body))), 200, 403, 404, 200)
		if len(sent) != cap(sent) {
			t.Fatalf("%d writes were submitted", len(sent))
		}
		times := []time.Time{<-sent, <-sent, <-sent}
		if len(slices.CompactFunc(slices.Clone(times), time.Time.Equal)) > 1 {
			t.Errorf("the writes were sent at %v", times)
		}
	}, func(cfg *cluster.Config) {
		cfg.Trace = func(ctx context.Context, write cluster.WriteTrace) {
			if ctx.Value(batchKey{}) != nil {
				sent <- write.Sent
			}
		}
	})
}

func TestRefusedRepetitionTakesAKeyOnlyIfItsCallerMayTransact(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for user, mayTransact := range map[string]bool{"anna": true, "reader": false} {
			var promoted atomic.Bool
			h := web.Handler(c.Node("a"), web.Config{Batches: true, Authorize: func(r *http.Request) (web.Rights, error) {
				web.SetAuthor(r, user)
				if r.URL.Path == api.BatchRoute || r.URL.Path == "/v1/transaction" && mayTransact || promoted.Load() {
					return func(web.Right, tree.Path) bool { return true }, nil
				}
				return nil, web.ErrForbidden
			}})
			repeat := func() api.BatchResult {
				body, _ := json.Marshal(api.Batch{Calls: []api.BatchCall{batchCall("PUT /v1/state/a 1")}, IdempotencyKey: "key", RetrySince: new(uint64)})
				return batchResults(t, h, httptest.NewRequest("POST", api.BatchRoute, strings.NewReader(string(body))))[0]
			}
			refused := repeat()
			promoted.Store(true)
			taken := repeat().Status == http.StatusUnprocessableEntity
			if refused.Status != http.StatusForbidden || refused.Final != mayTransact || taken != mayTransact {
				t.Errorf("%s: status %d, final %t, key taken %t; want 403 and %t for both", user, refused.Status, refused.Final, taken, mayTransact)
			}
		}
	})
}

func TestInvalidBatchMakesNoCall(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone, Batches: true})
		const valid = `{"method":"PUT","url":"/v1/state/a","body":"1"}`
		with := func(call string) string { return `{"calls":[` + valid + "," + call + "]}" }
		for _, test := range []struct {
			body, header string
			status       int
			detail       string
		}{
			{body: `{"calls":[]}`, status: 400, detail: "at least one call"},
			{body: "[" + valid + "]", status: 400, detail: "expected an object"},
			{body: `{"calls":[` + valid + `],"atomic":true}`, status: 400, detail: "atomic"},
			{body: `{"calls":[` + valid + `],"retry_since":1}`, status: 400, detail: "needs the field"},
			{body: `{"calls":[` + valid + `],"idempotency_key":""}`, status: 400, detail: "1 to 255 bytes"},
			{body: `{"calls":[` + valid + `],"idempotency_key":"k","first_since":-1}`, status: 400, detail: "not a revision"},
			{body: `{"calls":[` + valid + `],"skip":[1]}`, status: 400, detail: "not the index"},
			{body: `{"calls":[` + valid + `,{"method":"GET","url":"/v1/state/a"}],"idempotency_key":"k"}`, status: 400, detail: "only writes"},
			{body: `{"calls":[` + valid + `,{"method":"DELETE","url":"/v1/state/a","idempotency_key":"l"}],"idempotency_key":"k"}`, status: 400, detail: "only writes"},
			{body: with(valid) + "x", status: 400, detail: "line 1"},
			{body: with(`1`), status: 400, detail: "call 1"},
			{body: with(`{"url":"/v1/state/a"}`), status: 400, detail: "method"},
			{body: with(`{"method":"GET"}`), status: 400, detail: "url"},
			{body: with(`{"method":"GET","url":""}`), status: 400, detail: "url"},
			{body: with(`{"method":"GET","url":"http://example.com/v1/state/a"}`), status: 400, detail: "url"},
			{body: with(`{"method":"PUT","url":"/v1/state/a","body":{}}`), status: 400, detail: "body: expected a string"},
			{body: with(`{"method":"DELETE","url":"/v1/state/a","if_match":1}`), status: 400, detail: "if_match: expected a string"},
			{body: with(`{"method":"DELETE","url":"/v1/state/a","ifMatch":"1"}`), status: 400, detail: "ifMatch"},
			{body: with(`{"method":"DELETE","url":"/v1/state/a","url":"/v1/state/b"}`), status: 400, detail: "url"},
			{body: with(valid), header: "If-Match", status: 400, detail: "if_match"},
			{body: with(valid), header: api.KeyHeader, status: 400, detail: "idempotency_key"},
			{body: with(strings.Repeat(valid+",", api.MaxBatchCalls-1) + valid), status: 413, detail: "the limit is 128"},
			{body: with(valid + strings.Repeat(" ", api.MaxBatchBytes)), status: 413, detail: "65536"},
		} {
			for _, length := range []int64{int64(len(test.body)), -1} {
				r := httptest.NewRequest("POST", api.BatchRoute, strings.NewReader(test.body))
				r.ContentLength = length
				if test.header != "" {
					r.Header.Set(test.header, "1")
				}
				w := recordResponse(h, r)
				if w.Code != test.status || !strings.Contains(w.Body.String(), test.detail) {
					t.Errorf("%.150s: %d %s, want %d with %q", test.body, w.Code, w.Body, test.status, test.detail)
				}
			}
		}
		if c.Node("a").Tree().Revision() != 0 {
			t.Error("a refused batch has written")
		}
	})
}

func TestBatchRefusesCallsThatWaitOrAreLarge(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone, Batches: true})
		recordResponse(h, httptest.NewRequest("PUT", "/v1/state/large", strings.NewReader(`"`+strings.Repeat("x", api.MaxBatchedReadBytes)+`"`)))
		var calls []api.BatchCall
		for _, text := range []string{
			"GET /v1/state/large", "PUT /v1/state/small 1", "GET /v1/state/large?revision=9", "GET /v1/state/large?rev=0", "HEAD /v1/state/large",
			"GET /v1/watch", "GET /v1/backup", "GET /healthz", `POST /v1/batch {"calls":[{"method":"GET","url":"/v1/state/"}]}`,
		} {
			calls = append(calls, batchCall(text))
		}
		expectBatchStatuses(t, h, batchRequest(calls...), 413, 200, 400, 400, 400, 400, 400, 400, 400)
	})
}

func TestEachCallOfABatchIsAuthorizedByItself(t *testing.T) {
	onlyOwn := func(_ web.Right, path tree.Path) bool { return path.HasPrefix(tree.Path{"own"}) }
	for name, test := range map[string]struct {
		authorize func(*http.Request) (web.Rights, error)
		want      []int
	}{
		"paths":     {func(*http.Request) (web.Rights, error) { return onlyOwn, nil }, []int{200, 403, 404, 403, 403}},
		"read-only": {page.ReadOnly(policy.Everyone), []int{403, 403, 404, 404, 403}},
		"method and URL": {func(r *http.Request) (web.Rights, error) {
			if r.Method == "PUT" && r.URL.Path == "/v1/state/own/a" || r.RequestURI == "/admin/v1/state/other/b" {
				return nil, web.ErrForbidden
			}
			return policy.Everyone(r)
		}, []int{403, 200, 404, 403, 200}},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				h := http.StripPrefix("/admin", web.Handler(c.Node("a"), web.Config{Authorize: test.authorize, Batches: true}))
				r := batchRequest(batchCall("PUT /v1/state/own/a 1"), batchCall("PUT /v1/state/other/a 1"), batchCall("GET /v1/state/own/b"),
					batchCall("GET /v1/state/other/b"), batchCall(`POST /v1/transaction {"then":[{"put":"other.c","value":1}]}`))
				r.URL.Path, r.RequestURI = "/admin"+api.BatchRoute, "/admin"+api.BatchRoute
				r.Header.Set("Sec-Fetch-Site", "same-origin")
				r.Header.Set("Sec-Fetch-Mode", "cors")
				expectBatchStatuses(t, h, r, test.want...)
			})
		})
	}
}

func TestResultOfABatchDoesNotWaitForASlowerCall(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		c.Partition(id)
		r := batchRequest(batchCall("GET /v1/state/a?read=linearizable"), batchCall("GET /v1/state/a?read=linearizable&timeout=1s"),
			batchCall("GET /v1/state/a"), batchCall("PUT /v1/state/a?timeout=4s 1"))
		r.URL.RawQuery = "timeout=3s"
		began := time.Now()
		response, err := fakehttp.Handler(web.Handler(c.Node(id), web.Config{Authorize: policy.Everyone, Batches: true}).ServeHTTP).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(response.Header.Get("Cache-Control"), "no-transform") {
			t.Error("compressing middleware may hold the results back")
		}
		var got []string
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			var result api.BatchResult
			err = json.Unmarshal([]byte(strings.TrimSuffix(lines.Text(), ",")), &result)
			if err == nil {
				got = append(got, fmt.Sprint(result.Call, " after ", time.Since(began).Round(time.Second)))
			}
		}
		want := []string{"2 after 0s", "1 after 1s", "0 after 3s", "3 after 4s"}
		if !slices.Equal(got, want) {
			t.Errorf("got the results %q, want %q", got, want)
		}
	})
}

type readCountingNode struct {
	*cluster.Node
	reads atomic.Int32
}

func (n *readCountingNode) Read(ctx context.Context) (*tree.Tree, error) {
	n.reads.Add(1)
	return n.Node.Read(ctx)
}

func TestReadsOfABatchAreLinearizableWithOneRound(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		c.Lag(id, 50*time.Millisecond)
		node := &readCountingNode{Node: c.Node(id)}
		h := web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true})
		recordResponse(web.Handler(c.Node(c.Leader()), web.Config{Authorize: policy.Everyone, Batches: true}), httptest.NewRequest("PUT", "/v1/state/a", strings.NewReader("1")))
		expectBatchStatuses(t, h, batchRequest(batchCall("GET /v1/state/a")), 404)
		// The call with the short timeout may be the first to read, and must not fail the others.
		calls := append(slices.Repeat([]api.BatchCall{batchCall("GET /v1/state/a?read=linearizable")}, 20), batchCall("GET /v1/state/a?read=linearizable&timeout=1ms"))
		expectBatchStatuses(t, h, batchRequest(calls...), append(slices.Repeat([]int{200}, 20), 504)...)
		if node.reads.Load() > 2 {
			t.Errorf("the batch has made %d linearizable reads", node.reads.Load())
		}
	})
}

func TestBatchIsChargedToTheMemoryAccountAndNeverWaitsForIt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		h := web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true})
		calls := slices.Repeat([]api.BatchCall{batchCall("PUT /v1/state/a 1")}, api.MaxBatchCalls)
		c.SlowDisk("a", 100*time.Millisecond)
		ended := make(chan int)
		go func() { ended <- recordResponse(h, batchRequest(calls...)).Code }()
		synctest.Wait()
		during := node.WorkMemory().Queries
		status := <-ended
		if status != 200 || during < api.MaxBatchCalls*account.SmallJob || node.WorkMemory().Queries != 0 {
			t.Errorf("status %d; the batch has held %d bytes, and %d remain", status, during, node.WorkMemory().Queries)
		}

		ctx, end := node.BeginRequest(t.Context())
		defer end()
		account.JobOf(ctx).Charge(account.Queries, node.WorkMemory().Limit-node.WorkMemory().Used-1<<20)
		began := time.Now()
		w := recordResponse(h, batchRequest(calls...))
		if w.Code != 429 || time.Since(began) > 0 || !strings.Contains(w.Body.String(), "requests of their own") {
			t.Errorf("on a full node, after %v: %d %s", time.Since(began), w.Code, w.Body)
		}
	})
}

func TestPanicInABatchReachesTheGoroutineOfTheRequest(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := web.Handler(c.Node("a"), web.Config{Batches: true, Authorize: func(r *http.Request) (web.Rights, error) {
			if r.Method == "DELETE" {
				panic("the service's bug")
			}
			return policy.Everyone(r)
		}})
		defer func() {
			text := fmt.Sprint(recover())
			if !strings.Contains(text, "the service's bug") || !strings.Contains(text, "batch_test.go") {
				t.Errorf("recovered %q, want the value and the stack of the panic", text)
			}
		}()
		recordResponse(h, batchRequest(batchCall("DELETE /v1/state/a"), batchCall("GET /v1/state/a")))
	})
}

// Nothing can shed a batch of writes, and without a quorum it stays until its timeout.
func TestWaitingBatchesLeaveMemoryForOtherRequests(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		node := c.Node(id)
		h := web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true})
		recordResponse(h, httptest.NewRequest("PUT", "/v1/state/large", strings.NewReader(`"`+strings.Repeat("x", 100<<10)+`"`)))
		c.Partition(id)
		var batches sync.WaitGroup
		defer batches.Wait()
		for range node.WorkMemory().Limit / account.SmallJob / 2 {
			batches.Go(func() {
				recordResponse(h, batchRequest(batchCall("PUT /v1/state/a 1"), batchCall("PUT /v1/state/b 1")))
			})
			synctest.Wait()
		}
		began, memory := time.Now(), node.WorkMemory()
		status := recordResponse(h, httptest.NewRequest("GET", "/v1/state/large", nil)).Code
		if status != 200 || time.Since(began) > 0 || memory.Used > memory.Limit*2/3 || memory.Used < memory.Limit/3 {
			t.Errorf("with %d of %d bytes in use, a local read got status %d after %v", memory.Used, memory.Limit, status, time.Since(began))
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}
