package intake

import (
	"context"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/ratelimit"
	"example.com/gstate/tree"
)

// recordingNode is the optional part of a handler's node that attributes requests to their callers.
type recordingNode interface {
	RecordRead(context.Context, tree.Path)
	RecordRefusal(context.Context, cluster.Refusal)
}

var _ recordingNode = (*cluster.Node)(nil)

// RecordRead counts r as a read of path.
func (g *Gate) RecordRead(r *http.Request, path tree.Path) {
	if node, ok := g.node.(recordingNode); ok {
		node.RecordRead(r.Context(), path)
	}
}

// RecordFailure counts and logs a failed request if it was refused because of its caller. route must not
// contain text that the client has chosen. The text of err is not logged, because it may quote credentials.
func (g *Gate) RecordFailure(r *http.Request, route string, status int, err error) {
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden || ratelimit.RetryAfter(err) > 0
	if node, ok := g.node.(recordingNode); ok && refused {
		node.RecordRefusal(r.Context(), cluster.Refusal{Status: status, Route: r.Method + " " + route, Remote: r.RemoteAddr})
	}
}
