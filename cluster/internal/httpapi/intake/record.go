package intake

import (
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/tree"
)

// RecordRead counts r as a read of path.
func (g *Gate) RecordRead(r *http.Request, path tree.Path) {
	g.node.RecordRead(r.Context(), path)
}

// RecordFailure counts and logs a failed request if it was refused because of its caller. route must not
// contain text that the client has chosen. The text of err is not logged, because it may quote credentials.
func (g *Gate) RecordFailure(r *http.Request, route string, status int, err error) {
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden || ratelimit.RetryAfter(err) > 0
	if refused {
		g.node.RecordRefusal(r.Context(), cluster.Refusal{Status: status, Route: r.Method + " " + route, Remote: r.RemoteAddr})
	}
}
