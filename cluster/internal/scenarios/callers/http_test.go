package callers

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
)

// serve passes a request of the form "METHOD URL BODY" to a handler, with ROLE replaced by the node's role.
// header holds pairs of a name and a value.
func (f *fixture) serve(handler http.Handler, request string, header ...string) *httptest.ResponseRecorder {
	parts := strings.SplitN(strings.ReplaceAll(request, "ROLE", f.role), " ", 3)
	r := httptest.NewRequestWithContext(f.ctx, parts[0], "http://localhost"+parts[1], strings.NewReader(strings.Join(parts[2:], "")))
	r.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, r)
	return response
}

func TestConcurrentRequestsWithOneKeyGetOneResponse(t *testing.T) {
	forEach(t, map[string]string{
		"transaction": `POST /v1/transaction {"then": [{"add": "ROLE.tally", "value": 1}]}`,
		"insert":      `POST /v1/state/ROLE/new 1`,
		"remove":      `DELETE /v1/state/ROLE/items/x`,
		"acquire":     `POST /v1/lock/acquire {"path": "ROLE.lock", "ttl": "1h"}`,
		"put a task":  `POST /v1/queue/put {"path": "ROLE.queue", "value": 1}`,
	}, func(f *fixture, request string) {
		handler := web.Handler(f.node, web.Config{Authorize: policy.Everyone})
		f.ok(f.apply(cluster.Put(f.path, 1)))
		var responses [callers]*httptest.ResponseRecorder
		together(func(caller int) { responses[caller] = f.serve(handler, request, "Idempotency-Key", f.role) })
		for _, r := range responses {
			if r.Code >= 300 || r.Body.String() != responses[0].Body.String() {
				f.errorf("got %d %s, and caller 0 got %s", r.Code, r.Body, responses[0].Body)
			}
		}
	})
}

// oneSucceeds checks that one caller's request succeeds, and that the others get the status rejected.
func (f *fixture) oneSucceeds(rejected int, send func(caller int) *httptest.ResponseRecorder) {
	f.t.Helper()
	var successes atomic.Int32
	together(func(caller int) {
		if r := send(caller); r.Code < 300 {
			successes.Add(1)
		} else if r.Code != rejected {
			f.errorf("got %d %s, want status %d", r.Code, r.Body, rejected)
		}
	})
	f.equal("successful requests", int(successes.Load()), 1)
}

func TestOneOfConcurrentConditionalRequestsWins(t *testing.T) {
	type write struct{ method, contentType string }
	forEach(t, map[string]write{
		"put":         {"PUT", "application/json"},
		"patch":       {"PATCH", "application/json"},
		"merge patch": {"PATCH", "application/merge-patch+json"},
	}, func(f *fixture, w write) {
		handler := web.Handler(f.node, web.Config{Authorize: policy.Everyone})
		f.ok(f.apply(cluster.Put(f.path.Child("n"), -1)))
		for round := range rounds {
			tag := f.serve(handler, "GET /v1/state/ROLE/items/x").Header().Get("ETag")
			f.oneSucceeds(http.StatusPreconditionFailed, func(caller int) *httptest.ResponseRecorder {
				request := fmt.Sprintf(`%s /v1/state/ROLE/items/x {"n": %d}`, w.method, round*callers+caller)
				return f.serve(handler, request, "If-Match", tag, "Content-Type", w.contentType)
			})
		}
	})
}

func TestOneOfConcurrentDocumentUpdatesWins(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		handler := couch.Handler(f.node, couch.Config{Authorize: policy.Everyone})
		document := map[string]any{}
		for round := range rounds {
			f.oneSucceeds(http.StatusConflict, func(caller int) *httptest.ResponseRecorder {
				edited := maps.Clone(document)
				edited["n"] = round*callers + caller
				return f.serve(handler, "PUT /ROLE/x "+string(scenarios.Must(json.Marshal(edited))))
			})
			f.ok(json.Unmarshal(f.serve(handler, "GET /ROLE/x").Body.Bytes(), &document))
		}
	})
}

// inProcess is an HTTP transport that calls a handler.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	request := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), r.Body)
	request.Header = r.Header
	response := httptest.NewRecorder()
	p.ServeHTTP(response, request)
	return response.Result(), nil
}

func (f *fixture) client() *client.Client {
	return scenarios.Must(client.New(client.Config{Addresses: []string{"localhost:80"}, Transport: inProcess{web.Handler(f.node, web.Config{Authorize: policy.Everyone})}}))
}

func TestConcurrentClientsHoldALockInTurn(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		c := f.client()
		var section occupancy
		repeatedly(func(caller int) {
			if lock, err := c.Acquire(f.ctx, f.path, time.Minute, caller); f.ok(err) {
				section.visit(f, 1)
				f.ok(c.Release(f.ctx, lock))
			}
		})
	})
}

func TestConcurrentClientsTakeDistinctTasks(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		queue := f.client().Queue(f.queuePath(), client.QueueConfig{})
		repeatedly(func(caller int) {
			f.ok(errOf(queue.Put(f.ctx, caller, client.PutOptions{})))
			if delivery, err := queue.Take(f.ctx); f.ok(err) {
				f.ok(queue.Ack(f.ctx, delivery, []client.Op{client.Insert(f.tally().Child(delivery.Key), 1)}))
			}
		})
		f.equal("acknowledged tasks", scenarios.Must(cluster.NewMap[int](f.node, f.tally()).Len()), callers*rounds)
	})
}
