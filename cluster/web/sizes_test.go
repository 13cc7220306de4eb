package web_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// responseTo serves one request of a caller with the given rights.
func responseTo(node web.Backend, rights web.Rights, method, target, body string) (int, string) {
	recorder := httptest.NewRecorder()
	handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) { return rights, nil }})
	handler.ServeHTTP(recorder, httptest.NewRequest(method, target, strings.NewReader(body)))
	return recorder.Code, recorder.Body.String()
}

func writesMine(right web.Right, path tree.Path) bool {
	return right <= web.Write && path.HasPrefix(tree.Path{"mine"})
}

func TestSizeMetricsNeedTheWholeTreeOrThePermission(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		for name, test := range map[string]struct {
			rights web.Rights
			sizes  bool
		}{
			"one subtree": {writesMine, false},
			"read":        {func(right web.Right, _ tree.Path) bool { return right == web.Read }, true},
			"metrics":     {func(right web.Right, _ tree.Path) bool { return right == web.Metrics }, true},
		} {
			status, text := responseTo(node, test.rights, "GET", "/metrics", "")
			if status != 200 || !strings.Contains(text, "\ngstate_ready 1") {
				t.Errorf("%s: status %d:\n%s", name, status, text)
			}
			for _, metric := range []string{"state_bytes", "items", "snapshot_bytes", "sent_bytes_total", "quota_taken_ratio"} {
				if shown := strings.Contains(text, "\ngstate_"+metric+" "); shown != test.sizes {
					t.Errorf("%s: gstate_%s is shown: %v", name, metric, shown)
				}
			}
		}
	})
}

func TestQuotaErrorStatesOnlyUsageThatTheCallerMayRead(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		for _, test := range []struct {
			quota tree.Path
			usage bool
		}{{nil, false}, {tree.Path{"mine"}, true}} {
			apply(t, node, cluster.SetQuota(test.quota, cluster.Quota{Items: 1}))
			status, text := responseTo(node, writesMine, "PUT", "/v1/state/mine/new", "1")
			if status != 507 || !strings.Contains(text, `"path":"mine.new"`) || strings.Contains(text, "would have") != test.usage {
				t.Errorf("quota on %q: status %d, %s", test.quota, status, text)
			}
			apply(t, node, cluster.SetQuota(test.quota, cluster.Quota{}))
		}
	})
}
