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

// record attributes a finished request to its caller. The node itself counts writes and watches.
func (h *handler) record(c *call, e endpoint, err error) {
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
	if e.reads != nil {
		h.gate.RecordRead(c.r, e.reads(c))
	}
}

// itemPath returns the path of the item or the query that a request has read.
func itemPath(c *call) tree.Path { return c.path }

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
