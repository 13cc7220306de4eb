package web_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

func TestMetricsNameABadSettingOnlyToThoseWhoMaySeeIt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node("a"), tree.Path{"secret", "a.\"b\\\n"}
		expect := func(want bool, right web.Right, below ...string) {
			t.Helper()
			response := httptest.NewRecorder()
			web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
				return func(r web.Right, p tree.Path) bool { return r == right && p.HasPrefix(below) }, nil
			}}).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
			sample := "\ngstate_setting_invalid{path=" + strconv.Quote(path.String()) + "} 1\n"
			if got := strings.Contains(response.Body.String(), sample); got != want || response.Code != http.StatusOK {
				t.Errorf("%v on %v: status %d, has the sample: %t, want %t", right, below, response.Code, got, want)
			}
		}
		cluster.NewSetting(node, path, 5432)
		if _, err := node.Put(t.Context(), path, "5433"); err != nil {
			t.Fatal(err)
		}
		expect(true, web.Metrics)
		expect(true, web.Read, "secret")
		expect(false, web.Read, "public")
		if _, err := node.Delete(t.Context(), path); err != nil {
			t.Fatal(err)
		}
		expect(false, web.Metrics)
	})
}
