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
