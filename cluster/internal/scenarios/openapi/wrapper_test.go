package openapi

import (
	"log/slog"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

type nodeWithLogger struct {
	web.Node
	logger *slog.Logger
}

func (n nodeWithLogger) Logger() *slog.Logger { return n.logger }

func TestWrappedNodeListsRecipesAndIsNotBypassed(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		q, err := recipe.NewQueue(c.Node("a"), tree.Path{"mail"}, recipe.QueueConfig{})
		if err == nil {
			_, err = q.Put(t.Context(), 1)
		}
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		handler := web.Handler(nodeWithLogger{struct{ web.Node }{c.Node("a")}, slog.New(slog.NewTextHandler(&log, nil))}, web.Config{Authorize: policy.Everyone})
		if page := decode[api.Recipes](t, readDescription(t, handler).send(200, "GET", "/v1/recipes", "")); len(page.Recipes) != 1 {
			t.Errorf("the recipes are %+v", page)
		}
		// The wrapper might filter Read, so values must not come from the node behind it.
		for _, request := range []string{"GET /v1/history?path=mail", "GET /v1/audit", "GET /v1/load"} {
			wantInvalid(t, handler, request, "this node does not")
		}
		if text := log.String(); strings.Count(text, "TreeAt") != 1 || strings.Contains(text, "Declarations") {
			t.Errorf("the wrapper's logger got %q", text)
		}
	})
}
