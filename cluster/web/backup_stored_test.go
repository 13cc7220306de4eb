package web_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestBackupOfStoredStateIsRefusedWithinTheTimeout(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Leader()
		if _, err := c.Node(id).Put(t.Context(), tree.Path{"flag"}, true); err != nil {
			t.Fatal(err)
		}
		c.Advance(2 * time.Second)
		for _, member := range c.IDs() {
			c.Kill(member)
		}
		node := c.Restart(id)
		response, began := httptest.NewRecorder(), time.Now()
		web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("GET", "http://localhost/v1/backup?timeout=1s", nil))
		if took := time.Since(began); !node.Status().ServesStoredState || response.Code != http.StatusServiceUnavailable || took > time.Second {
			t.Errorf("got %d after %v: %s", response.Code, took, response.Body)
		}
	}, func(cfg *cluster.Config) { cfg.ServeWithoutQuorum = true })
}
