package web_test

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// readsTree is an Authorize function that is not known to be a policy, so a handler prepares to read for it.
func readsTree(r *http.Request) (web.Rights, error) { return policy.Everyone(r) }

func expectStatus(t *testing.T, handler http.Handler, status int, requests ...string) {
	t.Helper()
	for _, request := range requests {
		method, rest, _ := strings.Cut(request, " ")
		target, body, _ := strings.Cut(rest, " ")
		response := recordResponse(handler, httptest.NewRequest(method, target, strings.NewReader(body)))
		if response.Code != status {
			t.Errorf("%s: status %d, want %d: %s", request, response.Code, status, response.Body)
		}
	}
}

func TestWrapperHasAllRoutesAndMayGetItsNodeLate(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		concrete, abstract := new(struct{ *cluster.Node }), new(struct{ web.Backend })
		var apis, databases []http.Handler
		for _, wrapper := range []web.Backend{concrete, abstract} {
			apis = append(apis, web.Handler(wrapper, web.Config{Authorize: readsTree}))
			databases = append(databases, couch.Handler(wrapper, couch.Config{Authorize: readsTree}))
		}
		concrete.Node, abstract.Backend = node.(*cluster.Node), node
		for i := range apis {
			expectStatus(t, apis[i], http.StatusOK, "GET /v1/state/users", "GET /v1/state/users?rev=1", "GET /v1/history?path=users",
				"GET /v1/audit", "GET /v1/load", "GET /v1/recipes?state=true", `POST /v1/query {"query":{"users":1}}`)
			expectStatus(t, databases[i], http.StatusOK, "GET /users/_all_docs")
		}
	})
}

// refusingNode refuses every read and write of the four basic methods.
type refusingNode struct{ *cluster.Node }

func (refusingNode) Read(context.Context) (*tree.Tree, error) { return nil, web.ErrForbidden }

func (refusingNode) ReadAt(context.Context, uint64) (*tree.Tree, error) { return nil, web.ErrForbidden }

func (refusingNode) Decide(context.Context, cluster.Transaction) (cluster.Result, error) {
	return cluster.Result{}, web.ErrForbidden
}

func (refusingNode) Watch(context.Context, tree.Query, ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) { yield(cluster.Event{}, web.ErrForbidden) }
}

func TestItemsAreReadAndWrittenThroughAWrapper(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		wrapper := refusingNode{node.(*cluster.Node)}
		expectStatus(t, web.Handler(wrapper, web.Config{Authorize: policy.Everyone}), http.StatusForbidden,
			"GET /v1/state/users", "GET /v1/state/users?read=linearizable", `POST /v1/query {"query":{"users":1}}`, "GET /v1/watch?path=users",
			"PUT /v1/state/users 1", "DELETE /v1/state/users")
		expectStatus(t, couch.Handler(wrapper, couch.Config{Authorize: policy.Everyone}), http.StatusForbidden,
			"GET /users/_all_docs", "GET /users/_changes", "PUT /users/carl {}")
	})
}
