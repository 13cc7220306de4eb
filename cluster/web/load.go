package web

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// loadMemory covers the tables from which a node builds its report.
const loadMemory = 1 << 20

// load serves the busiest paths and callers of the cluster.
func (h *handler) load(ctx context.Context, c *call) error {
	if err := c.memory.Buffer(ctx, loadMemory); err != nil {
		return err
	}
	l, err := h.node.Load(ctx)
	if err != nil {
		return err
	}
	body := api.Load{Window: l.Window.Seconds(), Paths: loadRows(l.Paths), Callers: loadRows(l.Callers), Nodes: l.Nodes, MissingMirrors: l.MissingMirrors}
	for _, id := range slices.Sorted(maps.Keys(l.Missing)) {
		body.Missing = append(body.Missing, api.MissingMember{ID: id, Error: l.Missing[id].Error()})
	}
	return respond(c.w, http.StatusOK, body)
}

func loadRows(rows []cluster.LoadRow) []api.LoadRow {
	converted := make([]api.LoadRow, len(rows))
	for i, row := range rows {
		converted[i] = api.LoadRow(row)
	}
	return converted
}

func (c *call) isProbe() bool { return c.route == "/v1/query" && string(c.body) == api.ProbeQuery }

// readRoutes has the routes that count as a read of their parameter path. /v1/sizes is not among them, or
// "top" would report itself.
var readRoutes = []string{"/v1/children", "/v1/search", "/v1/history", "/v1/backup", "/v1/recipes", "/v1/recipe", "/v1/queue/tasks", api.LockRoot}

// record attributes a finished request to its caller. The node itself counts writes and watches.
func (h *handler) record(c *call, err error) {
	if c.isProbe() {
		return
	}
	if err != nil {
		status := StatusOf(err)
		h.gate.RecordFailure(c.r, c.route, status, err)
		if status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusTooManyRequests {
			return
		}
	}
	if path, ok := c.readPath(); ok {
		h.gate.RecordRead(c.r, path)
	}
}

// readPath returns the path that the request has read, if it is a read.
func (c *call) readPath() (tree.Path, bool) {
	switch reads := c.head || c.r.Method == http.MethodGet; c.route {
	case "/v1/query":
		return c.path, true
	case api.StateRoot, itemRoute:
		return c.path, reads
	default:
		return c.pathOrRoot(), reads && slices.Contains(readRoutes, c.route)
	}
}

// routeOf returns an escaped URL path that locate has accepted, without the part that the client chooses.
func routeOf(escaped string) string {
	switch {
	case resources[escaped] != nil:
		return escaped
	case strings.HasPrefix(escaped, api.MembersRoot):
		return api.MembersRoot
	}
	return api.StateRoot
}
