package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

func TestAnEmptyQueueHasRatesAndMetricsForThoseWhoMaySeeIt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, cursor := c.Node(c.AddMirror()), tree.Path{"secret", "cursor"}
		q, _ := recipe.NewQueue(node, tree.Path{"secret", "q"}, recipe.QueueConfig{})
		key, err := q.Put(t.Context(), 1, cluster.Put(cursor, 0), cluster.HoldHistory(cursor))
		if err == nil {
			err = q.Cancel(t.Context(), key)
		}
		if err != nil {
			t.Fatal(err)
		}
		c.Advance(2 * time.Second)
		get := func(url string, right web.Right, below ...string) string {
			h := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
				return func(r web.Right, path tree.Path) bool { return r == right && path.HasPrefix(below) }, nil
			}})
			return readAll(t, exchange{request: "GET " + url}.perform(t, h).Body)
		}
		for _, url := range []string{"/v1/recipes?state=true", "/v1/recipe?path=secret.q"} {
			if got := get(url, web.Read); !strings.Contains(got, `"rates":{"put":0.`) {
				t.Errorf("%s: %s", url, got)
			}
		}
		for _, right := range []web.Right{web.Read, web.Metrics} {
			if got := get("/metrics", right); !strings.Contains(got, `gstate_recipe_queue_done_per_second{path="secret.q"} 0.`) || !strings.Contains(got, "secret.cursor") {
				t.Errorf("with %v: %s", right, got)
			}
		}
		for _, url := range []string{"/metrics", "/v1/recipes?state=true&path=public"} {
			if got := get(url, web.Read, "public"); strings.Contains(got, "secret") || strings.Contains(got, "gstate_recipe") {
				t.Errorf("%s reveals too much: %s", url, got)
			}
		}
	})
}
