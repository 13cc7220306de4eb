package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func TestDescriptionPromisesTheFirstResponseOnlyWhereItIsReturned(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, requests := c.Node("a"), 0
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		send := func(method, route, body string, result any) string {
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, route, strings.NewReader(body))
			r.Header.Set(api.KeyHeader, fmt.Sprint(requests))
			handler.ServeHTTP(w, r)
			if w.Code != http.StatusOK || json.Unmarshal(w.Body.Bytes(), result) != nil {
				t.Fatalf("%s: %d %s", route, w.Code, w.Body)
			}
			return w.Body.String()
		}
		var description struct {
			Paths map[string]struct{ Post json.RawMessage }
		}
		send("GET", "/v1/openapi.json", "", &description)
		repeat := func(route, fields string) (delivery string) {
			requests++
			var taken struct{ Task map[string]json.RawMessage }
			body := `{"path":"q"` + fields + `}`
			first := send("POST", route, body, &taken)
			apply(t, node, cluster.Set(tree.Path{"other"}, requests))
			second := send("POST", route, body, new(any))
			if promised := strings.Contains(string(description.Paths[route].Post), "gets the first response"); promised != (first == second) {
				t.Errorf("%s: the first response is promised: %v; got %s and %s", route, promised, first, second)
			}
			return fmt.Sprintf(`,"key":%s,"token":%s`, taken.Task["key"], taken.Task["token"])
		}
		for range 6 {
			repeat("/v1/queue/put", `,"value":1`)
		}
		for _, route := range []string{"/v1/queue/extend", "/v1/queue/ack", "/v1/queue/fail"} {
			repeat(route, repeat("/v1/queue/take", "")+`,"ttl":"1m"`)
		}
		repeat("/v1/queue/pause", "")
		repeat("/v1/queue/resume", "")
		repeat("/v1/queue/purge", `,"state":"waiting"`)
	})
}
