package page_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
)

// This example serves a read-only web UI at /gstate/.
func ExampleHandler() {
	var node *cluster.Node // the service's own
	api := web.Handler(node, web.Config{Authorize: page.ReadOnly(policy.Local)})
	server := http.StripPrefix("/gstate", page.Handler(api, page.Config{}))

	answer := httptest.NewRecorder()
	server.ServeHTTP(answer, httptest.NewRequest("GET", "/gstate/", nil))
	fmt.Println(answer.Code, answer.Header().Get("Content-Type"))
	// Output: 200 text/html; charset=utf-8
}
