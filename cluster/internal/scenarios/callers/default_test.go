package callers

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
)

func TestNothingIsPermittedWithoutAuthorize(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		expect := func(handler http.Handler, status int, requests ...string) {
			t.Helper()
			for _, request := range requests {
				method, target, _ := strings.Cut(request, " ")
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequest(method, "http://localhost"+target, strings.NewReader("{}")))
				if response.Code != status || status != http.StatusOK && !strings.Contains(response.Body.String(), "policy.Everyone") {
					t.Errorf("%s: status %d, want %d: %s", request, response.Code, status, response.Body)
				}
			}
		}
		for _, handler := range []http.Handler{
			web.Handler(node, web.Config{}), web.Handler(node, web.Config{Authorize: page.ReadOnly(nil)}),
			service.Admin{}.Handler(node), service.Admin{Page: service.PageWrite}.Handler(node),
		} {
			expect(handler, http.StatusUnauthorized, "GET /v1/state/", "PUT /v1/state/a", "GET /v1/backup", "GET /v1/status", "GET /metrics", "HEAD /v1/watch?path=a")
			expect(handler, http.StatusOK, "GET /healthz", "GET /readyz")
		}
		expect(couch.Handler(node, couch.Config{}), http.StatusUnauthorized, "GET /", "GET /db/_all_docs", "PUT /db/a")
		if node.Tree().Revision() != 0 {
			t.Error("a refused request has changed the tree")
		}
	})
}

// A service's middleware may guard or log the routes of items, and would not see the calls of a batch.
func TestBatchesAreServedOnlyIfTheServiceEnablesThem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		for _, test := range []struct {
			name    string
			handler http.Handler
			status  int
		}{
			{"web", web.Handler(node, web.Config{Authorize: policy.Everyone}), http.StatusNotFound},
			{"admin", service.Admin{Authorize: policy.Everyone}.Handler(node), http.StatusNotFound},
			{"web with batches", web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true}), http.StatusOK},
			{"admin with batches", service.Admin{Authorize: policy.Everyone, Batches: true}.Handler(node), http.StatusOK},
		} {
			const batch = `{"calls":[{"method":"POST","url":"/v1/transaction","body":"{\"then\":[{\"add\":\"n\",\"value\":1}]}"}]}`
			response, before := httptest.NewRecorder(), node.Tree().Revision()
			test.handler.ServeHTTP(response, httptest.NewRequest("POST", "/v1/batch", strings.NewReader(batch)))
			wrote := node.Tree().Revision() > before
			if response.Code != test.status || wrote != (test.status == http.StatusOK) {
				t.Errorf("%s: status %d, want %d; wrote is %t: %s", test.name, response.Code, test.status, wrote, response.Body)
			}
		}
	})
}
