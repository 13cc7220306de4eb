package web_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestStatusReportsAFailingRetention(t *testing.T) {
	node := populated(t)
	node.setStatus(func(s *cluster.Status) {
		s.Backup = cluster.BackupStatus{Every: time.Minute, RetentionProblem: "denied"}
	})
	response := httptest.NewRecorder()
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("GET", "http://localhost/v1/status", nil))
	if want := `"backup":{"every":60,"age":0,"retention_problem":"denied"}`; !strings.Contains(response.Body.String(), want) {
		t.Errorf("no %s in %s", want, response.Body)
	}
}
