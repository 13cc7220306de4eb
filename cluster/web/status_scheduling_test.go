package web_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestStatusAndSurveyReportAShortageOfCPU(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(10 * time.Second)
		for _, path := range []string{"/v1/status", "/v1/survey"} {
			response := httptest.NewRecorder()
			web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("GET", "http://localhost"+path, nil))
			if want := `"scheduling_delay":0.3`; !strings.Contains(response.Body.String(), want) {
				t.Errorf("%s: no %s in %s", path, want, response.Body)
			}
		}
	}, func(cfg *cluster.Config) { testhook.StallBy(cfg, func() { time.Sleep(300 * time.Millisecond) }) })
}
